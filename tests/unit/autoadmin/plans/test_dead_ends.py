"""Tests that a membership change never gets stuck when another node is lost, is drained or returns meanwhile.

A *log replica* stores only the log, and votes in place of a lost replica until a full one is built. A *drop order*
tells a node to delete a replica. The node ignores it if the replica knows a newer membership than the order names.
"""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from tests.support.samples.autoadmin import nodes
from tests.support.samples.autoadmin_scene import LAST_REPORT, LOST, RULES, Scene
from trizone.autoadmin.catalog.actions import (
    AddReplica,
    AdoptMembers,
    ChangeLeaving,
    ReleaseReplicas,
    Step,
    TakeVersion,
)
from trizone.cluster.catalog.topology import DropOrder, MembershipChange, NodePlace, ReplicaPlace

TWO_MORE_IN_C = [NodePlace(20 + n, f"c{n}", "us-east-1", "c", f"127.0.0.1:{20 + n}") for n in range(2)]


def _standing_in(places: Sequence[NodePlace], zone: str) -> tuple[Scene, ReplicaPlace, ReplicaPlace]:
    """Lose the replica in `zone`, and let a log replica vote. Return the scene, the lost and the log replica."""
    scene = Scene(places, 1)
    (gone,) = [place for place in scene.partition().replicas if place.zone == zone]
    rest = scene.lose(gone.node)
    (first,) = scene.members_steps(LOST)
    assert isinstance(first, AddReplica)
    assert first.log_only
    scene.perform(first)
    scene.vote(1, 3, [place.replica for place in scene.partition().wanted_voters])
    scene.report(rest, LOST)
    return scene, gone, scene.partition().replicas[-1]


def _free_in_c(scene: Scene, *holders: ReplicaPlace) -> int:
    """Return the one node of zone c that has none of `holders`."""
    in_c = {node.id for node in scene.catalog.topology.nodes.values() if node.zone == "c"}
    (free,) = in_c - {place.node for place in holders}
    return free


def _only(scene: Scene, now: float) -> Step:
    """Return the planned membership step, of which there must be exactly one."""
    (step,) = scene.members_steps(now)
    return step


def _silence(scene: Scene, node: int) -> float:
    """Keep another node silent until it counts as lost, and return that time."""
    rest = [id_ for id_ in scene.catalog.topology.nodes if id_ != node and id_ in scene.view.nodes]
    scene.lead_elsewhere(node)
    scene.view = scene.view.without(node)
    now = LOST
    while now < LOST + RULES.replace_after:
        now += 1.0
        scene.report(rest, now)
    return now


def test_a_log_replica_on_the_last_node_of_its_zone_gives_way_to_a_full_one_elsewhere() -> None:
    """Nobody waits for that node: what it holds goes only once there is another."""
    scene, gone, log = _standing_in(
        [*nodes(1), *TWO_MORE_IN_C, NodePlace(30, "a2", "us-east-1", "a", "127.0.0.1:30")], "c"
    )
    free = _free_in_c(scene, gone, log)
    scene.drain(free)
    step = _only(scene, LOST)
    assert step == AddReplica(1, 30, (gone.replica, log.replica), MembershipChange.REPLACE)


def test_the_full_replica_goes_to_a_draining_node_if_no_other_is_left() -> None:
    scene, gone, log = _standing_in([*nodes(1), *TWO_MORE_IN_C], "c")
    free = _free_in_c(scene, gone, log)
    scene.drain(free)
    step = _only(scene, LOST)
    assert step == AddReplica(1, free, (gone.replica, log.replica), MembershipChange.REPLACE)
    scene.perform(step)
    assert scene.members_steps(LOST) == [], "it is not given up for being where it is"

    full = scene.partition().replicas[-1]
    staying = [place.replica for place in scene.partition().wanted_voters]
    assert full.replica in staying
    scene.vote(1, 6, staying)
    scene.report([node for node in scene.catalog.topology.nodes if node != gone.node], LOST)
    release = _only(scene, LOST)
    assert release == ReleaseReplicas(1, (gone.replica, log.replica), 6)
    scene.perform(release)
    scene.put(replace(scene.partition(), dropping=()))  # carried out, or gone with its node
    assert _only(scene, LOST) == AddReplica(1, log.node, (full.replica,), MembershipChange.DRAIN)


def test_a_log_replica_stands_in_for_another_voter_that_is_lost_once_the_first_returns() -> None:
    scene, gone, log = _standing_in(nodes(3), "a")
    scene.view = scene.view.without(gone.node)
    other = next(place for place in scene.partition().wanted_voters if not place.log_only)
    now = _silence(scene, other.node)
    scene.report([gone.node], now)
    assert ChangeLeaving(1, (other.replica,)) in scene.members_steps(now)
    scene.perform(ChangeLeaving(1, (other.replica,)))
    assert {place.replica for place in scene.partition().wanted_voters} >= {gone.replica, log.replica}
    assert scene.members_steps(now) == [], "it is a learner yet"
    scene.vote(1, 6, [place.replica for place in scene.partition().wanted_voters])
    scene.report([node for node in scene.view.nodes if node != other.node], now)
    step = _only(scene, now)
    assert isinstance(step, AddReplica)
    assert step.leaving == (other.replica, log.replica)
    assert scene.catalog.topology.nodes[step.node].zone == other.zone


def test_an_abandoned_rebuild_resumes_when_its_node_returns() -> None:
    """It keeps its node from being given another one."""
    scene, gone, log = _standing_in([*nodes(1), *TWO_MORE_IN_C], "c")
    step = _only(scene, LOST)
    assert isinstance(step, AddReplica)
    scene.perform(step)
    full = scene.partition().replicas[-1]
    now = _silence(scene, full.node)
    assert _only(scene, now) == ChangeLeaving(1, (gone.replica, full.replica))
    scene.perform(ChangeLeaving(1, (gone.replica, full.replica)))
    scene.report([node for node in scene.catalog.topology.nodes if node != gone.node], now)
    assert _only(scene, now) == ChangeLeaving(1, (gone.replica, log.replica))


def _vacated() -> tuple[Scene, ReplicaPlace, ReplicaPlace, float]:
    """Lose the other spare node too, so that the log replica leaves to free its node.

    Return the scene, the lost replica, the log replica and the time.
    """
    scene, gone, log = _standing_in([*nodes(1), *TWO_MORE_IN_C], "c")
    now = _silence(scene, _free_in_c(scene, gone, log))
    step = _only(scene, now)
    assert step == ChangeLeaving(1, (gone.replica, log.replica))
    scene.perform(step)
    assert scene.members_steps(now) == [], "it votes yet"
    scene.vote(1, 5, [place.replica for place in scene.partition().wanted_voters])
    scene.report(list(scene.view.nodes), now)
    step = _only(scene, now)
    assert step == ReleaseReplicas(1, (log.replica,), 5), "the lost replica is kept"
    scene.perform(step)
    assert scene.members_steps(now) == [], "its node has not dropped it yet"
    scene.put(replace(scene.partition(), dropping=()))
    return scene, gone, log, now


def test_a_log_replica_on_the_only_node_left_makes_way_for_the_full_one() -> None:
    scene, gone, log, now = _vacated()
    assert _only(scene, now) == AddReplica(1, log.node, (gone.replica,), MembershipChange.REPLACE)


def test_the_lost_replica_is_resumed_if_it_returns_after_the_log_replica_has_left() -> None:
    scene, gone, _, now = _vacated()
    scene.report([gone.node], now)
    assert _only(scene, now) == ChangeLeaving(1, ())


def test_a_log_replica_stays_while_writes_need_its_vote() -> None:
    scene, gone, log = _standing_in([*nodes(1), *TWO_MORE_IN_C], "c")
    now = _silence(scene, _free_in_c(scene, gone, log))
    full = [place for place in scene.partition().wanted_voters if not place.log_only]
    scene.view = scene.view.without(next(place.node for place in full if place.replica != scene.leads[1]))
    assert scene.members_steps(now) == []


def test_no_more_log_replicas_make_way_than_rebuilds_can_start() -> None:
    """Children of a split inherit a log replica, and no lost one."""
    scene = Scene([*(node for node in nodes(1) if node.zone != "c"), TWO_MORE_IN_C[0]], 5)
    for partition in scene.catalog.topology.partitions.values():
        scene.put(replace(partition, replicas=tuple(replace(p, log_only=p.zone == "c") for p in partition.replicas)))
    scene.lead_elsewhere(20)
    scene.report(list(scene.catalog.topology.nodes), LAST_REPORT)
    steps = scene.members_steps(LAST_REPORT)
    assert [type(step) for step in steps] == [ChangeLeaving] * RULES.rebuilds_at_once
    scene.perform(*steps)
    assert scene.members_steps(LAST_REPORT) == []


@pytest.mark.parametrize("again_a_member", [False, True])
def test_stale_drop_orders_get_the_current_version_even_if_the_partition_record_has_it(again_a_member: bool) -> None:
    """A leader with an older copy of the catalog took the replica in once more, so that it knows a later membership
    than the order names; the record has the version of today from a release that came after."""
    scene = Scene(nodes(2), 1)
    partition = scene.partition()
    dropping = (DropOrder(400, next(n for n in (1, 2) if partition.replica_on(n) is None), 4),)
    scene.put(replace(partition, dropping=dropping, membership_version=7))
    scene.vote(1, 7, [place.replica for place in partition.replicas], [400] if again_a_member else [])
    scene.report(list(scene.catalog.topology.nodes), LAST_REPORT)
    if again_a_member:
        assert scene.members_steps(LAST_REPORT) == []
        return
    assert scene.members_steps(LAST_REPORT) == [TakeVersion(1, 7)]
    scene.perform(TakeVersion(1, 7))
    assert [order.membership_version for order in scene.partition().dropping] == [7]
    assert scene.members_steps(LAST_REPORT) == []


def test_a_stale_drop_order_is_renewed_to_free_its_node_while_a_log_replica_votes() -> None:
    """It was to have the full replica, which was given up; a leader took that in once more, so that it knows a later
    membership than the order names. No other node of the zone is left for another one."""
    scene, gone, log = _standing_in([*nodes(1), *TWO_MORE_IN_C], "c")
    free = _free_in_c(scene, gone, log)
    order = DropOrder(400, free, 1)
    scene.put(replace(scene.partition(), dropping=(order,)))
    scene.vote(1, 6, [place.replica for place in scene.partition().wanted_voters])
    scene.report([node for node in scene.catalog.topology.nodes if node != gone.node], LOST)
    assert scene.members_steps(LOST) == [TakeVersion(1, 6)]
    scene.perform(TakeVersion(1, 6))
    assert scene.partition().dropping == (replace(order, membership_version=6),)
    assert scene.members_steps(LOST) == [], "the node is awaited"
    scene.put(replace(scene.partition(), dropping=()))
    assert _only(scene, LOST) == AddReplica(1, free, (gone.replica, log.replica), MembershipChange.REPLACE)


def test_a_drop_order_is_cancelled_if_its_replica_has_become_a_voter() -> None:
    """A leader with an older copy of the catalog had made it a voter when it was given up; the orders for others would
    wait for it to go."""
    scene = Scene([*nodes(1), TWO_MORE_IN_C[0]], 1)
    partition = scene.partition()
    (gone,) = [place for place in partition.replicas if place.zone == "c"]
    free = _free_in_c(scene, gone)
    orders = (DropOrder(400, free, 1), DropOrder(401, 99, 1))
    scene.put(replace(partition, dropping=orders))
    voters = tuple(
        (400, free, False) if place is gone else (place.replica, place.node, False) for place in partition.replicas
    )
    scene.perform(AdoptMembers(1, voters, 6))
    assert [order.replica for order in scene.partition().dropping] == [401, gone.replica]
    scene.vote(1, 7, [voter for voter, _, _ in voters])
    scene.report([node for node in scene.catalog.topology.nodes if node != gone.node], LAST_REPORT)
    assert scene.members_steps(LAST_REPORT) == [TakeVersion(1, 7)]
