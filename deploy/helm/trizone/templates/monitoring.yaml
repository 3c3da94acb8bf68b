{{- if .Values.monitoring.enabled }}
{{- $metadata := include "trizone.metadata" (dict "root" . "labels" .Values.monitoring.labels) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- $metadata | nindent 2 }}
spec:
  # The jobs are router, storagenode and autoadmin, as the rules and dashboards call them.
  jobLabel: app.kubernetes.io/component
  selector:
    matchLabels: {{- include "trizone.selector" (dict "root" .) | nindent 6 }}
  podMetricsEndpoints:
    - { port: metrics, interval: 5s }
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- $metadata | nindent 2 }}
spec: {{- .Files.Get "files/rules.yaml" | nindent 2 }}
{{- end }}
