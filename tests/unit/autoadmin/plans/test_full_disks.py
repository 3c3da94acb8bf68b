"""Auto-admin plans no replicas and no leaders for nodes that are short of disk space."""

import pytest

from tests.support.samples.autoadmin import nodes
from tests.support.samples.autoadmin_scene import LOST, Scene
from trizone.autoadmin.catalog.actions import AddReplica, ChangeLeaving
from trizone.autoadmin.catalog.changes import with_node
from trizone.autoadmin.plans.situation import Rules
from trizone.cluster.catalog.topology import NodePlace


def fill(scene, *full):
    for node in full:
        scene.view.nodes[node].report.short_of_space = True


def report(scene):
    scene.report(list(scene.catalog.topology.nodes), LOST)


def moving(reason):
    """A scene in which a replica is about to move, and that step."""
    scene = Scene(nodes(1), 2) if reason == "balance" else Scene(nodes(2), 1)
    first = scene.partition().replicas[0]
    if reason == "replace":
        scene.lose(first.node)
    else:
        if reason == "drain":
            scene.drain(first.node)
        else:
            new = NodePlace(id=99, name="new", region="us-east-1", zone=first.zone, address="new:1", metrics="")
            scene.catalog = scene.catalog.after(with_node(scene.catalog, new))
        report(scene)
    (step,) = scene.members_steps(LOST)
    assert isinstance(step, AddReplica)
    return scene, step


@pytest.mark.parametrize("reason", ["replace", "drain", "balance"])
def test_a_full_node_gets_no_replica(reason):
    scene, step = moving(reason)
    fill(scene, step.node)
    assert scene.members_steps(LOST) == []


@pytest.mark.parametrize("reason", ["replace", "drain", "balance"])
def test_a_new_replica_needs_twice_the_size_of_its_partition(reason):
    scene, step = moving(reason)
    for seen in scene.view.nodes.values():
        for replica in seen.replicas.values():
            replica.size = 1000
    scene.view.nodes[step.node].report.disk_free = 1999
    assert scene.members_steps(LOST) == []
    scene.view.nodes[step.node].report.trash_bytes = 1
    assert scene.members_steps(LOST) == [step]


def test_a_move_is_cancelled_when_its_target_fills_up():
    scene, step = moving("drain")
    scene.perform(step)
    fill(scene, step.node)
    assert scene.members_steps(LOST) == [ChangeLeaving(1, (scene.partition().replica_on(step.node).replica,))]


@pytest.mark.parametrize("leaders", ["spread", "gathered"])
def test_preferences_follow_the_leaders_that_left_a_full_node(leaders):
    scene, rules = Scene(nodes(1), 3, leaders), Rules(leaders=leaders)
    full = scene.partition().replica(scene.partition().preferred_leader).node
    report(scene)
    fill(scene, full)
    assert scene.steps(LOST, rules) == [], "the other disks may be about to report the same"
    scene.lead_elsewhere(full)
    report(scene)
    fill(scene, full)
    scene.perform(*scene.steps(LOST, rules))
    assert full not in {each.replica(each.preferred_leader).node for each in scene.catalog.topology.partitions.values()}
