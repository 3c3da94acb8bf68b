"""The Helm chart's hooks, which run as Jobs in Trizone's image.

helm_hooks.py check NAME POD...       before an upgrade that keeps these storage nodes: refuse to stop any other member
helm_hooks.py check-volumes POD...    after a reinstallation without these storage nodes: fail if any is a member
helm_hooks.py restart NAME            after an upgrade: replace the outdated pods, one at a time

NAME is the cluster's. With CHART_OWNER, which is RELEASE or RELEASE/ALIAS, `check` also refuses to change that name.
It refuses a cluster that runs a release before 0.7.0, too.
"""

import http.client
import json
import os
import ssl
import subprocess
import sys
import time
from collections.abc import Collection, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from trizone.cluster.features import FLOOR_LEVEL

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
CONFIG = ("--config", "/cluster/cluster.toml")
ROLES = ("autoadmin", "storagenode", "router")
"""In the order of a rolling upgrade."""
POLL_S = 2
API_TIMEOUT_S = 30
CAN_STOP_WAIT_S = 30
BROKEN_AFTER_S = 300
"""A pod that has been unready for this long is not just restarting. The startup probe allows the same."""


class HookError(Exception):
    """A step that cannot be taken now. The text says why."""


@dataclass(frozen=True)
class Pod:
    """A pod that a StatefulSet wants. The defaults describe one that is missing or terminating."""

    name: str
    role: str
    uid: str = ""
    is_outdated: bool = False
    has_started: bool = False
    is_ready: bool = False
    unready_s: float = 0


class ReleaseApi:
    """Reads and removes one release's pods through the Kubernetes API. Its methods raise HookError."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.namespace = (ACCOUNT / "namespace").read_text()
        self._pods_path = f"/api/v1/namespaces/{self.namespace}/pods"
        self._query = urlencode({"labelSelector": "app.kubernetes.io/name=trizone"})
        self._tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
        self._tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the authorities of older clusters may lack some extensions

    def stateful_sets(self) -> Any:
        """Return the StatefulSets of all clusters in the namespace."""
        return self._call("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets?{self._query}")["items"]

    def pods(self) -> list[Pod]:
        """Return the pods that the release's StatefulSets want."""
        sets = self.stateful_sets()
        pods = self._call("GET", f"{self._pods_path}?{self._query}")["items"]
        return wanted_pods(self.name, sets, pods, time.time())

    def evict(self, pod: Pod) -> None:
        """Delete a pod if its disruption budget allows it, which also counts the drains of machines."""
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod.name},
            "deleteOptions": {"preconditions": {"uid": pod.uid}},
        }
        self._call("POST", f"{self._pods_path}/{pod.name}/eviction", eviction)

    def delete(self, pod: Pod) -> None:
        """Delete a pod, whatever its disruption budget says."""
        self._call("DELETE", f"{self._pods_path}/{pod.name}", {"preconditions": {"uid": pod.uid}})

    def _call(self, method: str, path: str, body: object = None) -> Any:
        host, port = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
        token = (ACCOUNT / "token").read_text()  # the kubelet renews it
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        try:
            with closing(http.client.HTTPSConnection(host, port, timeout=API_TIMEOUT_S, context=self._tls)) as api:
                api.request(method, path, json.dumps(body) if body else None, headers)
                response = api.getresponse()
                answer = json.load(response)
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise HookError(f"The Kubernetes API does not answer: {error}") from None
        if response.status >= http.HTTPStatus.BAD_REQUEST:
            raise HookError(answer["message"])
        return answer


def wanted_pods(release: str, stateful_sets: Sequence[Any], pods: Sequence[Any], now: float) -> list[Pod]:
    """Describe each replica of a release's StatefulSets, from the API's objects. Raises HookError."""
    existing = {each["metadata"]["name"]: each for each in pods if "deletionTimestamp" not in each["metadata"]}
    wanted = []
    for each in stateful_sets:
        metadata, status = each["metadata"], each["status"]
        labels = each["spec"]["selector"].get("matchLabels", {})  # Argo CD overwrites the object's own labels
        if labels.get("app.kubernetes.io/instance") != release:
            continue
        if status.get("observedGeneration") != metadata["generation"]:
            raise HookError(f"Kubernetes has not yet processed the last change of {metadata['name']}.")
        role = labels["app.kubernetes.io/component"]
        for number in range(each["spec"]["replicas"]):
            name = f"{metadata['name']}-{number}"
            pod = existing.get(name)
            wanted.append(_describe(pod, role, status["updateRevision"], now) if pod else Pod(name, role))
    return wanted


def _describe(pod: Any, role: str, revision: str, now: float) -> Pod:
    metadata, status = pod["metadata"], pod["status"]
    readiness: Any = next((each for each in status.get("conditions", ()) if each["type"] == "Ready"), {})
    is_ready = readiness.get("status") == "True"
    changed_at = datetime.fromisoformat(readiness.get("lastTransitionTime") or metadata["creationTimestamp"])
    return Pod(
        metadata["name"],
        role,
        metadata["uid"],
        is_outdated=metadata["labels"]["controller-revision-hash"] != revision,
        has_started=any(each.get("started") for each in status.get("containerStatuses", ())),
        is_ready=is_ready,
        unready_s=0 if is_ready else now - changed_at.timestamp(),
    )


def next_to_restart(pods: Sequence[Pod]) -> Pod | None:
    """Return the pod to replace now, or None if all are current and ready. Raises HookError if it must wait.

    Pods that do not work come first, so that a rollback can repair a failed upgrade. While a current pod is unready,
    its template may be the cause. Only a pod that is broken for good may then get that template too.
    """
    if not pods:
        raise HookError("The release has no StatefulSet.")
    outdated = [each for each in pods if each.is_outdated]
    if not all(each.is_ready or each.is_outdated for each in pods):
        outdated = [each for each in outdated if each.unready_s >= BROKEN_AFTER_S]
    pod = min(outdated, key=lambda each: (each.has_started, each.is_ready, ROLES.index(each.role)), default=None)
    unready = [each.name for each in pods if not each.is_ready]
    if unready and (pod is None or pod.is_ready):
        raise HookError(f"Waiting for {', '.join(unready)} to become ready.")
    return pod


def restart(release: ReleaseApi) -> None:
    """Replace all outdated pods. Only the Job's deadline ends a wait."""
    last_message = ""
    while True:
        try:
            pod = next_to_restart(release.pods())
            if pod is None:
                print("All pods are current and ready.")
                return
            _stop(release, pod)
            message = f"Restarting {pod.name}."
        except HookError as error:
            message = str(error)
        if message != last_message:
            print(message)
        last_message = message
        time.sleep(POLL_S)


def _stop(release: ReleaseApi, pod: Pod) -> None:
    if not pod.has_started:  # it serves nobody, and several such pods would exhaust the budget for good
        release.delete(pod)
        return
    if pod.role == "storagenode" and pod.is_ready:
        trizone("node", "can-stop", pod.name, "--wait", str(CAN_STOP_WAIT_S))
    release.evict(pod)


def check_name(name: str, owner: str, stateful_sets: Sequence[Any]) -> None:
    """Raise HookError if the owner's cluster runs under another name, so that an empty one would replace it."""
    owners = {}
    for each in stateful_sets:
        if cluster := each["spec"]["selector"].get("matchLabels", {}).get("app.kubernetes.io/instance"):
            # The chart of 0.6.0 noted no owner, and named each cluster after its release.
            owners[cluster] = each["metadata"].get("annotations", {}).get("trizone/owner", cluster)
    if name in owners:
        return
    release = owner.partition("/")[0]
    for cluster, its_owner in owners.items():
        # A release that is the chart alone has no other cluster, neither before it becomes a parent nor afterwards.
        if its_owner in (owner, release) or its_owner.startswith(f"{owner}/"):
            raise HookError(
                f"This would replace the cluster {cluster} by an empty one named {name}. Set fullnameOverride to "
                f"{cluster}. To add a second cluster, first upgrade the release without it."
            )


def check_level() -> None:
    """Raise HookError if the cluster runs below the lowest feature level. The chart only rolls."""
    try:
        states = json.loads(trizone("cluster", "upgrade", "--json"))
    except HookError:  # the cluster is stopped, or this upgrade is its repair
        return
    if (level := min(each["feature_level"] for each in states)) < FLOOR_LEVEL:
        raise HookError(
            f"The cluster runs at feature level {level}, and this version needs {FLOOR_LEVEL}. Upgrade to 0.7.0 first, "
            "and run `trizone cluster upgrade finish` there. Or scale all its StatefulSets to 0, and upgrade again."
        )


def check(release: ReleaseApi, kept: Collection[str]) -> None:
    """Raise HookError if a storage node outside `kept` is still a member of the cluster."""
    leaving = {each.name for each in release.pods() if each.role == "storagenode" and each.name not in kept}
    if not leaving:  # the cluster is not asked, because this upgrade may be its repair
        return
    if names := " ".join(sorted(leaving & _members())):
        raise HookError(
            "This would stop storage nodes that still belong to the cluster. Decommission them first:\n"
            f"kubectl -n {release.namespace} exec {release.name}-router-0 -- "
            f"trizone node decommission {names} {' '.join(CONFIG)}"
        )


def check_volumes(unused: Collection[str]) -> None:
    """Raise HookError if one of these storage nodes, which have a volume but no pod, is a member of the cluster."""
    if names := ", ".join(sorted(_members_once_started().intersection(unused))):
        raise HookError(
            f"The storage nodes {names} belong to the cluster but have no pod, so partitions may be offline. "
            "Uninstall, and install again with the former zones and storageNodes.perZone."
        )


def _members_once_started() -> set[str]:
    while True:  # only the Job's deadline ends the wait
        try:
            return _members()
        except HookError as error:
            print(error)
        time.sleep(POLL_S)


def _members() -> set[str]:
    return {each["name"] for each in json.loads(trizone("node", "list", "--json"))}


def trizone(*words: str) -> str:
    """Run a command on the cluster, and return its output. Raises HookError."""
    done = subprocess.run(["trizone", *words, *CONFIG], capture_output=True, text=True, check=False)
    if done.returncode:
        raise HookError((done.stdout + done.stderr).strip())
    return done.stdout


def main(arguments: Sequence[str]) -> None:
    """Run the hook that the arguments name."""
    match arguments:
        case ["check", name, *kept]:
            try:
                release = ReleaseApi(name)
                check_name(name, os.environ.get("CHART_OWNER", name), release.stateful_sets())
                check_level()
                check(release, kept)
            except HookError as error:
                sys.exit(f"No pod was changed. {error}")
        case ["check-volumes", *unused]:
            try:
                check_volumes(unused)
            except HookError as error:
                sys.exit(str(error))
        case ["restart", name]:
            restart(ReleaseApi(name))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
