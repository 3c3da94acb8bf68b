"""The plain manifests of deploy/kubernetes. Their namespace and zones are fixed, so they need the contained cluster."""

import shutil
import subprocess
import sys

import yaml

from tests.kubernetes.client import give_credentials, start_client, under_load
from tests.kubernetes.namespace import MARKS, KubernetesNamespace, contained_only, run
from tests.support.doc_commands import blocks, page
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


def install_the_last_releases(namespace, manifests, secret):
    run(trizone_command("cluster", "init", "--admin", "--file", f"{secret}/cluster.toml"))
    namespace.create()
    namespace.kubectl("create", "secret", "generic", "trizone-cluster", f"--from-file={secret}")
    namespace.kubectl("create", "secret", "generic", "trizone-archive", "--from-literal=TRIZONE_ARCHIVE=none")
    namespace.kubectl("apply", "--kustomize", manifests)
    namespace.wait_until_healthy()


def install(folder):
    """Run the commands of the README's last step, and return the manifests."""
    manifests = configured(ROOT / MANIFESTS, folder / MANIFESTS)
    (folder / "archive.env").write_text("TRIZONE_ARCHIVE=none\n")
    script = 'python=$0; trizone() { "$python" -m trizone "$@"; }\n' + blocks(page(f"{MANIFESTS}/README.md"), "sh")[0]
    subprocess.run(["sh", "-ec", script, sys.executable], cwd=folder, check=True)
    return manifests


def test_the_last_releases_manifests_work_with_todays_image(tmp_path):
    namespace = KubernetesNamespace("trizone", "deployment/trizone-router")
    version_at("edc96e61", tmp_path / "release")
    manifests = configured(tmp_path / "release" / MANIFESTS, tmp_path / "old")
    install_the_last_releases(namespace, manifests, tmp_path / "secret")
    start_client(namespace)
    give_credentials(namespace)
    with under_load(namespace, "http://trizone:8000"):
        run([manifests / "restart-storage-nodes.sh"])
    namespace.delete()


def test_the_manifests_serve_through_restarts_and_scaling(tmp_path):
    namespace = KubernetesNamespace("trizone-db", "trizone-router-0")
    manifests = install(tmp_path)
    namespace.wait_until_healthy()
    start_client(namespace)
    give_credentials(namespace, (tmp_path / "certs/ca.pem").read_text())
    with under_load(namespace, "https://trizone.trizone-db:8000"):
        run([manifests / "restart-pods.sh"])
        namespace.wait_until_healthy()
        bundle = namespace.trizone("support-bundle")
        assert "11 of 11 processes answered" in bundle.stdout
        assert "Missing" not in bundle.stderr
        namespace.trizone("node", "decommission", "trizone-zone-a-1")
        for replicas in (1, 2):
            namespace.kubectl("scale", "statefulset/trizone-zone-a", f"--replicas={replicas}")
            namespace.wait_until_healthy()
            assert len(namespace.storage_nodes()) == 4 + replicas
    namespace.delete()
