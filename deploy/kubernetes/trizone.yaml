# Made by tools/kubernetes_manifests.py from deploy/helm/trizone: change that or values.yaml, then `make generated`.
---
# Source: trizone/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "trizone"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: dynamodb }, { port: metrics }]
    - ports: [{ port: grpc }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: trizone
              app.kubernetes.io/instance: "trizone"
---
# Source: trizone/templates/disruption-budgets.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "trizone-autoadmin"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: autoadmin
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: autoadmin
---
# Source: trizone/templates/disruption-budgets.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "trizone-storagenode"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: storagenode
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: storagenode
---
# Source: trizone/templates/disruption-budgets.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "trizone-router"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: router
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: router
---
# Source: trizone/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trizone"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: router
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: trizone
    app.kubernetes.io/instance: "trizone"
    app.kubernetes.io/component: router
  ports:
    - { name: dynamodb, port: 8000, targetPort: dynamodb }
---
# Source: trizone/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trizone-autoadmin"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: autoadmin
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  clusterIP: None
  # Pods must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: trizone
    app.kubernetes.io/instance: "trizone"
    app.kubernetes.io/component: autoadmin
  ports:
    - { port: 7000 }
---
# Source: trizone/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trizone-router"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: router
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  clusterIP: None
  # Pods must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: trizone
    app.kubernetes.io/instance: "trizone"
    app.kubernetes.io/component: router
  ports:
    - { port: 8000 }
---
# Source: trizone/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "trizone-storagenode"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: storagenode
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
spec:
  clusterIP: None
  # Pods must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: trizone
    app.kubernetes.io/instance: "trizone"
    app.kubernetes.io/component: storagenode
  ports:
    - { port: 7000 }
---
# Source: trizone/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trizone-autoadmin-zone-a"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: autoadmin
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
    trizone/zone: zone-a
  annotations:
    trizone/owner: trizone
spec:
  serviceName: trizone-autoadmin
  replicas: 1
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: autoadmin
      trizone/zone: "zone-a"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: autoadmin
        app.kubernetes.io/instance: trizone
        app.kubernetes.io/name: trizone
        trizone/zone: zone-a
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - { name: scratch, emptyDir: {} }
        - name: cluster
          secret:
            secretName: trizone-cluster
            optional: false
            defaultMode: 0440
            items:
              - { key: cluster.toml, path: cluster.toml }
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: trizone-tls-autoadmin
                  optional: false
                  items:
                    - { key: tls.crt, path: autoadmin.pem }
                    - { key: tls.key, path: autoadmin-key.pem }
                    - { key: ca.crt, path: ca.pem }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values: ["zone-a"]
      containers:
        - name: autoadmin
          args: [autoadmin, --config, /cluster/cluster.toml]
          image: "trizone:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /tmp
          envFrom:
            - secretRef:
                name: trizone-archive
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TRIZONE_DATA
              value: "/data/auto-admin"
            - name: TRIZONE_LISTEN
              value: "$(POD_NAME).trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_METRICS_LISTEN
              value: "0.0.0.0:9090"
            - name: TRIZONE_PEERS
              value: "trizone-autoadmin-zone-a-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-b-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-c-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_TLS_AUTHORITIES
              value: "/certs/ca.pem"
            - name: TRIZONE_TLS_CERTIFICATE
              value: "/certs/autoadmin.pem"
            - name: TRIZONE_TLS_KEY
              value: "/certs/autoadmin-key.pem"
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: scratch, mountPath: /tmp }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            - { name: certs, mountPath: /certs, readOnly: true }
            - { name: data, mountPath: /data }
          ports:
            - { name: metrics, containerPort: 9090 }
            - { name: grpc, containerPort: 7000 }
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?synced", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 4Gi } }
---
# Source: trizone/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trizone-zone-a"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: storagenode
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
    trizone/zone: zone-a
  annotations:
    trizone/owner: trizone
spec:
  serviceName: trizone-storagenode
  replicas: 2
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: storagenode
      trizone/zone: "zone-a"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: storagenode
        app.kubernetes.io/instance: trizone
        app.kubernetes.io/name: trizone
        trizone/zone: zone-a
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - { name: scratch, emptyDir: {} }
        - name: cluster
          secret:
            secretName: trizone-cluster
            optional: false
            defaultMode: 0440
            items:
              - { key: cluster.toml, path: cluster.toml }
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: trizone-tls-storagenode
                  optional: false
                  items:
                    - { key: tls.crt, path: storagenode.pem }
                    - { key: tls.key, path: storagenode-key.pem }
                    - { key: ca.crt, path: ca.pem }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values: ["zone-a"]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: trizone
                  app.kubernetes.io/instance: "trizone"
                  app.kubernetes.io/component: storagenode
      containers:
        - name: storagenode
          args: [storagenode, --config, /cluster/cluster.toml]
          image: "trizone:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /tmp
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TRIZONE_ADVERTISE
              value: "$(POD_NAME).trizone-storagenode.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_AUTO_ADMINS
              value: "trizone-autoadmin-zone-a-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-b-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-c-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_DATA
              value: "/data/node"
            - name: TRIZONE_LISTEN
              value: "0.0.0.0:7000"
            - name: TRIZONE_METRICS_LISTEN
              value: "0.0.0.0:9090"
            - name: TRIZONE_NAME
              value: "$(POD_NAME)"
            - name: TRIZONE_REJOIN_AFTER_REMOVAL
              value: "true"
            - name: TRIZONE_TLS_AUTHORITIES
              value: "/certs/ca.pem"
            - name: TRIZONE_TLS_CERTIFICATE
              value: "/certs/storagenode.pem"
            - name: TRIZONE_TLS_KEY
              value: "/certs/storagenode-key.pem"
            - name: TRIZONE_ZONE
              value: "zone-a"
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: scratch, mountPath: /tmp }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            - { name: certs, mountPath: /certs, readOnly: true }
            - { name: data, mountPath: /data }
          ports:
            - { name: metrics, containerPort: 9090 }
            - { name: grpc, containerPort: 7000 }
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?synced", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
---
# Source: trizone/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trizone-autoadmin-zone-b"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: autoadmin
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
    trizone/zone: zone-b
  annotations:
    trizone/owner: trizone
spec:
  serviceName: trizone-autoadmin
  replicas: 1
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: autoadmin
      trizone/zone: "zone-b"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: autoadmin
        app.kubernetes.io/instance: trizone
        app.kubernetes.io/name: trizone
        trizone/zone: zone-b
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - { name: scratch, emptyDir: {} }
        - name: cluster
          secret:
            secretName: trizone-cluster
            optional: false
            defaultMode: 0440
            items:
              - { key: cluster.toml, path: cluster.toml }
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: trizone-tls-autoadmin
                  optional: false
                  items:
                    - { key: tls.crt, path: autoadmin.pem }
                    - { key: tls.key, path: autoadmin-key.pem }
                    - { key: ca.crt, path: ca.pem }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values: ["zone-b"]
      containers:
        - name: autoadmin
          args: [autoadmin, --config, /cluster/cluster.toml]
          image: "trizone:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /tmp
          envFrom:
            - secretRef:
                name: trizone-archive
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TRIZONE_DATA
              value: "/data/auto-admin"
            - name: TRIZONE_LISTEN
              value: "$(POD_NAME).trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_METRICS_LISTEN
              value: "0.0.0.0:9090"
            - name: TRIZONE_PEERS
              value: "trizone-autoadmin-zone-a-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-b-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-c-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_TLS_AUTHORITIES
              value: "/certs/ca.pem"
            - name: TRIZONE_TLS_CERTIFICATE
              value: "/certs/autoadmin.pem"
            - name: TRIZONE_TLS_KEY
              value: "/certs/autoadmin-key.pem"
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: scratch, mountPath: /tmp }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            - { name: certs, mountPath: /certs, readOnly: true }
            - { name: data, mountPath: /data }
          ports:
            - { name: metrics, containerPort: 9090 }
            - { name: grpc, containerPort: 7000 }
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?synced", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 4Gi } }
---
# Source: trizone/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trizone-zone-b"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: storagenode
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
    trizone/zone: zone-b
  annotations:
    trizone/owner: trizone
spec:
  serviceName: trizone-storagenode
  replicas: 2
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: storagenode
      trizone/zone: "zone-b"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: storagenode
        app.kubernetes.io/instance: trizone
        app.kubernetes.io/name: trizone
        trizone/zone: zone-b
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - { name: scratch, emptyDir: {} }
        - name: cluster
          secret:
            secretName: trizone-cluster
            optional: false
            defaultMode: 0440
            items:
              - { key: cluster.toml, path: cluster.toml }
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: trizone-tls-storagenode
                  optional: false
                  items:
                    - { key: tls.crt, path: storagenode.pem }
                    - { key: tls.key, path: storagenode-key.pem }
                    - { key: ca.crt, path: ca.pem }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values: ["zone-b"]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: trizone
                  app.kubernetes.io/instance: "trizone"
                  app.kubernetes.io/component: storagenode
      containers:
        - name: storagenode
          args: [storagenode, --config, /cluster/cluster.toml]
          image: "trizone:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /tmp
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TRIZONE_ADVERTISE
              value: "$(POD_NAME).trizone-storagenode.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_AUTO_ADMINS
              value: "trizone-autoadmin-zone-a-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-b-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-c-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_DATA
              value: "/data/node"
            - name: TRIZONE_LISTEN
              value: "0.0.0.0:7000"
            - name: TRIZONE_METRICS_LISTEN
              value: "0.0.0.0:9090"
            - name: TRIZONE_NAME
              value: "$(POD_NAME)"
            - name: TRIZONE_REJOIN_AFTER_REMOVAL
              value: "true"
            - name: TRIZONE_TLS_AUTHORITIES
              value: "/certs/ca.pem"
            - name: TRIZONE_TLS_CERTIFICATE
              value: "/certs/storagenode.pem"
            - name: TRIZONE_TLS_KEY
              value: "/certs/storagenode-key.pem"
            - name: TRIZONE_ZONE
              value: "zone-b"
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: scratch, mountPath: /tmp }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            - { name: certs, mountPath: /certs, readOnly: true }
            - { name: data, mountPath: /data }
          ports:
            - { name: metrics, containerPort: 9090 }
            - { name: grpc, containerPort: 7000 }
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?synced", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
---
# Source: trizone/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trizone-autoadmin-zone-c"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: autoadmin
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
    trizone/zone: zone-c
  annotations:
    trizone/owner: trizone
spec:
  serviceName: trizone-autoadmin
  replicas: 1
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: autoadmin
      trizone/zone: "zone-c"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: autoadmin
        app.kubernetes.io/instance: trizone
        app.kubernetes.io/name: trizone
        trizone/zone: zone-c
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - { name: scratch, emptyDir: {} }
        - name: cluster
          secret:
            secretName: trizone-cluster
            optional: false
            defaultMode: 0440
            items:
              - { key: cluster.toml, path: cluster.toml }
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: trizone-tls-autoadmin
                  optional: false
                  items:
                    - { key: tls.crt, path: autoadmin.pem }
                    - { key: tls.key, path: autoadmin-key.pem }
                    - { key: ca.crt, path: ca.pem }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values: ["zone-c"]
      containers:
        - name: autoadmin
          args: [autoadmin, --config, /cluster/cluster.toml]
          image: "trizone:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /tmp
          envFrom:
            - secretRef:
                name: trizone-archive
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TRIZONE_DATA
              value: "/data/auto-admin"
            - name: TRIZONE_LISTEN
              value: "$(POD_NAME).trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_METRICS_LISTEN
              value: "0.0.0.0:9090"
            - name: TRIZONE_PEERS
              value: "trizone-autoadmin-zone-a-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-b-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-c-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_TLS_AUTHORITIES
              value: "/certs/ca.pem"
            - name: TRIZONE_TLS_CERTIFICATE
              value: "/certs/autoadmin.pem"
            - name: TRIZONE_TLS_KEY
              value: "/certs/autoadmin-key.pem"
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: scratch, mountPath: /tmp }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            - { name: certs, mountPath: /certs, readOnly: true }
            - { name: data, mountPath: /data }
          ports:
            - { name: metrics, containerPort: 9090 }
            - { name: grpc, containerPort: 7000 }
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?synced", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 4Gi } }
---
# Source: trizone/templates/statefulsets.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trizone-zone-c"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: storagenode
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
    trizone/zone: zone-c
  annotations:
    trizone/owner: trizone
spec:
  serviceName: trizone-storagenode
  replicas: 2
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: storagenode
      trizone/zone: "zone-c"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: storagenode
        app.kubernetes.io/instance: trizone
        app.kubernetes.io/name: trizone
        trizone/zone: zone-c
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - { name: scratch, emptyDir: {} }
        - name: cluster
          secret:
            secretName: trizone-cluster
            optional: false
            defaultMode: 0440
            items:
              - { key: cluster.toml, path: cluster.toml }
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: trizone-tls-storagenode
                  optional: false
                  items:
                    - { key: tls.crt, path: storagenode.pem }
                    - { key: tls.key, path: storagenode-key.pem }
                    - { key: ca.crt, path: ca.pem }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values: ["zone-c"]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: trizone
                  app.kubernetes.io/instance: "trizone"
                  app.kubernetes.io/component: storagenode
      containers:
        - name: storagenode
          args: [storagenode, --config, /cluster/cluster.toml]
          image: "trizone:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /tmp
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TRIZONE_ADVERTISE
              value: "$(POD_NAME).trizone-storagenode.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_AUTO_ADMINS
              value: "trizone-autoadmin-zone-a-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-b-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-c-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_DATA
              value: "/data/node"
            - name: TRIZONE_LISTEN
              value: "0.0.0.0:7000"
            - name: TRIZONE_METRICS_LISTEN
              value: "0.0.0.0:9090"
            - name: TRIZONE_NAME
              value: "$(POD_NAME)"
            - name: TRIZONE_REJOIN_AFTER_REMOVAL
              value: "true"
            - name: TRIZONE_TLS_AUTHORITIES
              value: "/certs/ca.pem"
            - name: TRIZONE_TLS_CERTIFICATE
              value: "/certs/storagenode.pem"
            - name: TRIZONE_TLS_KEY
              value: "/certs/storagenode-key.pem"
            - name: TRIZONE_ZONE
              value: "zone-c"
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: scratch, mountPath: /tmp }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            - { name: certs, mountPath: /certs, readOnly: true }
            - { name: data, mountPath: /data }
          ports:
            - { name: metrics, containerPort: 9090 }
            - { name: grpc, containerPort: 7000 }
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?synced", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
---
# Source: trizone/templates/statefulsets.yaml
# Routers keep no data. A StatefulSet gives each a name that the HTTPS certificate covers, so commands can reach it.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "trizone-router"
  namespace: "trizone-db"
  labels:
    app.kubernetes.io/component: router
    app.kubernetes.io/instance: trizone
    app.kubernetes.io/name: trizone
  annotations:
    trizone/owner: trizone
spec:
  serviceName: trizone-router
  replicas: 2
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/instance: "trizone"
      app.kubernetes.io/component: router
  template:
    metadata:
      labels:
        app.kubernetes.io/component: router
        app.kubernetes.io/instance: trizone
        app.kubernetes.io/name: trizone
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - { name: scratch, emptyDir: {} }
        - name: cluster
          secret:
            secretName: trizone-cluster
            optional: false
            defaultMode: 0440
            items:
              - { key: cluster.toml, path: cluster.toml }
              - { key: admin.toml, path: admin.toml }
              - { key: access-keys.key, path: access-keys.key }
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: trizone-tls-router
                  optional: false
                  items:
                    - { key: tls.crt, path: router.pem }
                    - { key: tls.key, path: router-key.pem }
                    - { key: ca.crt, path: ca.pem }
              - secret:
                  name: trizone-tls-operator
                  optional: false
                  items:
                    - { key: tls.crt, path: operator.pem }
                    - { key: tls.key, path: operator-key.pem }
              - secret:
                  name: trizone-tls-https
                  optional: false
                  items:
                    - { key: tls.crt, path: https.pem }
                    - { key: tls.key, path: https-key.pem }
                    - { key: ca.crt, path: https-ca.pem }
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: topology.kubernetes.io/zone
                    operator: In
                    values: ["zone-a","zone-b","zone-c"]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: trizone
              app.kubernetes.io/instance: "trizone"
              app.kubernetes.io/component: router
      containers:
        - name: router
          args: [router, --config, /cluster/cluster.toml]
          image: "trizone:latest"
          imagePullPolicy: IfNotPresent
          workingDir: /tmp
          envFrom:
            - secretRef:
                name: trizone-archive
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TRIZONE_AUTH
              value: "enforce"
            - name: TRIZONE_AUTO_ADMINS
              value: "trizone-autoadmin-zone-a-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-b-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000,trizone-autoadmin-zone-c-0.trizone-autoadmin.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_CREDENTIALS_FILE
              value: "/cluster/admin.toml"
            - name: TRIZONE_HTTPS_CERTIFICATE
              value: "/certs/https.pem"
            - name: TRIZONE_HTTPS_KEY
              value: "/certs/https-key.pem"
            - name: TRIZONE_KEY_FILE
              value: "/cluster/access-keys.key"
            - name: TRIZONE_LISTEN
              value: "0.0.0.0:8000"
            - name: TRIZONE_METRICS_LISTEN
              value: "0.0.0.0:9090"
            - name: TRIZONE_NAME
              value: "$(POD_NAME)"
            - name: TRIZONE_ROUTER_ADVERTISE
              value: "$(POD_NAME).trizone-router.trizone-db.svc.cluster.local:8000"
            - name: TRIZONE_SEEDS
              value: "trizone-zone-a-0.trizone-storagenode.trizone-db.svc.cluster.local:7000,trizone-zone-b-0.trizone-storagenode.trizone-db.svc.cluster.local:7000,trizone-zone-c-0.trizone-storagenode.trizone-db.svc.cluster.local:7000"
            - name: TRIZONE_TLS_AUTHORITIES
              value: "/certs/ca.pem"
            - name: TRIZONE_TLS_CERTIFICATE
              value: "/certs/router.pem"
            - name: TRIZONE_TLS_KEY
              value: "/certs/router-key.pem"
            - name: AWS_CA_BUNDLE
              value: /certs/https-ca.pem
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: scratch, mountPath: /tmp }
            - { name: cluster, mountPath: /cluster, readOnly: true }
            - { name: certs, mountPath: /certs, readOnly: true }
          ports:
            - { name: metrics, containerPort: 9090 }
            - { name: dynamodb, containerPort: 8000 }
          lifecycle:
            # The Service stops sending clients before the router stops listening.
            preStop: { exec: { command: [sleep, "5"] } }
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/readyz?connected", port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
