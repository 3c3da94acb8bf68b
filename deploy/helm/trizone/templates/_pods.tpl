{{/* What the pods of all roles share. Keys of each template: role, and own, the role's values. */}}

{{/* The certificates that a role's pods get, as a YAML list. Routers have the operator's too, for commands. */}}
{{- define "trizone.podCertificates" -}}
{{- $tls := .root.Values.tls }}
{{- if $tls.internal }}
- {{ .role }}
{{- end }}
{{- if and $tls.internal (eq .role "router") }}
- operator
{{- end }}
{{- if and $tls.https (eq .role "router") }}
- https
{{- end }}
{{- end }}

{{/*
A pod's security context, without the fields that are "none" or null. It takes only the values.
The defaults are here, because `--reuse-values` from 0.6.0 would leave out those of values.yaml.
*/}}
{{- define "trizone.podSecurity" -}}
{{- $context := dict
  "runAsNonRoot" (ne (get (.podSecurityContext | default dict) "runAsUser" | toString) "0")
  "runAsUser" 10001
  "runAsGroup" 10001
  "fsGroup" 10001
  "fsGroupChangePolicy" "OnRootMismatch"
  "seccompProfile" (dict "type" "RuntimeDefault")
}}
{{- range $field, $value := .podSecurityContext }}
  {{- if has $value (list "none" nil) }}
    {{- $_ := unset $context $field }}
  {{- else }}
    {{- $_ := set $context $field $value }}
  {{- end }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{/*
A pod's spec, without its containers. Further keys: archive, whether it uses the archive, and account, the service
account of a hook. A hook's Secrets are optional, because Argo CD runs it before the first installation too.
*/}}
{{- define "trizone.pod" -}}
{{- $values := .root.Values }}
{{- $cluster := include "trizone.name" .root }}
{{- $isHook := hasKey . "account" -}}
automountServiceAccountToken: {{ $isHook }}
{{- with ternary (printf "%s-%s" $cluster .account) (include "trizone.account" .root) $isHook }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
enableServiceLinks: false
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .own.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .own.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext: {{- include "trizone.podSecurity" $values | nindent 2 }}
volumes:
  - { name: scratch, emptyDir: {} }
  - name: cluster
    secret:
      secretName: {{ $cluster }}-cluster
      optional: {{ $isHook }}
      defaultMode: 0440
      items:
        - { key: cluster.toml, path: cluster.toml }
        {{- if eq .role "router" }}
        - { key: admin.toml, path: admin.toml }
        - { key: access-keys.key, path: access-keys.key }
        {{- end }}
  {{- with include "trizone.podCertificates" . | fromYamlArray }}
  - name: certs
    projected:
      defaultMode: 0440
      sources:
        {{- range . }}
        - secret:
            name: {{ $cluster }}-tls-{{ . }}
            optional: {{ $isHook }}
            items:
              - { key: tls.crt, path: {{ . }}.pem }
              - { key: tls.key, path: {{ . }}-key.pem }
              {{- if eq . $.role }}
              - { key: ca.crt, path: ca.pem }
              {{- else if eq . "https" }}
              - { key: ca.crt, path: https-ca.pem }
              {{- end }}
        {{- end }}
  {{- end }}
  {{- if and .archive $values.archive.existingClaim }}
  - name: archive
    persistentVolumeClaim: { claimName: {{ quote $values.archive.existingClaim }} }
  {{- end }}
  {{- with $values.volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* A container, without its name and command. Further keys: archive, and those of "trizone.env". */}}
{{- define "trizone.container" -}}
{{- $values := .root.Values }}
{{- $sources := $values.envFrom | default list }}
{{- if and .archive $values.archive.existingSecret }}
  {{- $sources = append $sources (dict "secretRef" (dict "name" $values.archive.existingSecret)) }}
{{- end -}}
image: "{{ $values.image.repository }}:{{ $values.image.tag | default .root.Chart.AppVersion }}"
imagePullPolicy: {{ $values.image.pullPolicy }}
workingDir: /tmp
{{- with $sources }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
env: {{- include "trizone.env" . | nindent 2 }}
resources: {{- toYaml .own.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: scratch, mountPath: /tmp }
  - { name: cluster, mountPath: /cluster, readOnly: true }
  {{- if include "trizone.podCertificates" . }}
  - { name: certs, mountPath: /certs, readOnly: true }
  {{- end }}
  {{- if .own.volume }}
  - { name: data, mountPath: /data }
  {{- end }}
  {{- if and .archive $values.archive.existingClaim }}
  - { name: archive, mountPath: /archive }
  {{- end }}
  {{- with $values.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
