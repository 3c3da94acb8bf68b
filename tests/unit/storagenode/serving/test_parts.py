"""However a group or batch is cut into parts, each call is decided once and gets exactly one reply."""

import asyncio
from random import Random

import pytest

from tests.support.builders.node import PARTITION, LoneNode, acknowledge
from tests.support.builders.writes import HostedLeader
from tests.support.fakes.router import CLUSTER
from tests.support.samples.partition import TABLE, item, key, put
from tests.support.samples.transactions import add, prepare, together
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.requests.groups import replies_to_group
from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.dynamo.item import item_size
from trizone.storagenode.replicas.health import Damage, HealthState, ReplicaHealth


class Exchange:
    """A router's stream of one request to a leader that has a row beyond repair."""

    def __init__(self):
        self.node = LoneNode()
        self.hosted = self.node.leader()
        self.leader = HostedLeader(self.hosted)
        self.leader.put(item("a", 1, n={"N": "1"}))
        self.leader.apply()
        self.hosted.lifecycle.set_health(ReplicaHealth(HealthState.STRANDED, frozenset([Damage.ROW])))
        self.node.upkeep.repairs.resume = lambda _: None  # the repair has given up
        self._requests = asyncio.Queue()
        self._replies = []
        self.node.accept_router(self)

    async def receive(self):
        return await self._requests.get()

    def send_at_once(self, message):
        for reply in storage_pb2.ReplyBatch.FromString(message).replies:
            self._replies += enumerate(replies_to_group(reply) if reply.count else [reply], reply.id)
        return True

    def close(self):
        """Nothing is left open."""

    async def serve(self, request, after_first_part=lambda: None, between_turns=acknowledge):
        """Return the reply to each call, in order. By default the entries commit between the loop's turns."""
        request.MergeFrom(
            storage_pb2.Request(id=7, partition=PARTITION, table=TABLE.id, schema_version=TABLE.schema_version)
        )
        self._requests.put_nowait(storage_pb2.RequestBatch(cluster_id=CLUSTER, requests=[request]).SerializeToString())
        await self.node.run_for(0)
        between_turns(self.hosted)
        after_first_part()
        for _ in range(30):
            await self.node.run_for(0)
            between_turns(self.hosted)
        self._replies.sort(key=lambda each: each[0])
        assert [id_ for id_, _ in self._replies] == list(range(7, 7 + (request.count or 1)))
        return [reply for _, reply in self._replies]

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
@in_virtual_time
async def test_retries_and_large_items_anywhere_leave_each_write_its_own_result(seed, is_group):
    random = Random(seed)
    exchange = Exchange()
    items = [item("b", n, v={"S": "x" * random.choice([n, n, GROUP_BYTES_MAX // 2])}) for n in range(8)]
    for number in random.sample(range(8), random.randrange(4)):
        exchange.leader.put(items[number], operation_id=100 + number)
    written = [each.write for each in results(await exchange.serve(puts(items, is_group=is_group)), is_group=is_group)]
    assert [(each.old_size, each.new_size) for each in written] == [(0, item_size(each)) for each in items]
    exchange.leader.apply()
    assert [exchange.leader.get("b", n) for n in range(8)] == items


@pytest.mark.parametrize("is_group", [True, False])
@in_virtual_time
async def test_a_damaged_item_fails_only_its_write(monkeypatch, is_group):
    exchange = Exchange()
    exchange.damage(monkeypatch)
    replies = await exchange.serve(puts([item(name, 1) for name in "bcade"], is_group=is_group))
    assert [each.HasField("failure") for each in results(replies, is_group=is_group)] == [0, 0, 1, 0, 0]


@in_virtual_time
async def test_a_damaged_item_fails_only_the_prepare_that_names_it(monkeypatch):
    exchange = Exchange()
    exchange.damage(monkeypatch)
    group = together(*[prepare(add(name, 1, 1), operation_id=ord(name), attempt=name) for name in "ab"])
    failed, prepared = await exchange.serve(group)
    exchange.leader.apply()
    assert (failed.failure.type, len(prepared.transact.results)) == ("InternalServerError", 1)
    assert list(exchange.leader.partition.marks) == [key("b", 1)]


@pytest.mark.parametrize(("is_group", "refused"), [(True, [False, True, True]), (False, [True])])
@in_virtual_time
async def test_lost_leadership_refuses_the_rest_of_a_group_and_all_of_a_batch(is_group, refused):
    exchange = Exchange()
    items = [item("b", n) for n in range(3)]
    exchange.leader.put(items[1], operation_id=101)
    replies = await exchange.serve(puts(items, is_group=is_group), lambda: exchange.node.depose(exchange.hosted))
    assert [each.HasField("refusal") for each in replies] == refused


@in_virtual_time
async def test_the_later_parts_of_a_batch_do_not_wait_for_each_other_and_are_refused_once():
    exchange = Exchange()
    items = [item("b", n) for n in range(6)]
    for number in 0, 2, 4:
        exchange.leader.put(items[number], operation_id=100 + number)
    all_proposed = exchange.leader.position + 3

    def depose_once_all_are_proposed(hosted):
        if hosted.replica.last_position == all_proposed:
            exchange.node.depose(hosted)

    replies = await exchange.serve(puts(items, is_group=False), between_turns=depose_once_all_are_proposed)
    assert [each.refusal.reason for each in replies] == [common_pb2.Refusal.NOT_LEADER]


@pytest.mark.parametrize("is_group", [True, False])
@in_virtual_time
async def test_a_store_that_breaks_between_the_parts_fails_each_write_that_is_left(is_group):
    exchange = Exchange()
    items = [item("b", n) for n in range(4)]
    exchange.leader.put(items[1], operation_id=101)
    broken = ReplicaHealth(HealthState.STRANDED, frozenset([Damage.STORE]))
    replies = await exchange.serve(puts(items, is_group=is_group), lambda: exchange.hosted.lifecycle.set_health(broken))
    assert [each.HasField("failure") for each in results(replies, is_group=is_group)] == [0, 1, 1, 1]
