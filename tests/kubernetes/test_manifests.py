"""The plain manifests of deploy/kubernetes. Their namespace and zones are fixed, so they need the contained cluster."""

import shutil

import yaml

from tests.kubernetes.client import give_credentials, start_client, under_load
from tests.kubernetes.namespace import MARKS, KubernetesNamespace, contained_only, run
from tests.support.launching import trizone_command, version_at
from tests.support.sources import ROOT

pytestmark = [*MARKS, contained_only]

MANIFESTS = "deploy/kubernetes"


def configured(manifests, copy):
    """Copy manifests, and edit them as their README says."""
    shutil.copytree(manifests, copy)
    kustomization = yaml.safe_load((copy / "kustomization.yaml").read_text())
    kustomization["images"][0] |= {"newName": "localhost/trizone", "newTag": "test"}
    kustomization["resources"].remove("monitoring.yaml")
    (copy / "kustomization.yaml").write_text(yaml.safe_dump(kustomization))
    return copy


def install(namespace, manifests, secret):
    run(trizone_command("cluster", "init", "--admin", "--file", f"{secret}/cluster.toml"))
    namespace.create()
    namespace.kubectl("create", "secret", "generic", "trizone-cluster", f"--from-file={secret}")
    namespace.kubectl("apply", "--kustomize", manifests)
    namespace.wait_until_healthy()


def upgrade(namespace, manifests):
    namespace.kubectl("rollout", "pause", "deployment/trizone-router")
    namespace.kubectl("apply", "--kustomize", manifests)
    namespace.kubectl("rollout", "status", "statefulset/trizone-auto-admin")
    run([manifests / "restart-storage-nodes.sh"])
    namespace.kubectl("rollout", "resume", "deployment/trizone-router")
    namespace.kubectl("rollout", "status", "deployment/trizone-router")
    namespace.wait_until_healthy()


def test_the_last_releases_manifests_work_and_todays_serve_through_restarts_and_scaling(tmp_path):
    namespace = KubernetesNamespace("trizone", "deployment/trizone-router")
    version_at("edc96e61", tmp_path / "release")
    install(namespace, configured(tmp_path / "release" / MANIFESTS, tmp_path / "old"), tmp_path / "secret")
    start_client(namespace)
    give_credentials(namespace)
    with under_load(namespace, "http://trizone:8000"):
        upgrade(namespace, configured(ROOT / MANIFESTS, tmp_path / "new"))
        bundle = namespace.trizone("support-bundle")
        assert "11 of 11 processes answered" in bundle.stdout
        assert "Missing" not in bundle.stderr
        namespace.trizone("node", "decommission", "trizone-zone-a-1")
        for replicas in (1, 2):
            namespace.kubectl("scale", "statefulset/trizone-zone-a", f"--replicas={replicas}")
            namespace.wait_until_healthy()
            assert len(namespace.storage_nodes()) == 4 + replicas
    namespace.delete()
