"""The life of one Helm release under load. The first test installs it, and the last one deletes its namespace.

Each test between them starts and ends with one healthy storage node in each zone, so it can be repeated alone.
"""

import json
import os
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.kubernetes import client
from tests.kubernetes.client import give_credentials, start_client, under_load, writer_command
from tests.kubernetes.namespace import (
    MARKS,
    TIMEOUT_S,
    KubernetesNamespace,
    contained_only,
    is_ready,
    run,
    uids,
    wait_for,
)
from tests.support.charts import CHART, released_chart

pytestmark = MARKS

NAME = "trizone-test"
"""Of the namespace and of the release."""
ENDPOINT = f"https://{NAME}:8000"
OF_RELEASE = f"app.kubernetes.io/instance={NAME}"
STORAGE_NODES = f"{OF_RELEASE},app.kubernetes.io/component=storagenode"


@pytest.fixture
def namespace():
    namespace = KubernetesNamespace(NAME, f"{NAME}-router-0")
    assert namespace.is_created(), "run test_installing first"
    return namespace


def helm(*words, **options):
    return KubernetesNamespace(NAME, f"{NAME}-router-0").helm(*words, **options)


def install(*words, chart=CHART, **options):
    values = ("--values", os.environ["TEST_VALUES"], "--set=archive.existingClaim=archive")
    return helm("install", NAME, chart, *values, "--wait", f"--timeout={TIMEOUT_S}s", *words, **options)


def upgrade(*words, **options):
    return helm("upgrade", NAME, CHART, "--reset-then-reuse-values", f"--timeout={TIMEOUT_S}s", *words, **options)


def uninstall(namespace):
    helm("uninstall", NAME)
    wait_for(lambda: not namespace.pods(), "all pods have ended")


def revision():
    return json.loads(helm("history", NAME, "--max=1", "--output=json").stdout)[-1]["revision"]


def https_secret(namespace):
    return namespace.secrets()[f"{NAME}-tls-https"]


def test_installing_the_last_releases_chart(tmp_path):
    namespace = KubernetesNamespace(NAME, f"{NAME}-router-0")
    namespace.create()
    namespace.add_archive()
    install(chart=released_chart("edc96e61", tmp_path / "chart"))
    namespace.wait_until_healthy()
    start_client(namespace)
    give_credentials(namespace, https_secret(namespace)["ca.crt"])
    with under_load(namespace, ENDPOINT):
        request = ("--cacert", "/tmp/ca.pem", "-H", "X-Amz-Target: DynamoDB_20120810.ListTables", "-d", "{}", ENDPOINT)
        assert "MissingAuthenticationToken" in namespace.kubectl("exec", client.POD, "--", "curl", *request).stdout
        namespace.in_router("python3", "-c", "import trizone.dynamo._item_scan")


def test_todays_chart_takes_over_with_the_old_values_and_keeps_all_objects(namespace):
    def kept():
        kinds = ("statefulsets", "services", "pvc", "poddisruptionbudgets", "networkpolicies")
        return {kind: uids(namespace.objects(kind)) for kind in kinds}, uids(namespace.pods()), namespace.secrets()

    before = kept()
    with under_load(namespace, ENDPOINT):
        helm("upgrade", NAME, CHART, "--reuse-values", f"--timeout={TIMEOUT_S}s")
    assert kept() == before


def test_a_support_bundle_has_every_process(namespace):
    count = len(namespace.pods())
    done = namespace.trizone("support-bundle")
    assert f"{count} of {count} processes answered" in done.stdout
    assert "Missing" not in done.stderr


def test_an_upgrade_replaces_one_pod_at_a_time_and_keeps_the_secrets(namespace):
    before, secrets = namespace.pods(), namespace.secrets()
    with under_load(namespace, ENDPOINT), ThreadPoolExecutor() as pool:
        upgrading = pool.submit(upgrade, f"--set=settings.watchdog_seconds={60 + revision()}")
        # All auto-admins are unready during an election, so a new one counts from the moment it was first ready.
        settled = {}
        while wait([upgrading], timeout=1).not_done:
            pods = namespace.pods()
            settled |= {name: pod for name, pod in pods.items() if "-autoadmin-" in name and is_ready(pod)}
            serving = [pod for pod in pods.values() if is_ready(pod) or is_untouched(pod, before | settled)]
            assert len(serving) >= len(before) - 1
        upgrading.result()
    assert not uids(before) & uids(namespace.pods())
    assert namespace.secrets() == secrets


def is_untouched(pod, before):
    return pod["metadata"]["uid"] in uids(before) and "deletionTimestamp" not in pod["metadata"]


def test_a_bad_setting_stops_only_one_pod_and_is_rolled_back(namespace):
    before, good = namespace.pods(), revision()
    with under_load(namespace, ENDPOINT):
        failed = upgrade("--set=storageNodes.settings.lease=never", "--timeout=60s", check=False)
        assert failed.returncode
        (broken,) = (name for name, pod in namespace.pods().items() if not is_untouched(pod, before))
        assert "TRIZONE_LEASE has a wrong value" in namespace.kubectl("logs", broken).stdout
        helm("rollback", NAME, str(good), f"--timeout={TIMEOUT_S}s")
    assert len(uids(before) - uids(namespace.pods())) == 1


def test_certificates_are_renewed_without_a_restart_and_survive_a_rollback(namespace):
    pods, old = namespace.pods(), namespace.secrets()

    def reloads():
        return [namespace.kubectl("logs", pod).stdout.count("the certificate was reloaded") for pod in pods]

    def served_certificate():
        program = "import ssl; print(ssl.get_server_certificate(('127.0.0.1', 8000)), end='')"
        return namespace.in_router("python3", "-c", program).stdout

    with under_load(namespace, ENDPOINT):
        expected = [count + 1 for count in reloads()]
        upgrade(f"--set=tls.generation={revision() + 1}")
        new = namespace.secrets()
        assert {name for name in old if old[name] == new[name]} == {f"{NAME}-cluster", f"{NAME}-authority"}
        wait_for(lambda: served_certificate() == new[f"{NAME}-tls-https"]["tls.crt"], "HTTPS has the new certificate")
        wait_for(lambda: reloads() == expected, "all processes have reloaded their certificates")
        helm("rollback", NAME)
    assert namespace.secrets() == new
    assert uids(namespace.pods()) == uids(pods)


def test_an_upgrade_renews_the_certificates_that_are_due(namespace):
    upgrade()
    old = namespace.secrets()
    namespace.kubectl("annotate", "--overwrite", "secret", f"{NAME}-tls-operator", "trizone/renew-after=1")
    upgrade()
    assert [name for name, files in namespace.secrets().items() if files != old[name]] == [f"{NAME}-tls-operator"]


def test_a_drain_finishes_and_a_second_zones_drain_waits(namespace):
    first, second, _ = (pod["spec"]["nodeName"] for pod in namespace.pods("storagenode").values())
    drain = ("drain", "--delete-emptydir-data")
    with under_load(namespace, ENDPOINT):
        try:
            namespace.kubectl(*drain, first, f"--pod-selector={OF_RELEASE}", f"--timeout={TIMEOUT_S}s")
            waiting = namespace.kubectl(*drain, second, f"--pod-selector={STORAGE_NODES}", "--timeout=10s", check=False)
            assert "disruption budget" in waiting.stderr
        finally:
            namespace.kubectl("uncordon", first, second)


@contained_only
def test_all_pods_return_on_shuffled_addresses(namespace):
    state = Path(os.environ["KUBERNETES_HOME"], "state")

    def owners():
        return {pod["status"]["podIP"]: name for name, pod in namespace.pods("autoadmin,storagenode").items()}

    def shuffle():
        """Delete all pods, and return whether at least two have got the address of another that serves gRPC."""
        before = owners()
        (state / "addresses/pods/last_reserved_ip.0").unlink()  # so the lowest free addresses are next
        namespace.kubectl("delete", "pods", *namespace.pods())
        namespace.wait_until_healthy()
        return sum(before.get(address, name) != name for address, name in owners().items()) >= 2

    with long_dns_cache(state / "Corefile"), under_load(namespace, ENDPOINT, has_outage=True):
        wait_for(shuffle, "pods have each other's addresses")


@contextmanager
def long_dns_cache(corefile):
    """Let CoreDNS give stale answers for 30 s, as it does in many clusters."""
    original = corefile.read_text()
    assert "cache 5" in original
    corefile.write_text(original.replace("cache 5", "cache 30"))
    try:
        yield
    finally:
        corefile.write_text(original)


def test_a_lost_volume_is_rebuilt(namespace):
    with under_load(namespace, ENDPOINT):
        for role in ("storagenode", "autoadmin"):
            pod = min(namespace.pods(role))
            before = uids(namespace.objects("pvc"))
            namespace.kubectl("delete", f"pvc/data-{pod}", f"pod/{pod}")
            namespace.wait_until_healthy()
            assert len(uids(namespace.objects("pvc")) - before) == 1


def scale_up(namespace):
    """Add a storage node to each zone, wait until all have replicas, and return their names."""
    before = set(namespace.pods("storagenode"))
    upgrade("--set=storageNodes.perZone=2")
    wait_for(lambda: sum(each["replicas"] > 0 for each in namespace.storage_nodes().values()) == 6, "all have replicas")
    namespace.wait_until_healthy()
    return sorted(set(namespace.pods("storagenode")) - before)


def scale_down(namespace, added):
    volumes = uids(namespace.objects("pvc"))
    namespace.trizone("node", "decommission", *added)
    upgrade("--set=storageNodes.perZone=1")
    namespace.wait_until_healthy()
    assert len(namespace.storage_nodes()) == 3
    assert uids(namespace.objects("pvc")) == volumes


def test_scaling_down_is_refused_until_the_nodes_are_decommissioned(namespace):
    small = revision()
    with under_load(namespace, ENDPOINT):
        added = scale_up(namespace)
        pods, large = namespace.pods(), revision()
        refusals = upgrade("--set=storageNodes.perZone=1", check=False), helm("rollback", NAME, str(small), check=False)
        for refused in refusals:
            assert refused.returncode
            assert f"trizone node decommission {' '.join(added)}" in refused.stdout + refused.stderr
        helm("rollback", NAME, str(large))  # Helm leaves a refused rollback pending, which blocks upgrades
        assert all(is_untouched(namespace.pods()[name], pods) for name in pods)
        scale_down(namespace, added)


def test_removed_nodes_join_again_and_scaling_without_helm_is_reported(namespace):
    with under_load(namespace, ENDPOINT):
        added = scale_up(namespace)

    def is_reported():
        checked = namespace.trizone("status", "--check", check=False)
        return checked.returncode in (1, 3) and all(name in checked.stdout + checked.stderr for name in added)

    with under_load(namespace, ENDPOINT, has_outage=True):
        namespace.kubectl("scale", "statefulsets", f"--selector={STORAGE_NODES}", "--replicas=1")
        wait_for(is_reported, "the check names the missing nodes")
        upgrade("--force-conflicts")
    with under_load(namespace, ENDPOINT):
        scale_down(namespace, added)


def test_a_reinstallation_without_some_members_fails_and_names_them(namespace):
    with under_load(namespace, ENDPOINT, has_outage=True):
        added = scale_up(namespace)
        uninstall(namespace)
        refused = install(check=False)
        assert refused.returncode
        assert f"The storage nodes {', '.join(added)} belong to the cluster" in refused.stdout + refused.stderr
        uninstall(namespace)
        install("--set=storageNodes.perZone=2")
    with under_load(namespace, ENDPOINT):
        scale_down(namespace, added)


def test_a_reinstalled_release_has_its_data_and_secrets(namespace):
    identity = namespace.secrets()[f"{NAME}-cluster"]
    with under_load(namespace, ENDPOINT, has_outage=True):
        uninstall(namespace)
        for name, refusal in (("cluster", "whose Secret"), ("authority", "would refuse another authority")):
            copy = namespace.kubectl("get", "secret", f"{NAME}-{name}", "--output=yaml").stdout
            namespace.kubectl("delete", "secret", f"{NAME}-{name}")
            assert refusal in install(check=False).stderr
            namespace.kubectl("create", "--filename=-", stdin=copy)
        install()
    assert namespace.secrets()[f"{NAME}-cluster"] == identity
    assert "cannot change to other-1" in upgrade("--set=region=other-1", check=False).stderr


def test_a_scheduled_backup_restores_after_all_volumes_are_lost(namespace):
    def finished_jobs():
        jobs = namespace.objects("jobs")
        return {name for name, job in jobs.items() if "-backup-" in name and job["status"].get("succeeded")}

    with under_load(namespace, ENDPOINT):
        upgrade("--set=backups.schedule=* * * * *", "--set=backups.keep=1")
        wait_for(finished_jobs, "a backup has finished under load")
    earlier = set(namespace.objects("jobs"))
    wait_for(lambda: finished_jobs() - earlier, "a backup has all writes")
    namespace.kubectl("patch", "cronjob", f"{NAME}-backup", '--patch={"spec": {"suspend": true}}')
    wait_for(lambda: not namespace.objects("cronjobs")[f"{NAME}-backup"]["status"].get("active"), "no backup runs")
    listed = namespace.trizone("cluster", "backup", "--list").stdout
    (backup,) = (word for word in listed.split() if word.startswith("scheduled-"))

    uninstall(namespace)
    namespace.kubectl("delete", "pvc", f"--selector={OF_RELEASE}")
    install()
    namespace.wait_until_healthy()
    namespace.trizone("cluster", "restore", backup, "--key-file=/cluster/access-keys.key")
    result = json.loads(run(writer_command(namespace, ENDPOINT)).stdout.splitlines()[-1])
    print(f"  {result['total']} items restored")
    assert result["lost"] == []


def test_uninstalling_keeps_the_volumes(namespace):
    volumes = uids(namespace.objects("pvc"))
    uninstall(namespace)
    assert uids(namespace.objects("pvc")) == volumes
    namespace.delete()
