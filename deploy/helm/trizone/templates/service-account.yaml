{{- if (.Values.serviceAccount).create }}
{{- $name := include "trizone.account" . }}
{{- $account := dict "root" . "fullName" $name "annotations" .Values.serviceAccount.annotations }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "trizone.metadata" $account | nindent 2 }}
{{- end }}
