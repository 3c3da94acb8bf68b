apiVersion: v1
kind: Namespace
metadata:
  name: trizone-db
  labels:
    pod-security.kubernetes.io/enforce: restricted
