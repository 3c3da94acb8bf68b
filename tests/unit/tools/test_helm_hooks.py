"""Which pod the chart's hooks restart next, and which upgrades they refuse."""

import json
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import patch

import pytest

with patch("sys.dont_write_bytecode", True):  # other tests read all of deploy/ as text
    from deploy import helm_hooks
    from deploy.helm_hooks import (
        BROKEN_AFTER_S,
        HookError,
        Pod,
        check,
        check_name,
        check_volumes,
        next_to_restart,
        wanted_pods,
    )

ROLES = {"router": "router", "a": "storagenode", "b": "storagenode", "admin": "autoadmin"}
CURRENT = {"is_outdated": False}
UNREADY = {"is_ready": False}
CRASHING = {"is_ready": False, "has_started": False}
BROKEN = CRASHING | {"unready_s": BROKEN_AFTER_S}


def pods(**changes):
    """Return outdated and ready pods, with changes by name."""
    ready = (Pod(name, role, is_outdated=True, has_started=True, is_ready=True) for name, role in ROLES.items())
    return [replace(pod, **changes.get(pod.name, {})) for pod in ready]


def test_auto_admins_restart_first_and_routers_last():
    restarted = {}
    while pod := next_to_restart(pods(**restarted)):
        restarted[pod.name] = CURRENT
    assert list(restarted) == ["admin", "a", "b", "router"]


@pytest.mark.parametrize("others", [{}, dict.fromkeys(("admin", "b", "router"), CURRENT)])
def test_an_upgrade_neither_continues_nor_ends_while_a_new_pod_is_unready(others):
    with pytest.raises(HookError, match="Waiting for a to"):
        next_to_restart(pods(a=CURRENT | UNREADY, **others))


def test_broken_pods_are_replaced_first_even_if_others_wait_for_them():
    assert next_to_restart(pods(admin=CURRENT | UNREADY, a=UNREADY, b=BROKEN)).name == "b"


def test_a_rollback_replaces_a_crashing_pod_at_once():
    assert next_to_restart(pods(admin=CURRENT, a=CURRENT, b=CRASHING, router=CURRENT)).name == "b"


@pytest.mark.parametrize("new", [UNREADY, CRASHING, BROKEN])
@pytest.mark.parametrize("old", [UNREADY, CRASHING])
def test_a_failed_upgrade_does_not_spread_to_a_pod_that_happens_to_restart(new, old):
    with pytest.raises(HookError, match="Waiting for a, b to"):
        next_to_restart(pods(a=CURRENT | new, b=old))


def test_a_release_without_pods_is_not_called_current():
    with pytest.raises(HookError, match="no StatefulSet"):
        next_to_restart([])


def stateful_set(generation=2):
    selector = {"app.kubernetes.io/instance": "db", "app.kubernetes.io/component": "storagenode"}
    return {
        "metadata": {"name": "a", "generation": generation, "labels": {"app.kubernetes.io/instance": "argo"}},
        "spec": {"replicas": 3, "selector": {"matchLabels": selector}},
        "status": {"observedGeneration": 2, "updateRevision": "new"},
    }


def pod_object(name, ready=None, **metadata):
    """Return a pod that was created at the time 0, and whose readiness has changed at 60 unless it is None."""
    metadata |= {"name": name, "uid": "1", "labels": {"controller-revision-hash": "old"}}
    condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": "1970-01-01T00:01:00Z"}
    status = {} if ready is None else {"conditions": [condition]}
    return {"metadata": metadata | {"creationTimestamp": "1970-01-01T00:00:00Z"}, "status": status}


def test_missing_and_terminating_pods_are_not_ready_and_a_stale_revision_is_not_trusted():
    existing = [pod_object("a-0", ready=True), pod_object("a-1", ready=True, deletionTimestamp="now")]
    states = [(each.is_ready, each.is_outdated) for each in wanted_pods("db", [stateful_set()], existing, 100)]
    assert states == [(True, True), (False, False), (False, False)]
    with pytest.raises(HookError, match="not yet processed"):
        wanted_pods("db", [stateful_set(generation=3)], existing, 100)


def test_a_pod_is_unready_since_its_last_change_or_else_since_its_creation():
    existing = [pod_object("a-0", ready=True), pod_object("a-1", ready=False), pod_object("a-2")]
    assert [each.unready_s for each in wanted_pods("db", [stateful_set()], existing, 100)] == [0, 40, 100]


def test_only_the_selector_says_whose_a_stateful_set_is():
    assert wanted_pods("argo", [stateful_set()], [], 100) == []


def test_only_nodes_that_have_left_the_cluster_may_go(monkeypatch):
    release = SimpleNamespace(name="db", namespace="own", pods=pods)
    monkeypatch.setattr(helm_hooks, "trizone", lambda *_: json.dumps([{"name": "a"}]))
    check(release, kept=["a"])
    with pytest.raises(HookError, match="decommission a --config"):
        check(release, kept=[])


def test_a_cluster_that_does_not_answer_can_be_upgraded_but_not_scaled_down(monkeypatch):
    def unreachable(*_):
        raise HookError("No process answers.")

    release = SimpleNamespace(pods=pods)
    monkeypatch.setattr(helm_hooks, "trizone", unreachable)
    helm_hooks.check_level()
    check(release, kept=["a", "b"])
    with pytest.raises(HookError, match="No process answers"):
        check(release, kept=["a"])


def test_a_reinstallation_may_leave_out_only_nodes_that_have_left_the_cluster(monkeypatch):
    monkeypatch.setattr(helm_hooks, "trizone", lambda *_: json.dumps([{"name": "a"}, {"name": "b"}]))
    check_volumes(["c"])
    with pytest.raises(HookError, match="nodes b belong to the cluster"):
        check_volumes(["b", "c"])


def clusters(**owners):
    """Return a StatefulSet for each cluster's name. One without an owner is from the chart of 0.6.0."""
    return [
        {
            "metadata": {"annotations": {"trizone/owner": owner}} if owner else {},
            "spec": {"selector": {"matchLabels": {"app.kubernetes.io/instance": name}}},
        }
        for name, owner in owners.items()
    ]


@pytest.mark.parametrize(
    ("owner", "running"),
    [("shop", "shop"), ("shop/db", "shop/db"), ("shop/db", None), ("shop/db", "shop"), ("shop", "shop/db")],
)
def test_a_running_cluster_keeps_its_name(owner, running):
    check_name("shop", owner, clusters(shop=running))
    with pytest.raises(HookError, match="Set fullnameOverride to shop"):
        check_name("other", owner, clusters(shop=running))


def test_a_new_cluster_may_join_those_of_other_aliases_and_releases():
    check_name("shop-db", "shop/db", clusters(shop="shop/cache", old=None, blog="blog/db"))
    check_name("shop", "shop", clusters(old=None, blog="blog/db", shops="shops"))
    with pytest.raises(HookError, match="cluster mine by"):
        check_name("shop-db", "shop/db", clusters(shop="shop/cache", mine="shop/db"))


@pytest.mark.parametrize("level", [0, 44, 54])
def test_a_cluster_below_the_floor_is_not_rolled(monkeypatch, level):
    monkeypatch.setattr(helm_hooks, "trizone", lambda *_: json.dumps([{"feature_level": level}]))
    with pytest.raises(HookError, match=f"level {level}, and this version needs 55. Upgrade to 0.7.0 first"):
        helm_hooks.check_level()
    level = 55
    helm_hooks.check_level()
