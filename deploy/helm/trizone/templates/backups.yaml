{{- if .Values.backups.schedule }}
{{- $job := dict "root" . "name" "backup" "role" "operator" "own" .Values.jobs "archive" true }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "trizone.metadata" $job | nindent 2 }}
spec:
  schedule: {{ quote .Values.backups.schedule }}
  timeZone: {{ quote .Values.backups.timeZone }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata: {{- include "trizone.labelsAndAnnotations" $job | nindent 6 }}
    spec:
      # A retry replaces the partial backup of the attempt before it, so retries push no older backups out.
      backoffLimit: 3
      # A pod that never starts does not count as a failure, and would keep all later runs from starting.
      activeDeadlineSeconds: {{ int .Values.jobs.backupDeadlineSeconds }}
      template:
        metadata: {{- include "trizone.podMetadata" $job | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- include "trizone.pod" $job | nindent 10 }}
          containers:
            - name: backup
              args:
                - cluster
                - backup
                - --keep={{ int .Values.backups.keep }}
                - --max-age={{ .Values.backups.maxAge }}
                - --config=/cluster/cluster.toml
              {{- include "trizone.container" $job | nindent 14 }}
{{- end }}
