apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: trizone-db
resources:
  - namespace.yaml
  - trizone.yaml
  - monitoring.yaml
images:
  - name: trizone
    newName: trizone
    newTag: latest
