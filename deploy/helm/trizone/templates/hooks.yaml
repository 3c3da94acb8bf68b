{{- $cluster := include "trizone.name" . }}
{{- $nodes := list }}
{{- range $zone := .Values.zones }}
  {{- range until (int $.Values.storageNodes.perZone) }}
    {{- $nodes = append $nodes (printf "%s-%s-%d" $cluster (include "trizone.zoneName" $zone) .) }}
  {{- end }}
{{- end }}
{{- $pods := $nodes }}
{{- range .Values.zones }}
  {{- $pods = append $pods (printf "%s-autoadmin-%s-0" $cluster (include "trizone.zoneName" .)) }}
{{- end }}
{{- range until (int .Values.routers.replicas) }}
  {{- $pods = append $pods (printf "%s-router-%d" $cluster .) }}
{{- end }}

{{- include "trizone.hook" (dict
  "root" .
  "name" "check-scale-down"
  "events" "pre-upgrade,pre-rollback"
  "arguments" (concat (list "check" $cluster) $nodes)
  "deadline" 600
) }}
---
{{ include "trizone.hook" (dict
  "root" .
  "name" "restart"
  "events" "post-upgrade,post-rollback"
  "arguments" (list "restart" $cluster)
  "deadline" .Values.jobs.restartDeadlineSeconds
  "restarts" $pods
) }}

{{- /* A reinstallation with fewer nodes or other zones scales down too. Only the cluster can tell if that does harm. */}}
{{- $unused := list }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $isOurs := eq (get $labels "app.kubernetes.io/instance") $cluster }}
  {{- $pod := trimPrefix "data-" .metadata.name }}
  {{- if and $isOurs (eq (get $labels "app.kubernetes.io/component") "storagenode") (not (has $pod $nodes)) }}
    {{- $unused = append $unused $pod }}
  {{- end }}
{{- end }}
{{- if $unused }}
---
{{ include "trizone.hook" (dict
  "root" .
  "name" "check-volumes"
  "events" "post-install"
  "arguments" (prepend $unused "check-volumes")
  "deadline" 600
) }}
{{- end }}
