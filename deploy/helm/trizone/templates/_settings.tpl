{{/*
Settings are variables in the pods' templates, so that a change marks the pods as outdated.
The role "operator" is that of Jobs, whose commands take a router's settings.
*/}}

{{/* The settings that the chart decides, as YAML. Keys: role, and zone for a storage node. */}}
{{- define "trizone.ownSettings" -}}
{{- $values := .root.Values }}
{{- $host := printf "$(POD_NAME).%s" (include "trizone.domain" .) }}
metrics_listen: 0.0.0.0:9090
{{- if $values.tls.internal }}
tls_certificate: /certs/{{ .role }}.pem
tls_key: /certs/{{ .role }}-key.pem
tls_authorities: /certs/ca.pem
{{- end }}
{{- if and $values.archive.existingClaim (ne .role "storagenode") }}
archive: file:///archive
{{- end }}

{{- if eq .role "autoadmin" }}
listen: {{ $host }}:7000
data: /data/auto-admin
peers: {{ include "trizone.autoAdmins" .root }}

{{- else if eq .role "storagenode" }}
name: $(POD_NAME)
zone: {{ quote .zone }}
listen: 0.0.0.0:7000
advertise: {{ $host }}:7000
data: /data/node
auto_admins: {{ include "trizone.autoAdmins" .root }}
rejoin_after_removal: true

{{- else }}
auto_admins: {{ include "trizone.autoAdmins" .root }}
seeds: {{ include "trizone.seeds" .root }}
{{- end }}

{{- if eq .role "router" }}
name: $(POD_NAME)
listen: 0.0.0.0:8000
router_advertise: {{ $host }}:8000
auth: {{ $values.routers.auth }}
credentials_file: /cluster/admin.toml
key_file: /cluster/access-keys.key
{{- if $values.tls.https }}
https_certificate: /certs/https.pem
https_key: /certs/https-key.pem
{{- end }}
{{- end }}
{{- end }}

{{/* A container's `env`, with the user's settings added. Keys: those above, and own, the role's values. */}}
{{- define "trizone.env" -}}
{{- $values := .root.Values }}
{{- $settings := include "trizone.ownSettings" . | fromYaml }}
{{- $reserved := concat (keys $settings) (list "cluster_id" "region" "join_token" "zone" "advertise") }}
{{- range list $values.settings .own.settings }}
  {{- range $name, $value := . }}
    {{- if has $name $reserved }}
      {{- fail (printf "The chart decides the setting %s, so remove it from `settings`." $name) }}
    {{- end }}
    {{- if not (kindIs "invalid" $value) }}
      {{- /* Kubernetes would replace $(NAME) by a variable, and $$ by one dollar sign. */}}
      {{- $_ := set $settings $name (include "trizone.settingText" $value | replace "$" "$$") }}
    {{- end }}
  {{- end }}
{{- end -}}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
{{- range $name, $value := $settings }}
- name: TRIZONE_{{ upper $name }}
  value: {{ include "trizone.settingText" $value | quote }}
{{- end }}
{{- if .account }}
- name: CHART_OWNER
  value: {{ include "trizone.owner" .root | quote }}
{{- end }}
{{- if and (eq .role "router") $values.routers.zonalReads }}
- name: TRIZONE_ROUTER_ZONE
  valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
{{- end }}
{{- if and (eq .role "router") $values.tls.https }}
- name: AWS_CA_BUNDLE
  value: /certs/https-ca.pem
{{- end }}
{{- end }}

{{/* One value as a variable's text. Without toJson, a large number would get an exponent. */}}
{{- define "trizone.settingText" -}}
{{- if kindIs "slice" . }}{{ join "," . }}
{{- else if kindIs "string" . }}{{ . }}
{{- else }}{{ toJson . }}
{{- end }}
{{- end }}
