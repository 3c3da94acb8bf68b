{{- $service := dict "root" . "role" "router" "annotations" .Values.service.annotations -}}
apiVersion: v1
kind: Service
metadata: {{- include "trizone.metadata" $service | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "trizone.selector" (dict "root" . "role" "router") | nindent 4 }}
  ports:
    - { name: dynamodb, port: {{ int .Values.service.port }}, targetPort: dynamodb }

{{- range $role, $port := dict "autoadmin" 7000 "storagenode" 7000 "router" 8000 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "trizone.metadata" (dict "root" $ "role" $role "name" $role) | nindent 2 }}
spec:
  clusterIP: None
  # Pods must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "trizone.selector" (dict "root" $ "role" $role) | nindent 4 }}
  ports:
    - { port: {{ $port }} }
{{- end }}
