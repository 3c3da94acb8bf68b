"""Routing decisions by themselves: who is believed to lead, where a refused request goes, how long pauses are."""

from dataclasses import replace
from typing import NamedTuple

import pytest

from tests.support.fakes.router import ONES, ZERO, partition
from trizone.cluster.requests.routing import (
    HOPS_MAX,
    KEYLESS_MAX,
    SUSPICION_S,
    UNANSWERED_SLACK,
    AwaitCatalog,
    Fail,
    Retry,
    RetryCounts,
    Routes,
    SentVersions,
    after_break,
    after_refusal,
)
from trizone.cluster.wire import common_pb2
from trizone.dynamo.errors import OUTCOME_UNKNOWN

Refusal = common_pb2.Refusal
PLACE = partition(1, ZERO, ONES, preferred=2)


class NodeLoad(NamedTuple):
    unanswered: range


def refuse(routes: Routes, node: int, tries: RetryCounts, refusal: common_pb2.Refusal, epoch: int = 0) -> object:
    return after_refusal(routes, PLACE, node, refusal, SentVersions(1, epoch, tries), now=0.0)


def test_the_maps_preferred_leader_is_asked_until_something_better_is_known() -> None:
    routes = Routes()
    assert routes.leader_node(PLACE, 0.0) == 2
    assert routes.leader_node(partition(1, ZERO, ONES), 0.0) == 1
    routes.learn(1, 3)
    assert routes.leader_node(PLACE, 0.0) == 3
    routes.forget_leader(1, 1)
    assert routes.leader_node(PLACE, 0.0) == 3
    routes.forget_leader(1, 3)
    assert routes.leader_node(PLACE, 0.0) == 2


def test_a_suspected_node_is_passed_over_for_a_while_and_until_it_answers() -> None:
    routes = Routes()
    routes.learn(1, 3)
    routes.suspect(3, now=10.0)
    assert routes.leader_node(PLACE, 10.0) == 2  # what was learned of it is forgotten
    routes.suspect(2, now=10.0)
    assert routes.leader_node(PLACE, 10.0) == 1
    routes.suspect(1, now=10.0)
    assert routes.leader_node(PLACE, 10.0) == 3  # all are suspected: in order
    routes.heard(2)
    assert routes.leader_node(PLACE, 10.0) == 2
    assert not routes.suspected(1, 10.0 + SUSPICION_S)


def test_pauses_grow_from_20_to_100_ms_and_each_is_followed_by_a_few_tries_at_once() -> None:
    tries = RetryCounts()
    pauses = [tries.again(1, is_immediate=True).pause for _ in range(6 * (HOPS_MAX + 1))]
    assert [pause for pause in pauses if pause] == [0.02, 0.04, 0.08, 0.1, 0.1, 0.1]
    assert pauses[: HOPS_MAX + 1] == [0.0] * HOPS_MAX + [0.02]
    assert RetryCounts().again(1, is_immediate=False) == Retry(1, 0.02)


@pytest.mark.parametrize(
    ("refusal", "expected"),
    [
        (Refusal(reason=Refusal.NOT_LEADER, leader_node=3, epoch=2), Retry(3, 0.0)),
        (Refusal(reason=Refusal.NOT_LEADER, leader_node=2), Retry(3, 0.0)),  # it names itself: no hint at all
        (Refusal(reason=Refusal.NOT_LEADER), Retry(3, 0.0)),
        (Refusal(reason=Refusal.STALE_EPOCH, epoch=4, leader_node=2), Retry(2, 0.0)),
        (Refusal(reason=Refusal.STALE_EPOCH, epoch=4, leader_node=1), Retry(1, 0.0)),
        (Refusal(reason=Refusal.STALE_EPOCH, epoch=4), Retry(3, 0.0)),  # it leads no more and knows of no other
        (Refusal(reason=Refusal.STALE_EPOCH, leader_node=2), Retry(2, 0.02)),
        (Refusal(reason=Refusal.NOT_READY), Retry(2, 0.02)),
        (Refusal(reason=Refusal.OVERLOADED), Retry(2, 0.02)),
        (Refusal(reason=Refusal.DEADLINE), Retry(0, 0.02)),
        (Refusal(), Retry(0, 0.02)),
        (Refusal(reason=Refusal.WRONG_CLUSTER), Retry(3, 0.02)),
    ],
)
def test_each_refusal_has_its_next_step(refusal: common_pb2.Refusal, expected: Retry) -> None:
    assert refuse(Routes(), 2, RetryCounts(), refusal) == expected


@pytest.mark.parametrize("reason", [Refusal.NOT_READY, Refusal.OVERLOADED])
def test_a_read_that_any_replica_can_do_goes_on_to_the_next(reason: common_pb2.Refusal.Reason) -> None:
    routes = Routes()
    sent = SentVersions(1, 0, RetryCounts(), any_replica=True)
    assert after_refusal(routes, PLACE, 3, Refusal(reason=reason), sent, now=0.0) == Retry(1, 0.0)
    assert routes.leader_node(PLACE, 0.0) == 2


def test_a_new_epoch_without_a_leader_is_remembered() -> None:
    routes = Routes()
    refuse(routes, 2, RetryCounts(), Refusal(reason=Refusal.NOT_LEADER, epoch=5))
    assert routes.epoch(1) == 5


def test_an_epoch_that_a_leader_does_not_know_is_given_up() -> None:
    routes = Routes()
    refuse(routes, 1, RetryCounts(), Refusal(reason=Refusal.NOT_LEADER, epoch=9))  # of a candidate, say
    stale = Refusal(reason=Refusal.STALE_EPOCH, epoch=8, leader_node=2)
    assert refuse(routes, 2, RetryCounts(), stale, epoch=9) == Retry(3, 0.0)
    assert routes.epoch(1) == 0
    hint = Refusal(reason=Refusal.NOT_LEADER, leader_node=2, epoch=8)
    assert refuse(routes, 3, RetryCounts(), hint) == Retry(2, 0.0)
    assert routes.epoch(1) == 8


def test_two_nodes_that_name_each_other_do_not_make_a_busy_loop() -> None:
    routes, tries, node, pauses = Routes(), RetryCounts(), 1, 0
    for _ in range(30):
        following = refuse(routes, node, tries, Refusal(reason=Refusal.NOT_LEADER, leader_node=3 - node, epoch=1))
        assert isinstance(following, Retry)
        pauses += following.pause > 0
        node = following.node
    assert pauses == 10


def test_a_hint_at_a_suspected_node_is_not_followed() -> None:
    routes = Routes()
    routes.suspect(3, now=0.0)
    assert refuse(routes, 2, RetryCounts(), Refusal(reason=Refusal.NOT_LEADER, leader_node=3, epoch=1)) == Retry(1, 0.0)


def test_a_node_that_lost_its_replica_is_passed_over_although_the_map_prefers_it() -> None:
    routes = Routes()
    assert refuse(routes, 2, RetryCounts(), Refusal(reason=Refusal.NO_SUCH_PARTITION)) == AwaitCatalog(0)
    assert routes.leader_node(PLACE, 0.0) == 3
    assert routes.next_node(PLACE, 1, 0.0) == 3
    loads = {1: NodeLoad(range(900)), 2: NodeLoad(range(0)), 3: NodeLoad(range(901))}
    assert routes.any_node(PLACE, loads, now=0.0) == 3
    assert routes.leader_node(partition(7, ZERO, ONES, preferred=2), 0.0) == 2
    assert routes.leader_node(PLACE, SUSPICION_S) == 2


def test_after_a_break_the_next_replica_is_asked() -> None:
    routes = Routes()
    routes.suspect(2, now=0.0)
    assert after_break(routes, PLACE, 2, RetryCounts(), now=0.0) == Retry(3, 0.0)


@pytest.mark.parametrize(
    ("owed", "expected"),
    [
        ({}, 2),
        ({1: 0, 2: UNANSWERED_SLACK, 3: 0}, 2),  # the leader's node, with what the writer wrote last
        ({1: 1, 2: UNANSWERED_SLACK + 1, 3: 0}, 3),  # which is far behind
        ({1: 50, 2: 100 + UNANSWERED_SLACK, 3: 50}, 2),  # all are busy
        ({1: 50, 2: 101 + UNANSWERED_SLACK, 3: 60}, 1),
        ({2: 1_000, 3: 10}, 1),  # no stream to node 1 yet
    ],
)
def test_the_choice_of_a_node_for_eventual_reads(owed: dict[int, int], expected: int) -> None:
    loads = {node: NodeLoad(range(count)) for node, count in owed.items()}
    assert Routes().any_node(PLACE, loads, now=0.0) == expected


def test_a_busy_leader_s_eventual_reads_go_neither_to_a_log_replica_nor_to_the_one_it_stands_in_for() -> None:
    place = partition(1, ZERO, ONES, nodes=(1, 2, 3, 4), preferred=2)
    *full, log = place.replicas
    place = replace(place, replicas=(*full, replace(log, log_only=True)), leaving=(full[0].replica,))
    loads = {2: NodeLoad(range(1_000)), 3: NodeLoad(range(10))}
    assert Routes().any_node(place, loads, now=0.0) == 3


def test_reads_that_any_replica_can_do_avoid_suspected_nodes() -> None:
    routes = Routes()
    routes.suspect(2, now=0.0)
    assert routes.any_node(PLACE, {}, now=0.0) == 3


@pytest.mark.parametrize(("may_have_written", "error"), [(False, "ValidationException"), (True, "ServiceUnavailable")])
def test_a_refused_key_fails_at_once_and_never_denies_a_write_that_may_be_there(may_have_written, error) -> None:
    sent = SentVersions(1, 0, RetryCounts(), may_have_written=may_have_written)
    found = after_refusal(Routes(), PLACE, 2, Refusal(reason=Refusal.KEY_REFUSED, detail="disabled"), sent, now=0.0)
    assert isinstance(found, Fail)
    text = f"disabled. {OUTCOME_UNKNOWN}" if may_have_written else "disabled"
    assert (found.error.type, found.error.message) == (error, text)


def test_replicas_without_keys_are_tried_in_turn_until_none_has_had_them_for_a_while() -> None:
    routes, tries, keyless = Routes(), RetryCounts(), Refusal(reason=Refusal.KEY_UNAVAILABLE, detail="no keys")
    assert refuse(routes, 2, tries, keyless) == Retry(3, 0.0)
    refuse(routes, 3, tries, Refusal(reason=Refusal.NOT_LEADER))  # this one has them
    *retried, last = [refuse(routes, 2, tries, keyless) for _ in range(KEYLESS_MAX)]
    assert all(isinstance(each, Retry) for each in retried)
    assert isinstance(last, Fail)
    assert (last.error.type, last.error.message) == ("ServiceUnavailable", "no keys")


def test_hints_of_dropped_partitions_are_forgotten() -> None:
    routes = Routes()
    for number in range(1, 100):
        routes.learn(number, node=2, epoch=5)
        routes.note_missing_replica(number, node=3, now=0.0)
        routes.keep_only(lambda each: each == 1)
        assert routes._size() <= 6
    assert routes.epoch(1) == 5
