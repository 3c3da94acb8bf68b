{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "trizone.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "trizone.selector" (dict "root" .) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: dynamodb }, { port: metrics }]
    - ports: [{ port: grpc }]
      from:
        - podSelector:
            matchLabels: {{- include "trizone.selector" (dict "root" .) | nindent 14 }}
{{- end }}
