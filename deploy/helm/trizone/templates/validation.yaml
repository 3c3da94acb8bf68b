{{- /* The checks that values.schema.json cannot make, or cannot explain. */}}
{{- if not .Values.image.repository }}
  {{- fail "Set image.repository to the image that you have built from deploy/Dockerfile." }}
{{- end }}
{{- if ne (len .Values.zones) 3 }}
  {{- fail "Set zones to three values of your machines' label topology.kubernetes.io/zone." }}
{{- end }}
{{- $cluster := include "trizone.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $cluster) }}
  {{- fail (printf
    "The name %s must begin with a letter, and have at most 40 letters, digits and dashes. Set fullnameOverride."
    $cluster
  ) }}
{{- end }}
{{- $sets := list "router" }}
{{- range .Values.zones }}
  {{- $name := include "trizone.zoneName" . }}
  {{- $longest := print "autoadmin-" $name }}
  {{- if or (has $name $sets) (has $longest $sets) }}
    {{- fail (printf "The zone %s would give two StatefulSets the same name." .) }}
  {{- end }}
  {{- $sets = concat $sets (list $name $longest) }}
  {{- /* Kubernetes adds 11 characters to a StatefulSet's name, for a label of at most 63. */}}
  {{- if gt (len (printf "%s-%s" $cluster $longest)) 52 }}
    {{- fail (printf "The name %s-%s has over 52 characters, so set a shorter fullnameOverride." $cluster $longest) }}
  {{- end }}
{{- end }}

{{- $account := .Values.serviceAccount | default dict }}
{{- $hookAccounts := list }}
{{- range list "check-scale-down" "restart" "check-volumes" }}
  {{- $hookAccounts = append $hookAccounts (printf "%s-%s" $cluster .) }}
{{- end }}
{{- if has $account.name $hookAccounts }}
  {{- fail (printf "The service account %s is a hook's, so choose another serviceAccount.name." $account.name) }}
{{- end }}
{{- if and $account.annotations (not $account.create) }}
  {{- fail "serviceAccount.annotations needs serviceAccount.create." }}
{{- end }}

{{- /* Helm lets one object replace another of its name. All subcharts share .Release, so each notes its names there. */}}
{{- $objects := list (print "Service " $cluster) }}
{{- range list "autoadmin" "storagenode" "router" }}
  {{- $objects = append $objects (printf "Service %s-%s" $cluster .) }}
{{- end }}
{{- range $sets }}
  {{- $objects = append $objects (printf "StatefulSet %s-%s" $cluster .) }}
{{- end }}
{{- if $account.create }}
  {{- $objects = append $objects (print "ServiceAccount " (include "trizone.account" .)) }}
{{- end }}
{{- $owner := include "trizone.owner" . }}
{{- range $object := $objects }}
  {{- with get $.Release $object }}
    {{- fail (printf
      "Both %s and %s would have the %s. Give each its own fullnameOverride and serviceAccount.name." . $owner $object
    ) }}
  {{- end }}
  {{- $_ := set $.Release $object $owner }}
{{- end }}

{{- if and .Values.archive.existingSecret .Values.archive.existingClaim }}
  {{- fail "Set only one of archive.existingSecret and archive.existingClaim." }}
{{- end }}
{{- $archive := or .Values.archive.existingSecret .Values.archive.existingClaim (.Values.settings).archive }}
{{- if and .Release.IsInstall (not (or $archive (.Values.autoAdmins.settings).archive)) }}
  {{- $hasVolumes := false }}
  {{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
    {{- if eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $cluster }}
      {{- $hasVolumes = or $hasVolumes (hasPrefix (printf "data-%s-" $cluster) .metadata.name) }}
    {{- end }}
  {{- end }}
  {{- if not $hasVolumes }}
    {{- fail (print
      "A new cluster needs a place for its backups: set archive.existingSecret or archive.existingClaim. "
      "To go without, set settings.archive=none."
    ) }}
  {{- end }}
{{- end }}
{{- if and .Values.backups.schedule (or (not $archive) (eq (toString (.Values.settings).archive) "none")) }}
  {{- fail "backups.schedule needs archive.existingSecret or archive.existingClaim." }}
{{- end }}
{{- if and (eq .Values.tls.source "cert-manager") (not .Values.tls.issuerRef.name) }}
  {{- fail "tls.source=cert-manager needs tls.issuerRef.name." }}
{{- end }}
