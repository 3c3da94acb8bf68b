"""However a group or batch is cut into parts, each call is decided once and gets exactly one reply."""

from random import Random
from unittest.mock import Mock

import pytest

from tests.support.samples.partition import NOW_MS, TABLE, item, key, leader_with_an_item, put
from tests.support.samples.transactions import add, prepare, together
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.requests.groups import replies_to_group
from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.dynamo.item import item_size
from trizone.storagenode.replicas.health import Damage, HealthState, ReplicaHealth
from trizone.storagenode.replicas.pending_answers import PendingAnswers
from trizone.storagenode.serving.dispatch import Dispatcher
from trizone.storagenode.serving.writes import WriteHandler

REFUSED = common_pb2.Refusal(reason=common_pb2.Refusal.NOT_LEADER)


class Node:
    """The dispatcher and write handler of a leader whose entries commit between the steps of its backlog."""

    def __init__(self):
        self.leader, self.replies, self._waiting = leader_with_an_item(), [], []
        damage = ReplicaHealth(HealthState.STRANDED, frozenset([Damage.ROW]))
        self.hosted = Mock(table_id=0, keys=ALL_KEYS, held=None, health=damage, partition=self.leader.partition)
        self.hosted.answers, self.hosted.payloads, self.hosted.propose_gathered = PendingAnswers(), [], self._propose
        self.hosted.replica.leader = self.hosted.replica.replica
        self.hosted.not_serving.return_value = REFUSED
        clock, find = Mock(boottime=lambda: 0.0, wall=lambda: NOW_MS / 1000), lambda _: self.hosted
        writes = WriteHandler(clock, None, None, Mock(limits_writes=False), find, lambda: 0)
        self._dispatcher = Dispatcher(
            find, None, None, writes, Mock(short=False), clock, Mock(requests=0, turn_seconds=1)
        )
        backlog = Mock(queues={}, add=lambda _, waiting: self._waiting.append(waiting))
        self._router = Mock(received_at=0.0, is_congested=False, unanswered_calls=0, backlog=backlog, reply=self._reply)

    def _propose(self):
        self.leader._append(self.hosted.payloads.pop())
        self.hosted.next_position = self.leader.position + 1

    def _reply(self, responder, result, content):
        reply = storage_pb2.Reply(count=responder.count)
        getattr(reply, storage_pb2.Reply.DESCRIPTOR.fields_by_number[result].name).MergeFromString(content)
        self.replies += enumerate(replies_to_group(reply) if reply.count else [reply], responder.id)

    def serve(self, request, after_first_part=lambda: None):
        """The reply to each call, in order."""
        request.id, request.schema_version, self.hosted.next_position = (
            7,
            TABLE.schema_version,
            self.leader.position + 1,
        )
        self._dispatcher.dispatch(storage_pb2.RequestBatch(requests=[request]), 100, self._router)
        after_first_part()
        self.hosted.answers.release_up_to(self.leader.position)
        while self._waiting:
            self._waiting.pop(0).step()
            self.hosted.answers.release_up_to(self.leader.position)
        self.replies.sort(key=lambda each: each[0])
        assert [id_ for id_, _ in self.replies] == list(range(7, 7 + (request.count or 1)))
        return [reply for _, reply in self.replies]

    def damage(self, monkeypatch):
        stored = self.leader.store.get(key("a", 1))
        monkeypatch.setattr(self.leader.store, "get", {key("a", 1): stored[:-1] + b"!"}.get)


def puts(items, *, is_group):
    columns = [put(each, operation_id=0).put for each in items]
    writes = storage_pb2.Writes(
        keys=[each.key for each in columns],
        items=[each.item for each in columns],
        sizes=[each.size for each in columns],
        operation_ids=range(100, 100 + len(items)),
    )
    return storage_pb2.Request(writes=writes, count=len(items) * is_group, request_id=" " * (len(items) - 1))


def results(replies, *, is_group):
    return replies if is_group else replies_to_group(replies[0])


@pytest.mark.parametrize("is_group", [True, False])
@pytest.mark.parametrize("seed", range(15))
def test_retries_and_large_items_anywhere_leave_each_write_its_own_result(seed, is_group):
    random, node = Random(seed), Node()
    items = [item("b", n, v={"S": "x" * random.choice([n, n, GROUP_BYTES_MAX // 2])}) for n in range(8)]
    for number in random.sample(range(8), random.randrange(4)):
        node.leader.put(items[number], operation_id=100 + number)
    written = [each.write for each in results(node.serve(puts(items, is_group=is_group)), is_group=is_group)]
    assert [(each.old_size, each.new_size) for each in written] == [(0, item_size(each)) for each in items]
    node.leader.apply()
    assert [node.leader.get("b", n) for n in range(8)] == items


@pytest.mark.parametrize("is_group", [True, False])
def test_a_damaged_item_fails_only_its_write(monkeypatch, is_group):
    node = Node()
    node.damage(monkeypatch)
    replies = node.serve(puts([item(name, 1) for name in "bcade"], is_group=is_group))
    assert [each.HasField("failure") for each in results(replies, is_group=is_group)] == [0, 0, 1, 0, 0]


def test_a_damaged_item_fails_only_the_prepare_that_names_it(monkeypatch):
    node = Node()
    node.damage(monkeypatch)
    group = together(*[prepare(add(name, 1, 1), operation_id=ord(name), attempt=name) for name in "ab"])
    failed, prepared = node.serve(group)
    node.leader.apply()
    assert (failed.failure.type, len(prepared.transact.results)) == ("InternalServerError", 1)
    assert list(node.leader.partition.marks) == [key("b", 1)]


@pytest.mark.parametrize(("is_group", "refused"), [(True, [False, True, True]), (False, [True])])
def test_lost_leadership_refuses_the_rest_of_a_group_and_all_of_a_batch(is_group, refused):
    node, items = Node(), [item("b", n) for n in range(3)]
    node.leader.put(items[1], operation_id=101)
    replies = node.serve(
        puts(items, is_group=is_group), lambda: node.hosted.replica.may_write.configure_mock(return_value=False)
    )
    assert [each.HasField("refusal") for each in replies] == refused


def test_the_later_parts_of_a_batch_do_not_wait_for_each_other_and_are_refused_once():
    node, items = Node(), [item("b", n) for n in range(6)]
    for number in 0, 2, 4:
        node.leader.put(items[number], operation_id=100 + number)
    answers, all_proposed = node.hosted.answers, node.leader.position + 3
    answers.release_up_to = lambda position: answers.refuse_all(REFUSED) if position == all_proposed else None
    assert [each.refusal for each in node.serve(puts(items, is_group=False))] == [REFUSED]


@pytest.mark.parametrize("is_group", [True, False])
def test_a_store_that_breaks_between_the_parts_fails_each_write_that_is_left(is_group):
    node, items = Node(), [item("b", n) for n in range(4)]
    node.leader.put(items[1], operation_id=101)
    broken = ReplicaHealth(HealthState.STRANDED, frozenset([Damage.STORE]))
    replies = node.serve(puts(items, is_group=is_group), lambda: node.hosted.configure_mock(health=broken))
    assert [each.HasField("failure") for each in results(replies, is_group=is_group)] == [0, 1, 1, 1]
