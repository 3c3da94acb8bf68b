"""Runs kubectl and Helm in one namespace of the context that TEST_CONTEXT names, and never in the current one."""

import base64
import json
import os
import subprocess

import pytest

from tests.support.waiting import eventually

CONTEXT = os.environ.get("TEST_CONTEXT", "")
IS_CONTAINED = os.environ.get("KUBECONFIG") == f"{os.environ.get('KUBERNETES_HOME')}/state/kubeconfig"
"""The contained cluster's kubeconfig has no other context, so even a script that names none stays in it."""
TIMEOUT_S = 600
"""For one step, such as a restart of all pods."""
MARKS = [pytest.mark.skipif(not CONTEXT, reason="make test-kubernetes runs it"), pytest.mark.timeout(3 * TIMEOUT_S)]
contained_only = pytest.mark.skipif(not IS_CONTAINED, reason="it needs the contained cluster of make test-kubernetes")


def run(command, *, stdin="", check=True):
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert not (check and done.returncode), f"{command}\n{done.stdout}{done.stderr}"
    return done


def wait_for(condition, what):
    return eventually(condition, what, timeout=TIMEOUT_S, step=2)


def is_ready(pod):
    conditions = {each["type"]: each["status"] for each in pod["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def uids(objects):
    return {each["metadata"]["uid"] for each in objects.values()}


class KubernetesNamespace:
    """A namespace with one Trizone cluster, whose commands run in `router`."""

    def __init__(self, name, router):
        assert CONTEXT
        self.name = name
        self.router = router
        self.command = ["kubectl", "--context", CONTEXT, "--namespace", name]

    def create(self):
        """Create the namespace. This fails if it exists, so the tests never take over another's."""
        labels = {"pod-security.kubernetes.io/enforce": "restricted", "trizone/test": "true"}
        self.add("Namespace", {"name": self.name, "labels": labels})

    def is_created(self):
        return self.name in self.objects("namespaces", "--selector=trizone/test=true")

    def delete(self):
        self.kubectl("delete", "namespace", self.name)

    def kubectl(self, *words, **options):
        return run([*self.command, *words], **options)

    def helm(self, *words, **options):
        return run(["helm", "--kube-context", CONTEXT, "--namespace", self.name, *words], **options)

    def add_archive(self):
        """Add the claim "archive", which all zones can mount."""
        claim = {
            "accessModes": ["ReadWriteMany"],
            "resources": {"requests": {"storage": "4Gi"}},
            "storageClassName": os.environ.get("TEST_SHARED_CLASS"),
        }
        self.add("PersistentVolumeClaim", {"name": "archive"}, spec=claim)

    def add(self, kind, metadata, **fields):
        document = {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}
        self.kubectl("create", "--filename=-", stdin=json.dumps(document))

    def objects(self, kind, *options):
        """Return the objects of a kind by name."""
        listed = json.loads(self.kubectl("get", kind, "--output=json", *options).stdout)
        return {each["metadata"]["name"]: each for each in listed["items"]}

    def pods(self, roles="autoadmin,storagenode,router"):
        return self.objects("pods", f"--selector=app.kubernetes.io/component in ({roles})")

    def secrets(self):
        """Return the files in each of the chart's Secrets."""
        return {
            name: {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}
            for name, secret in self.objects("secrets", "--selector=app.kubernetes.io/name=trizone").items()
        }

    def in_router(self, *command, **options):
        return self.kubectl("exec", "--stdin", self.router, "--", *command, **options)

    def trizone(self, *words, **options):
        return self.in_router("trizone", *words, "--config=/cluster/cluster.toml", **options)

    def storage_nodes(self):
        return {each["name"]: each for each in json.loads(self.trizone("node", "list", "--json").stdout)}

    def wait_until_healthy(self):
        wanted = sum(each["spec"]["replicas"] for each in self.objects("statefulsets,deployments").values())
        wait_for(lambda: list(map(is_ready, self.pods().values())) == [True] * wanted, f"{wanted} pods are ready")
        self.trizone("status", "--check", f"--wait={TIMEOUT_S}")
