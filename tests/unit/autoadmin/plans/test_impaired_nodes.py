"""Auto-admin spares slow nodes, and treats those whose disks hang like silent ones."""

import pytest

from tests.support.samples.autoadmin import nodes
from tests.support.samples.autoadmin_scene import LOST, RULES, Scene
from trizone.autoadmin.catalog.actions import AddReplica, ChangeLeaving, PreferLeader
from trizone.autoadmin.catalog.changes import with_node
from trizone.autoadmin.plans.situation import Rules, Situation
from trizone.autoadmin.plans.summary import summary
from trizone.cluster.catalog.topology import MembershipChange, NodePlace


def running(per_zone, partitions=1, leaders="spread"):
    scene = Scene(nodes(per_zone), partitions, leaders)
    for now in range(int(LOST) - 30, int(LOST) + 1):
        scene.report(list(scene.catalog.topology.nodes), now)
    return scene


def impair(scene, node, hung_s=0):
    impairment = scene.view.nodes[node].report.impairment
    impairment.reason, impairment.hung_s = "hung-disk" if hung_s else "slow-disk", hung_s


def drained(per_zone):
    """Return a scene in which a replica must leave its node, and the step that a healthy cluster takes."""
    scene = running(per_zone)
    scene.drain(scene.partition().replicas[0].node)
    (step,) = scene.members_steps(LOST)
    return scene, step


def test_a_slow_node_gets_a_replica_only_if_its_zone_has_no_other():
    scene, step = drained(3)
    impair(scene, step.node)
    (other,) = scene.members_steps(LOST)
    places = scene.catalog.topology.nodes
    assert (other.node != step.node, places[other.node].zone) == (True, places[step.node].zone)
    impair(scene, other.node)
    assert scene.members_steps(LOST) == [step]


def test_no_replica_moves_to_a_slow_node_for_balance():
    scene = running(1, partitions=2)
    new = NodePlace(id=99, name="new", region="us-east-1", zone=scene.partition().replicas[0].zone, address="new:1")
    scene.catalog = scene.catalog.after(with_node(scene.catalog, new))
    scene.report(list(scene.catalog.topology.nodes), LOST)
    assert [step.node for step in scene.members_steps(LOST)] == [99]
    impair(scene, 99)
    assert scene.members_steps(LOST) == []


@pytest.mark.parametrize("leaders", ["spread", "gathered"])
def test_preferences_follow_the_leaders_that_left_an_impaired_node(leaders):
    scene, rules = running(1, 3, leaders), Rules(leaders=leaders)
    sick = scene.partition().replica(scene.partition().preferred_leader).node
    impair(scene, sick)
    assert scene.steps(LOST, rules) == []
    scene.lead_elsewhere(sick)
    scene.report(list(scene.catalog.topology.nodes), LOST)
    impair(scene, sick)
    steps = scene.steps(LOST, rules)
    assert 1 in {step.partition for step in steps if isinstance(step, PreferLeader)}
    assert sick not in {scene.partition(step.partition).replica(step.replica).node for step in steps}


def test_a_move_is_cancelled_when_its_target_hangs():
    scene, step = drained(3)
    scene.perform(step)
    impair(scene, step.node)
    assert scene.members_steps(LOST) == []
    impair(scene, step.node, hung_s=10)
    assert scene.members_steps(LOST) == [ChangeLeaving(1, (scene.partition().replica_on(step.node).replica,))]


def test_a_move_waits_for_a_hung_target_that_has_no_alternative():
    scene, step = drained(2)
    scene.perform(step)
    impair(scene, step.node, hung_s=10)
    assert scene.members_steps(LOST) == []


def test_a_hung_node_degrades_its_partitions_and_is_replaced_after_replace_after():
    scene = running(2)
    hung = scene.partition().replicas[1]
    impair(scene, hung.node, hung_s=int(RULES.replace_after) - 1)
    counts = summary(Situation.of(scene.catalog.topology, scene.view, LOST, RULES))
    assert (counts.degraded, counts.nodes_silent, scene.members_steps(LOST)) == (1, 0, [])
    impair(scene, hung.node, hung_s=int(RULES.replace_after))
    (step,) = scene.members_steps(LOST)
    assert step == AddReplica(1, step.node, (hung.replica,), MembershipChange.REPLACE)
