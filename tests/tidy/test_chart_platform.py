"""The Helm chart fits into a platform's charts and rules, and keeps the clusters of 0.6.0 as they are."""

import json
import re
import shutil
from collections import Counter

import pytest

from tests.support.charts import CHART, objects_in, of_kind, parent_chart, pod_templates, released_chart, run_helm

NEW = {
    "image": {"repository": "trizone", "tag": "1"},
    "zones": ["a", "b", "c"],
    "archive": {"existingSecret": "s3"},
    "secrets": {"drawOffline": True},
}
GITOPS = NEW | {
    "secrets": {"create": False, "clusterId": "c1"},
    "tls": {"source": "cert-manager", "issuerRef": {"name": "own"}},
    "archive": {"existingClaim": "archive"},
    "backups": {"schedule": "@daily"},
    "monitoring": {"enabled": True},
}
QUICK = {"tls": {"source": "existing"}}
"""Drawing the keys of certificates takes most of Helm's time."""
IDS = ("runAsUser", "runAsGroup", "fsGroup")
INSTANCE = "app.kubernetes.io/instance"


def render(chart, values=None, *options):
    """Return the objects of the release "shop", of which no two may share a kind and a name."""
    objects = objects_in(run_helm(chart, values or {}, "template", "shop", *options))
    counts = Counter((each["kind"], each["metadata"]["name"]) for each in objects)
    assert [name for name, count in counts.items() if count > 1] == []
    return objects


def clusters_in(objects):
    return {each["spec"]["selector"]["matchLabels"][INSTANCE] for each in of_kind(objects, "StatefulSet").values()}


def ids_in(objects):
    contexts = (each["spec"]["securityContext"] for each in pod_templates(objects).values())
    return {tuple(context.get(field) for field in IDS) for context in contexts}


def selectors_of(each):
    spec = each.get("spec", {})
    found = (spec[key] for key in ("selector", "podSelector") if key in spec)
    return [selector.get("matchLabels", selector) for selector in found]


def identity(objects):
    """Return what an upgrade must keep: names, selectors, claims, and the pods' volumes and addresses."""
    kept = {}
    for each in objects:
        spec = each.get("spec", {})
        fields = [spec.get(key) for key in ("serviceName", "volumeClaimTemplates", "secretName", "dnsNames")]
        for pod in pod_templates([each]).values():
            settings = [variable for variable in pod["spec"]["containers"][0]["env"] if "TRIZONE" in variable["name"]]
            fields += [pod["metadata"], settings, pod["spec"] | {"containers": None}]
        kept[each["kind"], each["metadata"]["name"]] = selectors_of(each), fields
    return kept


@pytest.fixture(scope="module")
def old_chart(tmp_path_factory):
    return released_chart("94c48c3d", tmp_path_factory.mktemp("released") / "trizone")


@pytest.fixture(scope="module")
def with_old_values(old_chart, tmp_path_factory):
    """Today's chart as `helm upgrade --reuse-values` runs it: the old chart's defaults replace its own."""
    chart = shutil.copytree(CHART, tmp_path_factory.mktemp("reused") / "trizone")
    shutil.copy(old_chart / "values.yaml", chart)
    return chart


def test_a_release_of_0_6_0_keeps_its_objects(old_chart, with_old_values):
    before = identity(render(old_chart, GITOPS))
    assert identity(render(CHART, GITOPS)) == before
    assert identity(render(with_old_values, GITOPS)) == before


@pytest.mark.parametrize(
    ("use", "values", "options"),
    [({}, GITOPS, ()), ({"alias": "ordersDB"}, NEW | QUICK | {"podAnnotations": {"a": "b"}}, ("--is-upgrade",))],
)
def test_a_subchart_of_0_6_0_keeps_its_objects(old_chart, with_old_values, tmp_path, use, values, options):
    def rendered(chart, folder):
        parent = parent_chart(tmp_path / folder, {use.get("alias", "trizone"): values}, [use], chart=chart)
        return identity(render(parent, {}, *options))

    assert rendered(old_chart, "old") == rendered(CHART, "new") == rendered(with_old_values, "reused")


@pytest.mark.parametrize("switch", [{"enabled": True}, {}])
def test_a_new_subchart_leaves_the_releases_name_to_its_parent(tmp_path, switch):
    values = {"trizone": NEW | QUICK | switch, "global": {"team": "shop"}}
    objects = render(parent_chart(tmp_path, values, [{"condition": "trizone.enabled"}], has_service=True))
    assert of_kind(objects, "Service")["shop"]["spec"]["selector"] == {"app": "shop"}
    assert clusters_in(objects) == {"shop-trizone"}


@pytest.mark.parametrize("off", [{"trizone": {"enabled": False}}, {"tags": {"storage": False}}])
def test_a_condition_or_a_tag_leaves_the_subchart_out(tmp_path, off):
    assert render(parent_chart(tmp_path, off, [{"condition": "trizone.enabled", "tags": ["storage"]}])) == []


def test_each_alias_names_and_selects_only_its_own(tmp_path):
    names = {"ordersDB": "shop-ordersdb", "user_db": "shop-user-db", "third": "shop-cache", "fourth": "sessions"}
    own = GITOPS | {"enabled": True, "serviceAccount": {"create": True}}
    values = {
        "ordersDB": own | {"secrets": NEW["secrets"], "tls": {"source": "chart"}},
        "user_db": own,
        "third": own | {"nameOverride": "cache"},
        "fourth": own | {"nameOverride": "cache", "fullnameOverride": "sessions"},
    }
    objects = render(parent_chart(tmp_path, values, [{"alias": alias} for alias in names]))
    assert clusters_in(objects) == set(names.values())
    for each in objects:
        cluster = each["metadata"]["labels"][INSTANCE]
        assert each["metadata"]["name"].startswith(cluster)
        assert all(selector[INSTANCE] == cluster for selector in selectors_of(each))
        text = json.dumps(each | {"data": None, "stringData": None}).replace(cluster, "")
        assert not re.search("shop(?!/)", text), "only the owner, shop/ALIAS, has the release's name alone"


@pytest.mark.parametrize(
    ("first", "second", "shared"),
    [
        (GITOPS, GITOPS, "Service shop."),
        ({"nameOverride": "db"}, {"nameOverride": "db-router"}, "Service shop-db-router."),
        (*[{"serviceAccount": {"create": True, "name": "writer"}}] * 2, "ServiceAccount writer."),
    ],
)
def test_aliases_that_would_share_an_object_are_refused(tmp_path, first, second, shared):
    values = {"one": NEW | QUICK | first, "two": NEW | QUICK | second}
    done = run_helm(parent_chart(tmp_path, values, [{"alias": alias} for alias in values]), {}, "template", "shop")
    assert done.returncode
    assert f"would have the {shared}" in done.stderr


def test_a_platforms_rules_reach_every_pod():
    rules = {
        "settings": {"s3_ambient_credentials": True},
        "serviceAccount": {"name": "archive-writer"},
        "podLabels": {"team": "storage"},
        "priorityClassName": "databases",
        "podSecurityContext": dict.fromkeys(IDS),
    }
    objects = render(CHART, GITOPS | rules)
    hooks = {"shop-restart", "shop-check-scale-down"}
    assert set(of_kind(objects, "ServiceAccount")) == hooks
    assert ids_in(objects) == {(None, None, None)}
    for name, pod in pod_templates(objects).items():
        assert pod["spec"]["serviceAccountName"] == (name if name in hooks else "archive-writer")
        assert pod["spec"]["automountServiceAccountToken"] == (name in hooks)
        assert (pod["metadata"]["labels"]["team"], pod["spec"]["priorityClassName"]) == ("storage", "databases")
        assert pod["spec"]["securityContext"]["runAsNonRoot"]


def test_a_created_service_account_has_its_annotations():
    objects = render(CHART, GITOPS | {"serviceAccount": {"create": True, "annotations": {"role": "arn:writer"}}})
    assert of_kind(objects, "ServiceAccount")["shop"]["metadata"]["annotations"] == {"role": "arn:writer"}
    assert pod_templates(objects)["shop-backup"]["spec"]["serviceAccountName"] == "shop"


@pytest.mark.parametrize(
    ("context", "ids"),
    [
        ({"runAsUser": 1_000_680_000, "runAsGroup": "none"}, (1_000_680_000, None, 10001)),
        (dict.fromkeys(IDS, "none"), (None, None, None)),
    ],
)
def test_ids_change_one_by_one_also_in_a_parent_and_with_old_values(with_old_values, tmp_path, context, ids):
    values = GITOPS | {"podSecurityContext": context}
    assert ids_in(render(parent_chart(tmp_path, {"trizone": values}))) == {ids}
    assert ids_in(render(with_old_values, values)) == {ids}


def test_a_pod_of_root_does_not_demand_another_user():
    pods = pod_templates(render(CHART, GITOPS | {"podSecurityContext": {"runAsUser": 0}})).values()
    assert {pod["spec"]["securityContext"]["runAsNonRoot"] for pod in pods} == {False}


def test_labels_and_annotations_reach_everything_and_change_nothing_of_the_charts():
    values = GITOPS | {"secrets": NEW["secrets"], "podAnnotations": {"sidecar": "yes"}}
    taken = dict.fromkeys((INSTANCE, "app.kubernetes.io/name", "app.kubernetes.io/component", "trizone/zone"), "x")
    of_helm = dict.fromkeys(("helm.sh/hook", "helm.sh/hook-delete-policy", "trizone/owner"), "hook-succeeded")
    label, note = {"cost-center": "007"}, {"note": 'a: "b"\n---\n{{ c }}'}
    further = {"commonLabels": taken | label, "podLabels": taken, "commonAnnotations": of_helm | note}

    def marks(objects):
        parts = [*objects, *pod_templates(objects).values()]
        parts += [each["spec"]["jobTemplate"] for each in of_kind(objects, "CronJob").values()]
        found = [each["metadata"] for each in parts]
        found += [each["spec"]["secretTemplate"] for each in of_kind(objects, "Certificate").values()]
        return [(each["labels"], each.get("annotations", {})) for each in found]

    def fixed(objects):
        return [(selectors_of(each), each.get("spec", {}).get("volumeClaimTemplates")) for each in objects]

    plain, marked = render(CHART, values), render(CHART, values | further)
    assert marks(marked) == [(labels | label, annotations | note) for labels, annotations in marks(plain)]
    assert fixed(marked) == fixed(plain)
    with_sidecar = {name for name, pod in pod_templates(plain).items() if "annotations" in pod["metadata"]}
    assert with_sidecar == set(of_kind(plain, "StatefulSet"))
