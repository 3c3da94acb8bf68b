"""Changes of membership that wait for a table's keys do not keep other partitions from healing."""

from dataclasses import replace

import pytest

from tests.support.samples.autoadmin import nodes
from tests.support.samples.autoadmin_scene import LOST, RULES, Scene
from trizone.autoadmin.catalog.actions import ChangeLeaving
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.key_range import Split
from trizone.cluster.wire import node_pb2

ONE = replace(RULES, rebuilds_at_once=1)


def draining():
    """A scene in which a node with several replicas is drained, and the first step."""
    scene = Scene(nodes(2), 6)
    scene.drain(scene.partition().replicas[0].node)
    report(scene)
    (step,) = scene.members_steps(LOST, ONE)
    return scene, step


def report(scene):
    scene.report(list(scene.catalog.topology.nodes), LOST)


def leader_report(scene, partition):
    return scene.view.nodes[scene.view.leaders()[partition].node].replicas[partition]


@pytest.mark.parametrize("begun", [False, True])
@pytest.mark.parametrize("split", ["ordered", "deferred", "sealed"])
def test_a_locked_partition_that_splits_uses_no_rebuild_slot(split, begun):
    scene, first = draining()
    if begun:
        scene.perform(first)
    record, leader = scene.partition(first.partition), leader_report(scene, first.partition)
    if split == "ordered":
        scene.put(replace(record, split=Split(b"", 100, 101)))
    elif split == "sealed":
        scene.put(replace(record, state=PartitionState.SEALED))
    else:
        leader.split.SetInParent()
    assert scene.members_steps(LOST, ONE) == ([] if begun else [first])
    leader.locked = True
    (step,) = scene.members_steps(LOST, ONE)
    assert step.partition != first.partition


def test_a_locked_partition_that_does_not_split_uses_a_rebuild_slot():
    scene, first = draining()
    scene.perform(first)
    leader_report(scene, first.partition).locked = True
    assert scene.members_steps(LOST, ONE) == []


def add_locked_learner(scene, step, **state):
    place = scene.partition(step.partition).replica_on(step.node)
    learner = node_pb2.ReplicaReport(partition=step.partition, replica=place.replica, locked=True, **state)
    scene.view.nodes[step.node].replicas[step.partition] = learner
    return place.replica


@pytest.mark.parametrize(("state", "steps"), [({"applied": 9}, 1), ({}, 0), ({"applied": 9, "lacks_state": True}, 0)])
def test_a_copied_replica_that_waits_for_keys_uses_no_rebuild_slot(state, steps):
    scene, first = draining()
    scene.perform(first)
    add_locked_learner(scene, first, **state)
    assert len(scene.members_steps(LOST, ONE)) == steps


def test_a_move_that_waits_for_keys_makes_way_for_a_repair():
    scene, first = draining()
    scene.perform(first)
    scene.view = View()
    scene.lose(next(place.node for place in scene.partition(first.partition).wanted_voters if place.node != first.node))
    abandoned = ChangeLeaving(first.partition, (scene.partition(first.partition).replica_on(first.node).replica,))
    assert abandoned not in scene.members_steps(LOST, ONE)
    add_locked_learner(scene, first, applied=9)
    assert abandoned in scene.members_steps(LOST, ONE)
