"""A log replica stands in for a silent node within seconds, and nothing is copied until that node is lost."""

from dataclasses import replace

import pytest

from tests.support.samples.autoadmin import nodes
from tests.support.samples.autoadmin_scene import LAST_REPORT, RULES, Scene
from trizone.autoadmin.catalog.actions import AddReplica, ChangeLeaving, ReleaseReplicas
from trizone.autoadmin.plans.members import STAND_INS_AT_ONCE, Budget
from trizone.autoadmin.plans.situation import Situation
from trizone.autoadmin.plans.summary import summary
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.topology import MembershipChange, PartitionState
from trizone.cluster.key_range import Split

SOON = RULES.log_replica_after


def running(per_zone=3, partitions=1):
    """A cluster whose nodes have all reported for a while."""
    scene = Scene(nodes(per_zone), partitions)
    scene.report(list(scene.catalog.topology.nodes), LAST_REPORT - 30)
    scene.silence([], LAST_REPORT - 30, 30)
    return scene


def take_effect(scene, now):
    scene.vote(1, scene.members[1][0] + 3, [place.replica for place in scene.partition().wanted_voters])
    scene.report(list(scene.view.nodes), now)


def standing_in(per_zone=3):
    """Returns the scene, the silent replica, the log replica that votes for it, and the time."""
    scene = running(per_zone)
    silent = scene.partition().replicas[0]
    now = scene.silence([silent.node], LAST_REPORT, SOON)
    scene.perform(*scene.members_steps(now))
    take_effect(scene, now)
    return scene, silent, scene.partition().replicas[-1], now


@pytest.mark.parametrize("index", [0, 1], ids=["its leader", "a follower"])
def test_a_log_replica_joins_in_the_zone_of_a_silent_node(index):
    scene = running()
    silent = scene.partition().replicas[index]
    now = scene.silence([silent.node], LAST_REPORT, SOON)
    assert scene.members_steps(now - 0.01) == []
    (step,) = scene.members_steps(now)
    assert (step.log_only, step.leaving) == (True, (silent.replica,))
    assert scene.catalog.topology.nodes[step.node].zone == silent.zone
    scene.report(list(scene.view.nodes), now, heard_nodes=[silent.node])
    assert scene.members_steps(now) == [], "another node still hears it"


@pytest.mark.parametrize("case", ["one spare", "zone down", "spares just started", "spare full", "splitting", "sealed"])
def test_no_log_replica_joins_unless_the_zone_the_cluster_and_the_partition_are_ready(case):
    scene = running(2 if case == "one spare" else 3)
    now = scene.silence([1, 2, 3] if case in ("zone down", "spares just started") else [1], LAST_REPORT, SOON)
    if case == "spares just started":
        scene.report([2, 3], now)
    elif case == "spare full":
        scene.view.nodes[2].report.short_of_space = True
    elif case == "splitting":
        scene.put(replace(scene.partition(), split=Split(b"", 50, 51)))
    elif case == "sealed":
        scene.put(replace(scene.partition(), state=PartitionState.SEALED))
    assert scene.members_steps(now) == []


def test_the_full_replica_waits_for_replace_after():
    scene, silent, log, now = standing_in()
    counts = summary(Situation.of(scene.catalog.topology, scene.view, now, RULES))
    assert (counts.degraded, counts.with_log_replica) == (1, 1)
    now = scene.silence([], now, RULES.replace_after - SOON)
    assert scene.members_steps(now - 0.01) == []
    (step,) = scene.members_steps(now)
    assert (step.log_only, step.leaving) == (False, (silent.replica, log.replica))


def test_a_new_leader_of_auto_admin_does_not_start_the_full_rebuild_early():
    scene, _, _, now = standing_in()
    live, scene.view = list(scene.view.nodes), View()
    scene.report(live, now)
    assert scene.members_steps(now) == []


@pytest.mark.parametrize("case", ["drained", "back without space"])
def test_the_full_replica_does_not_wait_for_a_node_that_cannot_take_its_place(case):
    scene, silent, _, now = standing_in()
    if case == "drained":
        scene.drain(silent.node)
    else:
        scene.report([silent.node], now)
        scene.view.nodes[silent.node].report.short_of_space = True
    (step,) = scene.members_steps(now)
    assert isinstance(step, AddReplica)
    assert not step.log_only


def test_only_the_log_replica_is_dropped_when_the_silent_node_returns():
    scene, silent, log, now = standing_in()
    scene.report([silent.node], now)
    scene.perform(*scene.members_steps(now))
    take_effect(scene, now)
    assert scene.members_steps(now) == [ReleaseReplicas(1, (log.replica,), 7)]


def test_the_log_replica_stays_if_the_node_falls_silent_again_before_it_votes():
    scene, silent, _, now = standing_in()
    scene.report([silent.node], now)
    scene.perform(*scene.members_steps(now))
    now = scene.silence([silent.node], now, SOON)
    assert scene.members_steps(now) == [ChangeLeaving(1, (silent.replica,))]


def test_a_second_silent_voter_gets_no_second_log_replica():
    scene, _, _, now = standing_in()
    assert scene.members_steps(scene.silence([scene.partition().replicas[2].node], now, SOON)) == []


def test_a_silent_log_replica_is_replaced_by_another():
    scene, silent, log, now = standing_in(per_zone=4)
    (step,) = scene.members_steps(scene.silence([log.node], now, SOON))
    assert (step.log_only, step.leaving) == (True, (silent.replica, log.replica))


def test_a_balancing_move_is_cancelled_when_a_voter_falls_silent():
    scene = running()
    moving, _, silent = scene.partition().replicas
    scene.perform(AddReplica(1, moving.node + 1, (moving.replica,), MembershipChange.BALANCE))
    now = scene.silence([silent.node], LAST_REPORT, SOON)
    assert scene.members_steps(now) == [ChangeLeaving(1, (scene.partition().replicas[-1].replica,))]


def test_many_log_replicas_join_at_once_on_both_spare_nodes():
    scene = Scene(nodes(3), 3 * STAND_INS_AT_ONCE + 30)
    scene.report(list(scene.catalog.topology.nodes), LAST_REPORT - 5)
    scene.report(list(scene.catalog.topology.nodes), LAST_REPORT)
    steps = scene.members_steps(scene.silence([1], LAST_REPORT, SOON))
    assert sorted(step.node for step in steps) == sorted([2, 3] * (STAND_INS_AT_ONCE // 2))


def test_a_node_that_returns_but_cannot_reach_auto_admin_votes_again():
    scene, silent, log, now = standing_in()
    scene.report(list(scene.view.nodes), now, heard_nodes=[silent.node])
    assert scene.members_steps(now) == [ChangeLeaving(1, (log.replica,))]
    scene.perform(*scene.members_steps(now))
    assert scene.members_steps(now) == []


def test_partitions_with_a_log_replica_and_no_leader_do_not_hold_up_rebuilds():
    scene, _, _, now = standing_in()
    scene.leads.clear()
    scene.report(list(scene.view.nodes), now)
    budget = Budget.of(Situation.of(scene.catalog.topology, scene.view, now, RULES))
    assert (budget.rebuilds, budget.stand_ins) == (RULES.rebuilds_at_once, STAND_INS_AT_ONCE)
