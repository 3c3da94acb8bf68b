{{/*
The metadata of a Secret with random content. Keys: name, annotations, and a lower weight if others depend on it.

Such a Secret is rendered only if it is missing or due for renewal. It is a hook and so no part of the release, which
keeps upgrades, rollbacks and `helm uninstall` from changing or deleting it.
*/}}
{{- define "trizone.drawnSecret" -}}
{{- /* With a connection, even an empty list is an object. */}}
{{- $isConnected := lookup "v1" "PersistentVolumeClaim" .root.Release.Namespace "" }}
{{- if not (or $isConnected .root.Values.secrets.drawOffline) }}
  {{- fail (print
    "Without a connection to Kubernetes, each run would draw new secrets and lock the cluster out of its data. "
    "Use --dry-run=server, or set secrets.create=false and tls.source=cert-manager or existing."
  ) }}
{{- end }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" (.weight | default -2 | toString) }}
{{- $annotations := merge $hook (.annotations | default dict) }}
{{- include "trizone.metadata" (dict "root" .root "name" .name "annotations" $annotations) }}
{{- end }}

{{/* The files of `trizone cluster init --admin`, and the admin's key as variables. Keys: id, the cluster's. */}}
{{- define "trizone.clusterSecret" -}}
{{- $cluster := include "trizone.name" .root }}
{{- range (lookup "v1" "PersistentVolumeClaim" .root.Release.Namespace "").items }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $isOurs := eq (get $labels "app.kubernetes.io/instance") $cluster }}
  {{- if and $isOurs (hasPrefix (printf "data-%s-" $cluster) .metadata.name) }}
    {{- fail (printf
      "The volume %s belongs to a cluster whose Secret %s-cluster is missing. Restore it, or delete the volumes."
      .metadata.name $cluster
    ) }}
  {{- end }}
{{- end }}
{{- $key := printf "TRIZ%s" (randAlphaNum 16 | upper) }}
{{- $secret := randAlphaNum 40 -}}
apiVersion: v1
kind: Secret
metadata: {{- include "trizone.drawnSecret" (dict "root" .root "name" "cluster" "weight" -3) | nindent 2 }}
stringData:
  cluster.toml: |
    cluster_id = "{{ .id }}"
    region = "{{ .root.Values.region }}"
    join_token = "{{ randAlphaNum 64 }}"
  admin.toml: |
    [users.admin]
    admin = true
    keys = { {{ $key }} = "{{ $secret }}" }
  access-keys.key: |
    trizone-key-1 {{ randBytes 32 }}
  AWS_ACCESS_KEY_ID: {{ $key }}
  AWS_SECRET_ACCESS_KEY: {{ quote $secret }}
{{- end }}

{{/* A text setting of the existing cluster, or nothing. Keys: secret, the cluster's, and setting. */}}
{{- define "trizone.storedSetting" -}}
{{- $file := dig "data" "cluster.toml" "" .secret | b64dec }}
{{- $line := printf `(?m)^\s*%s\s*=\s*["']([^"']*)["']` .setting }}
{{- regexReplaceAll $line (regexFind $line $file) "${1}" }}
{{- end }}
