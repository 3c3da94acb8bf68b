# Three auto-admins: a majority of them decides. They are found by their pods' names.
apiVersion: v1
kind: Service
metadata:
  name: trizone-auto-admin
  namespace: trizone
  labels:
    app.kubernetes.io/name: trizone
    app.kubernetes.io/component: autoadmin
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: trizone
    app.kubernetes.io/component: autoadmin
  ports:
    - { name: grpc, port: 7000, targetPort: grpc }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: trizone-auto-admin
  namespace: trizone
  labels:
    app.kubernetes.io/name: trizone
    app.kubernetes.io/component: autoadmin
spec:
  serviceName: trizone-auto-admin
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/component: autoadmin
  template:
    metadata:
      labels:
        app.kubernetes.io/name: trizone
        app.kubernetes.io/component: autoadmin
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: trizone
              app.kubernetes.io/component: autoadmin
      containers:
        - name: auto-admin
          image: trizone:latest
          args: [autoadmin, --config, /cluster/cluster.toml]
          envFrom:
            - secretRef: { name: trizone-archive, optional: true }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: TRIZONE_LISTEN, value: "$(POD_NAME).trizone-auto-admin.trizone.svc.cluster.local:7000" }
            - { name: TRIZONE_DATA, value: /data/auto-admin }
            # All three: a member leaves itself out.
            - { name: TRIZONE_PEERS, value: "trizone-auto-admin-0.trizone-auto-admin.trizone.svc.cluster.local:7000,trizone-auto-admin-1.trizone-auto-admin.trizone.svc.cluster.local:7000,trizone-auto-admin-2.trizone-auto-admin.trizone.svc.cluster.local:7000" }
          ports:
            - { name: grpc, containerPort: 7000 }
            - { name: metrics, containerPort: 9090 }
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
            timeoutSeconds: 2
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: cluster, mountPath: /cluster, readOnly: true }
      volumes:
        - name: cluster
          secret: { secretName: trizone-cluster, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 4Gi } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: trizone-auto-admin
  namespace: trizone
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
      app.kubernetes.io/component: autoadmin
