{{/*
A StatefulSet. Keys: name, replicas, and those of "trizone.pod" and "trizone.container".

Kubernetes would update all StatefulSets at once, whatever the disruption budgets say. So pods change only when they
are deleted, which the hook "restart" does one by one. They start in parallel, because none gets ready without peers.
*/}}
{{- define "trizone.statefulSet" -}}
{{- $isRouter := eq .role "router" }}
{{- $owner := dict "trizone/owner" (include "trizone.owner" .root) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "trizone.metadata" (merge (dict "annotations" $owner) .) | nindent 2 }}
spec:
  serviceName: {{ include "trizone.name" .root }}-{{ .role }}
  replicas: {{ int .replicas }}
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: {{- include "trizone.selector" . | nindent 6 }}
  template:
    metadata: {{- include "trizone.podMetadata" . | nindent 6 }}
    spec:
      {{- include "trizone.pod" . | nindent 6 }}
      {{- include "trizone.placement" . | nindent 6 }}
      containers:
        - name: {{ .role }}
          args: [{{ .role }}, --config, /cluster/cluster.toml]
          {{- include "trizone.container" . | nindent 10 }}
          ports:
            - { name: metrics, containerPort: 9090 }
            {{- if $isRouter }}
            - { name: dynamodb, containerPort: 8000 }
            {{- else }}
            - { name: grpc, containerPort: 7000 }
            {{- end }}
          {{- if $isRouter }}
          lifecycle:
            # The Service stops sending clients before the router stops listening.
            preStop: { exec: { command: [sleep, "5"] } }
          {{- end }}
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?{{ ternary "connected" "synced" $isRouter }}", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
  {{- with .own.volume }}
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .size }} } }
        {{- with .storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
{{- end }}

{{/* Storage nodes and auto-admins stay in their zone. No two nodes share a machine. Routers only prefer to spread. */}}
{{- define "trizone.placement" -}}
{{- $peers := include "trizone.selector" (omit . "zone") -}}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - key: topology.kubernetes.io/zone
              operator: In
              values: {{ if .zone }}[{{ quote .zone }}]{{ else }}{{ toJson .root.Values.zones }}{{ end }}
{{- if eq .role "router" }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- $peers | nindent 8 }}
{{- else if eq .role "storagenode" }}
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- $peers | nindent 12 }}
{{- end }}
{{- end }}
