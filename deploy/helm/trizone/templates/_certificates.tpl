{{/* Each certificate is in a Secret NAME-tls-PURPOSE, as tls.crt, tls.key and ca.crt. Keys: id, the cluster's. */}}

{{/* The alternative names of each certificate, as YAML. */}}
{{- define "trizone.certificateNames" -}}
{{- $cluster := include "trizone.name" .root }}
{{- $namespace := .root.Release.Namespace }}
{{- if .root.Values.tls.internal }}
{{- $id := required "Helm cannot see the cluster's Secret. Create it, or set secrets.clusterId to its cluster_id." .id }}
{{- range list "autoadmin" "storagenode" "router" "operator" }}
{{ . }}: [{{ . }}.{{ $id }}.trizone.internal]
{{- end }}
{{- end }}
{{- if .root.Values.tls.https }}
https:
  - {{ include "trizone.host" .root }}
  - {{ $cluster }}.{{ $namespace }}.svc
  - {{ $cluster }}.{{ $namespace }}
  - {{ quote $cluster }}
  - "*.{{ include "trizone.domain" (dict "root" .root "role" "router") }}"
  - localhost # for `kubectl port-forward`
  {{- range .root.Values.tls.hosts }}
  - {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The chart's authority if it is missing, and each certificate that is missing, changed or due. */}}
{{- define "trizone.ownCertificates" -}}
{{- $cluster := include "trizone.name" .root }}
{{- $namespace := .root.Release.Namespace }}
{{- $days := int .root.Values.tls.days }}
{{- $halfLife := div (mul $days 86400) 2 }}
{{- $now := now | unixEpoch | int64 }}
{{- $stored := lookup "v1" "Secret" $namespace (printf "%s-authority" $cluster) }}
{{- $authority := "" }}
{{- if $stored }}
  {{- $authority = buildCustomCert (get $stored.data "tls.crt") (get $stored.data "tls.key") }}
{{- else }}
  {{- $authority = genCA (printf "Trizone %s" $cluster) 3650 }}
---
# No pod mounts this Secret.
apiVersion: v1
kind: Secret
metadata: {{- include "trizone.drawnSecret" (dict "root" .root "name" "authority" "weight" -3) | nindent 2 }}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $authority.Cert }}
  tls.key: {{ b64enc $authority.Key }}
{{- end }}

{{- range $name, $hosts := include "trizone.certificateNames" . | fromYaml }}
  {{- $current := lookup "v1" "Secret" $namespace (printf "%s-tls-%s" $cluster $name) }}
  {{- if and $current (not (contains (trim $authority.Cert) (dig "data" "ca.crt" "" $current | b64dec))) }}
    {{- fail (printf
      "The Secret %s-authority is missing, or has not signed %s. Restore it: the pods would refuse another authority."
      $cluster $current.metadata.name
    ) }}
  {{- end }}
  {{- $request := list $hosts $days $.root.Values.tls.generation | toJson | sha256sum }}
  {{- $hasChanged := ne (dig "metadata" "annotations" "trizone/request" "" $current) $request }}
  {{- $isDue := ge $now (dig "metadata" "annotations" "trizone/renew-after" "0" $current | int64) }}
  {{- if or $hasChanged $isDue }}
    {{- $certificate := genSignedCert $name nil $hosts $days $authority }}
    {{- $renewal := dict "trizone/request" $request "trizone/renew-after" (add $now $halfLife | toString) }}
    {{- $secret := dict "root" $.root "name" (printf "tls-%s" $name) "annotations" $renewal }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "trizone.drawnSecret" $secret | nindent 2 }}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  ca.crt: {{ b64enc $authority.Cert }}
  {{- end }}
{{- end }}
{{- end }}

{{/* cert-manager's Certificates. */}}
{{- define "trizone.managedCertificates" -}}
{{- $tls := .root.Values.tls }}
{{- range $name, $hosts := include "trizone.certificateNames" . | fromYaml }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "trizone.metadata" (dict "root" $.root "name" (printf "tls-%s" $name)) | nindent 2 }}
spec:
  secretName: {{ include "trizone.name" $.root }}-tls-{{ $name }}
  secretTemplate: {{- include "trizone.labelsAndAnnotations" (dict "root" $.root) | nindent 4 }}
  issuerRef: {{ toJson $tls.issuerRef }}
  commonName: {{ $name }}
  dnsNames: {{ toJson $hosts }}
  duration: {{ mul $tls.days 24 }}h
  renewBefore: {{ mul $tls.days 12 }}h
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  usages: [digital signature, server auth, client auth]
{{- end }}
{{- end }}
