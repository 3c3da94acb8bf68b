# The chart's values from which `make generated` renders the manifests. Kubernetes does not read this file.
image: { repository: trizone, tag: latest }
zones: [zone-a, zone-b, zone-c]
storageNodes: { perZone: 2 }
routers: { replicas: 2 }
secrets: { create: false }
tls: { source: existing }
archive: { existingSecret: trizone-archive }
monitoring: { enabled: true }
