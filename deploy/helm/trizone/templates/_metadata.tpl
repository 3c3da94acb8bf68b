{{/* Labels and annotations. The values of 0.6.0, which `--reuse-values` passes on, lack most of their keys. */}}

{{/* The labels that select pods. Kubernetes refuses to change them. Keys: role, and zone; both are optional. */}}
{{- define "trizone.selector" -}}
app.kubernetes.io/name: trizone
app.kubernetes.io/instance: {{ include "trizone.name" .root | quote }}
{{- with .role }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- with .zone }}
trizone/zone: {{ quote . }}
{{- end }}
{{- end }}

{{/*
The user's labels and annotations, and the chart's, which win. Optional keys: those of the selector, and labels and
annotations for this object alone.
*/}}
{{- define "trizone.labelsAndAnnotations" -}}
{{- $labels := mergeOverwrite (dict) (.root.Values.commonLabels | default dict) (.labels | default dict) }}
{{- $labels = omit $labels "app.kubernetes.io/component" "trizone/zone" }}
{{- $annotations := dict }}
{{- range $key, $value := .root.Values.commonAnnotations }}
  {{- /* Helm's would make hooks of all objects, or delete the Secrets. */}}
  {{- if not (regexMatch "^(helm\\.sh/hook|trizone/)" $key) }}
    {{- $_ := set $annotations $key $value }}
  {{- end }}
{{- end -}}
labels: {{- mergeOverwrite $labels (include "trizone.selector" . | fromYaml) | toYaml | nindent 2 }}
{{- with mergeOverwrite $annotations (.annotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The metadata of the object NAME-name, or NAME. Keys: name or else fullName, and those above. */}}
{{- define "trizone.metadata" -}}
name: {{ .fullName | default (list (include "trizone.name" .root) .name | compact | join "-") | quote }}
namespace: {{ .root.Release.Namespace | quote }}
{{ include "trizone.labelsAndAnnotations" . }}
{{- end }}

{{/* The metadata of a pod. Keys: those of the selector. A sidecar that `podAnnotations` adds would never let a Job end. */}}
{{- define "trizone.podMetadata" -}}
{{- $values := .root.Values }}
{{- $annotations := ternary $values.jobs.podAnnotations $values.podAnnotations (eq .role "operator") }}
{{- include "trizone.labelsAndAnnotations" (dict
  "root" .root "role" .role "zone" .zone "labels" $values.podLabels "annotations" $annotations
) }}
{{- end }}
