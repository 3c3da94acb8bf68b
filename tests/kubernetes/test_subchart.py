"""The chart inside a platform's own. Each test has a namespace of its own, and deletes it."""

import json
import os
from pathlib import Path

import yaml

from tests.kubernetes.client import give_credentials, start_client, under_load
from tests.kubernetes.namespace import MARKS, TIMEOUT_S, KubernetesNamespace, contained_only, uids
from tests.support.charts import parent_chart, released_chart

pytestmark = [*MARKS, contained_only]

WAIT = ("--wait", f"--timeout={TIMEOUT_S}s")
ARCHIVE = {"existingClaim": "archive"}
USER = 1_000_680_000
OF_OPENSHIFT = {"runAsUser": USER, "runAsGroup": "none", "fsGroup": USER}
"""What OpenShift assigns: an id from the project's range, which the image does not know, and no primary group."""


def values(**further):
    return yaml.safe_load(Path(os.environ["TEST_VALUES"]).read_text()) | further


def connect(namespace, cluster):
    """Start the client once the cluster is healthy, and return its endpoint."""
    namespace.wait_until_healthy()
    start_client(namespace)
    give_credentials(namespace, namespace.secrets()[f"{cluster}-tls-https"]["ca.crt"])
    return f"https://{cluster}:8000"


def users_in(namespace):
    return {namespace.kubectl("exec", pod, "--", "id", "-u").stdout.strip() for pod in namespace.pods()}


def test_an_alias_runs_restarts_and_backs_up_under_another_user_id(tmp_path):
    namespace = KubernetesNamespace("trizone-alias", "shop-ordersdb-router-0")
    namespace.create()
    namespace.add_archive()
    priority = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "db"}, "value": 9}
    namespace.kubectl("apply", "--filename=-", stdin=json.dumps(priority))
    own = values(
        enabled=True,
        podSecurityContext=OF_OPENSHIFT,
        serviceAccount={"create": True},
        priorityClassName="db",
        commonLabels={"team": "storage"},
        archive=ARCHIVE,
        backups={"schedule": "@yearly"},
    )
    use = {"alias": "ordersDB", "condition": "ordersDB.enabled"}
    shop = parent_chart(tmp_path / "shop", {"ordersDB": own}, [use], has_service=True)

    namespace.helm("install", "shop", shop, *WAIT)
    endpoint = connect(namespace, "shop-ordersdb")
    before = namespace.pods()
    with under_load(namespace, endpoint):
        namespace.helm("upgrade", "shop", shop, "--set=ordersDB.podLabels.tier=gold", *WAIT)
        namespace.kubectl("create", "job", "first", "--from=cronjob/shop-ordersdb-backup")
        namespace.kubectl("wait", "--for=condition=Complete", "job/first", f"--timeout={TIMEOUT_S}s")

    assert not uids(before) & uids(namespace.pods())
    assert users_in(namespace) == {str(USER)}
    assert namespace.in_router("getent", "passwd", str(USER), check=False).returncode == 2
    placed = {(pod["spec"]["serviceAccountName"], pod["spec"]["priority"]) for pod in namespace.pods().values()}
    assert placed == {("shop-ordersdb", 9)}
    assert namespace.objects("services")["shop"]["spec"]["selector"] == {"app": "shop"}
    assert "scheduled-" in namespace.trizone("cluster", "backup", "--list").stdout
    assert "AWS_SECRET_ACCESS_KEY" in namespace.trizone("user", "create", "app").stdout
    assert "Missing" not in namespace.trizone("support-bundle").stderr
    namespace.delete()


def test_a_subchart_of_0_6_0_keeps_its_name_and_can_change_its_user_id(tmp_path):
    namespace = KubernetesNamespace("trizone-subchart", "shop-router-0")
    namespace.create()
    namespace.add_archive()
    chart = released_chart("94c48c3d", tmp_path / "chart")
    old = parent_chart(tmp_path / "old", {"db": values(archive=ARCHIVE)}, [{"alias": "db"}], chart=chart)
    namespace.helm("install", "shop", old, *WAIT)
    endpoint = connect(namespace, "shop")
    volumes, secrets = uids(namespace.objects("pvc")), namespace.secrets()
    own = values(enabled=True, podSecurityContext=OF_OPENSHIFT, archive=ARCHIVE)
    uses = [{"alias": name, "condition": f"{name}.enabled"} for name in ("db", "cache")]
    new = parent_chart(tmp_path / "new", {"db": own, "cache": values(enabled=False)}, uses)

    with under_load(namespace, endpoint):
        ambiguous = namespace.helm("upgrade", "shop", new, "--set=cache.enabled=true", check=False)
        assert "would have the Service shop." in ambiguous.stderr
        namespace.helm("upgrade", "shop", new, *WAIT)
        assert namespace.secrets() == secrets
        renamed = namespace.helm("upgrade", "shop", new, "--set=db.fullnameOverride=other", *WAIT, check=False)
        assert "Set fullnameOverride to shop." in renamed.stdout + renamed.stderr

    assert uids(namespace.objects("pvc")) == volumes
    assert users_in(namespace) == {str(USER)}
    both = namespace.helm("upgrade", "shop", new, "--set=cache.enabled=true", "--dry-run=server", "--output=json")
    objects = filter(None, yaml.safe_load_all(json.loads(both.stdout)["manifest"]))
    assert {each["metadata"]["name"] for each in objects if each["kind"] == "NetworkPolicy"} == {"shop", "shop-cache"}
    namespace.delete()
