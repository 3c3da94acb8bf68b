# docs/running/kubernetes.md explains how to install and operate a cluster.

# Build it from deploy/Dockerfile, and push it to your registry.
image:
  # Required.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets.
  pullSecrets: []

# Required: three values of the machines' label topology.kubernetes.io/zone.
zones: []
# The AWS region that clients name. It is stored in the cluster's Secret, and cannot change.
region: us-east-1
clusterDomain: cluster.local

# Further settings for all processes, such as `log_level: debug`. Each role has its own `settings` too.
# Encryption at rest needs `volume_is_encrypted: true` if the storage class encrypts the volumes, as a cloud's does.
settings: {}
# Further sources of variables for all pods. Use them for secret settings, such as TRIZONE_KMS_SECRET_ACCESS_KEY.
envFrom: []
# Further volumes for all pods, such as one with an `encryption_key_file`.
volumes: []
volumeMounts: []

# All names begin with the release's, and in a subchart with RELEASE-ALIAS. These make it RELEASE-nameOverride, or any
# other. A running cluster cannot change its name.
nameOverride: ""
fullnameOverride: ""
# A parent chart's condition may use `enabled`. It has no default, which would override the parent's tags.

# For all objects and pods. The chart's own keys win. Changing these five restarts all pods, one at a time.
commonLabels: {}
commonAnnotations: {}
# For all pods.
podLabels: {}
# For all pods but those of `jobs`.
podAnnotations: {}
priorityClassName: ""

# Changes single fields. runAsUser, runAsGroup and fsGroup are 10001, and may be any ids. The value `none` removes a
# field, as OpenShift needs for those three. So does null, but Helm drops that from a parent chart's values.yaml.
podSecurityContext: {}

# For all pods but the hooks', which have their own.
serviceAccount:
  create: false
  # Empty: the cluster's name with `create`, and else the namespace's default account.
  name: ""
  annotations: {}

storageNodes:
  # Each needs a machine of its own. Decommission nodes before you lower this.
  perZone: 1
  # Kubernetes refuses to change these later. An empty class is the default one.
  volume: { size: 100Gi, storageClass: "" }
  settings: {}
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 4Gi }
  nodeSelector: {}
  tolerations: []

# There are always three, one in each zone.
autoAdmins:
  volume: { size: 4Gi, storageClass: "" }
  settings: {}
  resources:
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 1Gi }
  nodeSelector: {}
  tolerations: []

routers:
  # With only one, each restart interrupts the clients.
  replicas: 3
  # "warn" serves and logs unsigned requests.
  auth: enforce
  # Keep eventually consistent reads in the router's zone. Pods need the zone's label, as they have from Kubernetes 1.35.
  zonalReads: false
  settings: {}
  resources:
    requests: { cpu: 500m, memory: 256Mi }
    limits: { memory: 1Gi }
  nodeSelector: {}
  tolerations: []

# The pods of backups and of Helm's hooks.
jobs:
  # An upgrade that has not restarted all pods by then fails.
  restartDeadlineSeconds: 7200
  # A scheduled backup that has not finished by then fails, and makes way for the next one.
  backupDeadlineSeconds: 82800
  podAnnotations: {}
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }
  nodeSelector: {}
  tolerations: []

service:
  type: ClusterIP
  port: 8000
  annotations: {}

secrets:
  # Whether the chart creates the Secret NAME-cluster if it is missing.
  create: true
  # The `cluster_id` in that Secret. Only `helm template` with cert-manager needs it.
  clusterId: ""
  # Let `helm template` draw secrets, although they differ each time. Never apply such output to an existing cluster.
  drawOffline: false

tls:
  # Mutual TLS between the processes. A running cluster cannot change this without an outage.
  internal: true
  # HTTPS for clients.
  https: true
  # Further names for the HTTPS certificate, such as a load balancer's.
  hosts: []
  # Who issues the certificates: "chart", "cert-manager", or "existing" if you create their Secrets.
  source: chart
  # cert-manager's issuer, such as { kind: Issuer, name: trizone }. It must be a private authority that fills in ca.crt.
  issuerRef: {}
  days: 365
  # An upgrade renews the chart's certificates after half their time, or when this number has changed.
  generation: 1

# Where backups and point-in-time recovery go. A new cluster needs one of the two, or `archive: none` in `settings`.
archive:
  # A Secret with TRIZONE_ARCHIVE and the TRIZONE_S3_ variables.
  existingSecret: ""
  # A PersistentVolumeClaim with ReadWriteMany, which all zones can mount.
  existingClaim: ""

backups:
  # When to back up the cluster, in cron's syntax, such as "0 3 * * *". Empty: never.
  schedule: ""
  timeZone: Etc/UTC
  # How many scheduled backups stay.
  keep: 7
  # The age of the newest one at which the status and an alert warn.
  maxAge: 26h

# Other pods reach only the routers and the metrics ports.
networkPolicy:
  enabled: true

# A PodMonitor and the alert rules, for the Prometheus Operator.
monitoring:
  enabled: false
  # kube-prometheus-stack selects only objects with its own release's name, as in { release: monitoring }.
  labels: {}
