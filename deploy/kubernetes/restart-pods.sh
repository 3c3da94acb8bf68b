#!/bin/sh
# Restarts auto-admins, storage nodes and routers, one at a time, so that they pick up a changed pod template. It deletes
# a pod only while all are ready, and stops with an error if they do not become ready.
#   NAMESPACE=trizone-db TIMEOUT_SECONDS=1800 deploy/kubernetes/restart-pods.sh
set -eu
namespace=${NAMESPACE:-trizone-db}
selector=app.kubernetes.io/name=trizone,app.kubernetes.io/instance=trizone

kube() { kubectl --namespace "$namespace" "$@"; }

# `kubectl wait` would overlook a pod that is not recreated yet, and a terminating pod may still count as ready.
ready_pods() {
    kube get pods --selector "$selector" --output \
        'jsonpath={range .items[*]}{.metadata.deletionTimestamp}{.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}' |
        grep -cx True
}

wait_for_all() {
    deadline=$(($(date +%s) + ${TIMEOUT_SECONDS:-1800}))
    until [ "$(ready_pods)" -eq "$wanted" ]; do
        if [ "$(date +%s)" -ge "$deadline" ]; then
            echo "Not all $wanted pods are ready, so no further pod is restarted." >&2
            exit 1
        fi
        sleep 1
    done
}

sizes=$(kube get statefulsets --selector "$selector" --output 'jsonpath={.items[*].spec.replicas}')
wanted=0
for size in $sizes; do wanted=$((wanted + size)); done
if [ "$wanted" -eq 0 ]; then
    echo "The namespace $namespace has no Trizone." >&2
    exit 1
fi

wait_for_all
for role in autoadmin storagenode router; do
    pods=$(kube get pods --selector "$selector,app.kubernetes.io/component=$role" --output name)
    for pod in $pods; do
        kube delete "$pod"
        wait_for_all
    done
done
