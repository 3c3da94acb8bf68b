{{- /* The storage nodes of all zones share one budget, so evictions never stop two replicas of a partition. */}}
{{- range list "autoadmin" "storagenode" "router" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "trizone.metadata" (dict "root" $ "role" . "name" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "trizone.selector" (dict "root" $ "role" .) | nindent 6 }}
{{- end }}
