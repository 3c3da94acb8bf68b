{{/*
Names and addresses. Every object's name begins with the cluster's, which is NAME in the comments.
A named template takes the chart's root context, or a dictionary with it as `root` and the keys that its comment lists.
*/}}

{{/* The cluster's name. It is chosen once, because that can take requests to Kubernetes. */}}
{{- define "trizone.name" -}}
{{- if not (hasKey . "trizoneName") }}
  {{- $_ := set . "trizoneName" (include "trizone.chooseName" .) }}
{{- end }}
{{- .trizoneName }}
{{- end }}

{{/* This use of the chart: the release's name, and then the name or alias of each subchart on the way, with slashes. */}}
{{- define "trizone.owner" -}}
{{- $subcharts := trimSuffix "/templates" .Template.BasePath | splitList "/charts/" | rest }}
{{- prepend $subcharts .Release.Name | join "/" }}
{{- end }}

{{- define "trizone.chooseName" -}}
{{- $owner := include "trizone.owner" . }}
{{- $long := regexReplaceAll "[/_.]" (lower $owner) "-" }}
{{- if .Values.fullnameOverride }}
  {{- .Values.fullnameOverride }}
{{- else if .Values.nameOverride }}
  {{- .Release.Name }}-{{ .Values.nameOverride }}
{{- else if or (eq $owner .Release.Name) (include "trizone.hasShortName" (dict "root" . "long" $long)) }}
  {{- .Release.Name }}
{{- else }}
  {{- $long }}
{{- end }}
{{- end }}

{{/*
Text if a subchart's cluster has only the release's name, as all had in 0.6.0. Keys: long, the name of a new one.

Without a connection, that is assumed if 0.6.0 could have served an existing cluster with these values: it refused
`enabled`, and drawn secrets are for new clusters. If this is wrong, the hook before an upgrade refuses the other name.
*/}}
{{- define "trizone.hasShortName" -}}
{{- $release := .root.Release }}
{{- $values := .root.Values }}
{{- $claims := lookup "v1" "PersistentVolumeClaim" $release.Namespace "" }}
{{- if $claims }}
  {{- $withVolumes := list }}
  {{- range $claims.items }}
    {{- if eq (dig "metadata" "labels" "app.kubernetes.io/name" "" .) "trizone" }}
      {{- $withVolumes = append $withVolumes (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) }}
    {{- end }}
  {{- end }}
  {{- $secret := lookup "v1" "Secret" $release.Namespace (print $release.Name "-cluster") }}
  {{- $exists := or (has $release.Name $withVolumes) (dig "data" "cluster.toml" "" $secret) }}
  {{- $routers := lookup "apps/v1" "StatefulSet" $release.Namespace (print $release.Name "-router") }}
  {{- $owner := include "trizone.owner" .root }}
  {{- $isOurs := eq (dig "metadata" "annotations" "trizone/owner" $owner $routers) $owner }}
  {{- if and $exists $isOurs (not (has .long $withVolumes)) }}yes{{ end }}
{{- else if and (not (hasKey $values "enabled")) (or $release.IsUpgrade (not $values.secrets.create)) }}yes
{{- end }}
{{- end }}

{{/* The service account of all pods but the hooks', or nothing for the namespace's default one. */}}
{{- define "trizone.account" -}}
{{- $account := .Values.serviceAccount | default dict }}
{{- if $account.name }}{{ $account.name }}{{ else if $account.create }}{{ include "trizone.name" . }}{{ end }}
{{- end }}

{{/* A zone as a part of a name. It takes only the zone. */}}
{{- define "trizone.zoneName" -}}
{{ lower . | replace "." "-" | replace "_" "-" }}
{{- end }}

{{/* The domain in which a role's pods have their names. Keys: role. */}}
{{- define "trizone.domain" -}}
{{ include "trizone.name" .root }}-{{ .role }}.{{ .root.Release.Namespace }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{/* The host name for clients. */}}
{{- define "trizone.host" -}}
{{ include "trizone.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The addresses of auto-admin's members, as a YAML list. */}}
{{- define "trizone.autoAdmins" -}}
{{- $domain := include "trizone.domain" (dict "root" . "role" "autoadmin") }}
{{- range .Values.zones }}
- {{ include "trizone.name" $ }}-autoadmin-{{ include "trizone.zoneName" . }}-0.{{ $domain }}:7000
{{- end }}
{{- end }}

{{/* The address of each zone's first storage node, as a YAML list. */}}
{{- define "trizone.seeds" -}}
{{- $domain := include "trizone.domain" (dict "root" . "role" "storagenode") }}
{{- range .Values.zones }}
- {{ include "trizone.name" $ }}-{{ include "trizone.zoneName" . }}-0.{{ $domain }}:7000
{{- end }}
{{- end }}
