{{- /* The cluster's identity and its certificates share a file, because they need the same new id. */}}
{{- $id := .Values.secrets.clusterId }}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (printf "%s-cluster" (include "trizone.name" .)) }}
{{- if $secret }}
  {{- range $setting, $wanted := dict "cluster_id" $id "region" .Values.region }}
    {{- $stored := include "trizone.storedSetting" (dict "secret" $secret "setting" $setting) }}
    {{- if and $wanted $stored (ne $wanted $stored) }}
      {{- fail (printf
        "The Secret %s has the %s %s, which cannot change to %s." $secret.metadata.name $setting $stored $wanted
      ) }}
    {{- end }}
  {{- end }}
  {{- $id = include "trizone.storedSetting" (dict "secret" $secret "setting" "cluster_id") }}
{{- else if .Values.secrets.create }}
  {{- $id = $id | default (uuidv4 | replace "-" "") }}
  {{- include "trizone.clusterSecret" (dict "root" . "id" $id) }}
{{- end }}

{{- if or .Values.tls.internal .Values.tls.https }}
  {{- if eq .Values.tls.source "chart" }}
    {{- include "trizone.ownCertificates" (dict "root" . "id" $id) }}
  {{- else if eq .Values.tls.source "cert-manager" }}
    {{- include "trizone.managedCertificates" (dict "root" . "id" $id) }}
  {{- end }}
{{- end }}
