{{/*
A Job that runs deploy/helm_hooks.py, with a service account of its own.
Keys: name, events, arguments, deadline in seconds, and restarts, the pods that it may remove.
*/}}
{{- define "trizone.hook" -}}
{{- $job := dict "root" .root "name" .name "role" "operator" "own" .root.Values.jobs "account" .name }}
{{- $name := printf "%s-%s" (include "trizone.name" .root) .name }}
{{- /* The account stays, because the Job goes on when Helm has stopped waiting for it. */}}
{{- $ofAccount := dict "helm.sh/hook" .events "helm.sh/hook-weight" "-1" }}
{{- $ofJob := dict "helm.sh/hook" .events "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- $metadata := include "trizone.metadata" (merge (dict "annotations" $ofAccount) $job) -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [list] }
  - { apiGroups: [""], resources: [pods], verbs: [list] }
  {{- with .restarts }}
  - { apiGroups: [""], resources: [pods], verbs: [delete], resourceNames: {{ toJson . }} }
  - { apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson . }} }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .root.Release.Namespace }} }
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "trizone.metadata" (merge (dict "annotations" $ofJob) $job) | nindent 2 }}
spec:
  # A refusal is final, but restarts continue if a drain has evicted the Job's own pod.
  backoffLimit: {{ if .restarts }}6{{ else }}0{{ end }}
  activeDeadlineSeconds: {{ int .deadline }}
  template:
    metadata: {{- include "trizone.podMetadata" $job | nindent 6 }}
    spec:
      restartPolicy: Never
      # The next upgrade replaces a Job that still waits, and the two must not overlap.
      terminationGracePeriodSeconds: 1
      {{- include "trizone.pod" $job | nindent 6 }}
      containers:
        - name: hook
          command: [python3, /opt/trizone/helm_hooks.py]
          args: {{ toJson .arguments }}
          {{- include "trizone.container" $job | nindent 10 }}
{{- end }}
