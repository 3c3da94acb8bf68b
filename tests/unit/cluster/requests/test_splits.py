"""The executor and its callers after two generations of splits that the catalog does not show."""

import pytest

from tests.support.fakes.router import (
    CLUSTER,
    MIDDLE,
    ONES,
    ZERO,
    FixedCatalog,
    ManualClock,
    Nodes,
    partition,
    table,
    topology,
    written,
)
from trizone.cluster.key_range import Split
from trizone.cluster.ledger import ItemLocation
from trizone.cluster.requests.call import Call, PartitionSplitError
from trizone.cluster.requests.executor import Executor
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.settlement import finish
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.addressing import range_refusal

TABLE = table()
PARENT = partition(1, ZERO, ONES, preferred=2)
SPLITS = {1: Split(MIDDLE, 2, 3), 3: Split(MIDDLE + b"m", 4, 5)}
KEYS = {2: ZERO, 4: MIDDLE + b"l", 5: MIDDLE + b"m"}


class World:
    def __init__(self):
        self.nodes = Nodes(n2=self.answer)
        self.catalog = FixedCatalog(topology(self.nodes.addresses, (TABLE,), (PARENT,)))
        self.truth = self.catalog.topology.with_split(1, SPLITS[1]).with_split(3, SPLITS[3])
        self.executor = Executor(self.nodes.transport, self.catalog, ManualClock(), CLUSTER)
        self.served = []

    def answer(self, request):
        keys = self.truth.partition(request.partition).keys
        if refusal := range_refusal(request, keys, SPLITS.get(request.partition)):
            return storage_pb2.Reply(refusal=refusal)
        self.served.append(request)
        return written(request)


@pytest.fixture
async def world():
    made = World()
    yield made
    await made.executor.close()


@pytest.mark.parametrize(("owner", "key"), KEYS.items())
async def test_a_write_follows_its_key_without_the_catalog_or_a_pause(world, owner, key):
    await world.executor.call(Call(TABLE, key, storage_pb2.Put(key=key), 99))
    assert [(each.partition, each.operation_id) for each in world.served] == [(owner, 99)]
    assert world.catalog.refreshes == 0


@pytest.mark.parametrize("known", [False, True])
async def test_a_call_with_several_keys_is_never_redirected(world, known):
    if known:
        world.catalog.topology = world.truth
    with pytest.raises(PartitionSplitError):
        await world.executor.call(Call(TABLE, ZERO, storage_pb2.Finish(keys=[ZERO, ONES])))
    assert not world.served
    assert world.executor.topology.partition_for(TABLE.id, ZERO).id == 2


async def test_a_sealed_partition_is_reached_by_name_for_its_changes_only(world):
    world.catalog.topology = world.truth
    await world.executor.call(Call.to(PARENT, TABLE, storage_pb2.ReadStream()))
    with pytest.raises(PartitionSplitError):
        await world.executor.call(Call.to(PARENT, TABLE, storage_pb2.IndexWrite()))
    assert [each.partition for each in world.nodes[2].requests] == [1]


async def test_the_outcome_of_a_transaction_reaches_every_child(world):
    await finish(world.executor, b"attempt", [ItemLocation(TABLE.id, key) for key in KEYS.values()], commit=True)
    assert {(each.partition, *each.finish.keys) for each in world.served} == set(KEYS.items())


async def test_a_fan_out_asks_each_child_once(world):
    async def ask(each):
        await world.executor.call(Call.to(each, TABLE, storage_pb2.Statistics()))
        return each.id

    assert await fan_out(world.executor, TABLE.id, ask) == [2, 4, 5]
    assert len(world.served) == 3
