"""What a survivor can have missed, and what must agree with it after either command."""

import asyncio
from functools import partial
from unittest.mock import AsyncMock, patch

import pytest

from tests.simulation.disasters.site import TABLE, tell
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.autoadmin.catalog.actions import AddReplica
from trizone.autoadmin.catalog.membership import with_steps
from trizone.autoadmin.recovery import orders, presumption
from trizone.cluster.catalog.recoveries import Fate, last_recovery
from trizone.cluster.catalog.topology import MembershipChange, PartitionState
from trizone.cluster.requests.partition_map import PartitionMap
from trizone.storagenode.control.forcing import Forcing
from trizone.storagenode.replicas.last_copies import LastCopies
from trizone.storagenode.splits.children import Children
from trizone.storagenode.splits.coordinator import SplitCoordinator
from trizone.storagenode.splits.sealing import Sealing
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.state.changes import stream_jumps
from trizone.storagenode.state.partition import PartitionMachine

pytestmark = pytest.mark.extended

INDEX = f"{TABLE}/by-group"


async def misses_writes(site):
    for id_ in reversed(range(40)):
        await site.put([id_])
    return {(TABLE, Fate.SURVIVOR), (INDEX, Fate.REBUILT)}


async def misses_two_splits(site):
    await site.split(site.partitions()[0])
    await site.split(site.partitions()[0])
    await site.split(site.partitions(index=True)[0])
    await site.put(range(10, 40))
    return {(TABLE, Fate.SURVIVOR), (TABLE, Fate.ANCESTOR), (INDEX, Fate.REBUILT)}


async def misses_a_table(site):
    await site.create("new")
    await site.put(range(20), "new")
    await site.create("split")
    await site.split(site.partitions("split")[0])
    return {("new", Fate.EMPTY), ("split", Fate.EMPTY), ("split", Fate.DROPPED)}


async def lag(site, *names):
    """Stop these nodes once they have 20 items, and return those."""
    written = await site.put(range(20))
    nodes = [node for node in site.nodes(*names) if node.hosted_of(TABLE)]
    assert await until(lambda: all(node.hosted_of(TABLE)[0].partition.applied.items == 20 for node in nodes))
    site.note_items(nodes)
    await site.stop(*names)
    return sorted(written)


async def a_survivor_lags(misses, offline, site):
    old = await lag(site, "a")
    fates = await misses(site)
    await site.consume()
    await site.lose("b", "c")
    await site.recover(offline=offline)
    assert await site.scan() == old
    assert fates <= site.fates()
    for consumer in site.consumers.values() if offline else ():
        consumer._iterators.clear()  # it resumes from its checkpoints
    await site.check()
    await site.return_lost()
    await site.becomes_whole()


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("offline", [False, True], ids=["cluster", "node"])
@pytest.mark.parametrize("misses", [misses_writes, misses_two_splits, misses_a_table])
def test_all_that_follows_a_table_agrees_with_a_survivor_that(misses, offline):
    tell(partial(a_survivor_lags, misses, offline))


@pytest.mark.rotating
@pytest.mark.parametrize("index_lags", [False, True], ids=["table", "index"])
def test_an_index_follows_its_table_from_another_survivor(index_lags):
    async def story(site):
        (lagging,) = site.partitions(index=index_lags)
        (node,) = [node for node in site.nodes("a") if node.node.hosted(lagging.id)]
        await lag(site, node.name)
        await site.put(range(10, 40))
        await site.check_index(TABLE)
        await asyncio.sleep(0.1)  # the third replica gets its entries later
        await site.lose("b", "c")
        await site.recover(offline=True)
        assert len(await site.scan(IndexName="by-group")) == (40 if index_lags else 20)
        await site.check()

    tell(story, zones=(2, 1, 1))


async def one_child_survives(site):
    """The left child has a new replica in zone a, while the right one's items are only in the parent's old replica."""
    old = dict(await lag(site, "node-a"))
    (parent,) = site.partitions()
    await site.split(parent)
    left, right = site.partitions()
    await site.split(right)
    new = dict(await site.put(range(20)))
    await move(site, left, "node-a", "node-a2")
    await site.consume()
    await site.lose("b", "c")
    await site.recover()
    found = dict(await site.scan())
    assert [(each.id, each.keys) for each in site.partitions()] == [(left.id, left.keys), (right.id, right.keys)]
    assert (len(found.items() & old.items()), len(found.items() & new.items())) == (10, 10)
    await site.check()


async def move(site, partition, source, target):
    nodes = {node.name: node.id for node in site.topology.nodes.values()}
    leaving = partition.replica_on(nodes[source]).replica
    step = AddReplica(partition.id, nodes[target], (leaving,), MembershipChange.REPLACE)
    await site.cluster.auto_admin.service._control.change(lambda catalog: with_steps(catalog, [step]))
    assert await until(lambda: not site.topology.partition(partition.id).replica(leaving))


async def a_majority_is_left_alone(site):
    """Only the index has two replicas on the lost nodes."""
    written = await site.put(range(20))
    (before,) = site.partitions()
    await site.lose("node-a2", "c")
    await site.recover()
    assert site.fates() == {(INDEX, Fate.REBUILT)}
    assert site.partitions()[0].membership_version < before.membership_version + 10
    assert await site.scan() == sorted(written)
    await site.check()


async def a_survivor_is_silent(site):
    await site.put(range(20))
    await site.lose("b", "c")
    await site.order_recovery()
    await site.stop("node-a")
    assert await until(lambda: "node-a " in "".join(last_recovery(site.topology).waiting))
    await asyncio.sleep(10)
    await site.start_survivors()
    await site.has_recovered()
    await site.check()


async def a_sealed_parent_has_a_child_that_was_moved_away(site):
    """Node a applies the seal but opens no child. The left one moves to the surviving zone, the right to a lost one."""
    written = await site.put(range(20))
    (parent,) = site.partitions()
    node, open_ = site.nodes("node-a")[0].node, Children.open

    async def open_elsewhere(children, hosted, seal):
        await (asyncio.Future() if hosted is node.hosted(parent.id) else open_(children, hosted, seal))

    with patch.object(Children, "open", open_elsewhere):
        await site.split(parent)
        await asyncio.sleep(0.5)
        await site.stop("node-a")
    left, right = site.partitions()
    await move(site, left, "node-a", "node-a2")
    await move(site, right, "node-a", "node-b2")
    await site.lose("b", "c")
    await site.recover()
    assert await site.scan() == sorted(written)


@pytest.mark.rotating
def test_a_sealed_parent_supplies_a_child_that_was_moved_away():
    tell(a_sealed_parent_has_a_child_that_was_moved_away, zones=(2, 2, 1))


def test_a_data_key_that_only_the_survivor_has_is_kept():
    async def story(site):
        admin = site.cluster.auto_admin
        await site.put(range(5))
        await asyncio.sleep(0.5)  # the node saves its catalog
        site.cluster.network.cut("node-a", admin.name)
        site.nodes("a")[0].hand_over_all()
        await site.call("UpdateTable", SSESpecification={"Enabled": True, "SSEType": "KMS"})
        assert await until(lambda: len(site.nodes("a")[0].hosted_of(TABLE)[0].store.keys.record.keys.data_keys) == 2)
        written = await site.put(range(20))
        await asyncio.sleep(0.5)
        await site.lose("b", "c")
        await site.stop("a")
        await admin.crash()
        admin.lose_disk()
        site.cluster.network.mend()
        admin.start()
        await site.recover()
        assert await site.scan() == sorted(written)
        assert len(site.topology.table_named(TABLE).encryption.data_keys) == 3  # the former master key adds one

    tell(story, encrypted=True)


@pytest.mark.rotating
@pytest.mark.parametrize("story", [one_child_survives, a_majority_is_left_alone, a_survivor_is_silent])
def test_with_two_nodes_in_the_zone(story):
    tell(story, zones=(2, 1, 1))


def isolate(site):
    for other in site.cluster.members:
        if other.name not in ("node-a", "router-1"):
            site.cluster.network.cut("node-a", other.name)


async def its_last_entries_were_replaced(site):
    """The survivor led, and logged writes at positions where the next leader has had others."""
    await site.put(range(5))
    isolate(site)
    for id_ in range(100, 110):
        site.cluster.start_work(site.client.call_once("PutItem", site.next_put(id_)))
        await asyncio.sleep(0.01)
    await asyncio.sleep(0.2)  # its log is flushed
    await site.stop("a")
    await site.cluster.routers[0].crash()
    site.cluster.network.mend()
    site.cluster.routers[0].start()
    for id_ in range(20):
        await site.put([id_])
    await site.consume()
    await site.lose("b", "c")
    await site.recover()
    appeared = {each for each in await site.scan() if len(each[0]) == 3}
    await site.check()
    assert len(appeared) == 10
    assert appeared <= site.consumers[TABLE].seen, "the consumer skips writes that the recovery has committed"


async def it_sealed_at_another_cut(site):
    """The survivor's seal never committed, and the others split elsewhere under the same ids."""
    written = await site.put(range(20))
    (parent,) = site.partitions()
    seal = Sealing.seal

    async def seal_alone(*arguments):
        isolate(site)
        await seal(*arguments)

    with patch.object(Sealing, "seal", seal_alone):
        await site.order_split(parent)
        assert await until(lambda: site.nodes("a")[0].node.hosted(parent.id).splitting.held is not None)
    await asyncio.sleep(0.1)
    await site.stop("a")
    site.cluster.network.mend()
    other_cut = b"\x01" * 16
    with patch.object(SplitCoordinator, "_choose_cut", AsyncMock(return_value=other_cut)):
        assert await until(lambda: site.partitions()[0].high == other_cut)
    await site.lose("b", "c")
    await site.recover()
    left, _ = site.partitions()
    assert left.high != other_cut
    assert await site.scan() == sorted(written)
    await site.check()


async def only_the_router_knew_of_a_split(site):
    old = await lag(site, "a")
    (parent,) = site.partitions()
    await site.order_split(parent)
    await site.cluster.auto_admin.crash()
    assert await until(lambda: site.nodes("b")[0].node.hosted(parent.id).partition.split)
    await site.put(range(20, 60))
    await site.lose("b", "c")
    site.cluster.auto_admin.start()
    with patch.object(SplitCoordinator, "_blocking_reason", return_value="No space."):
        await site.recover()
        assert await site.scan() == old
        await site.check()


async def a_transaction_is_prepared(site):
    await site.split(site.partitions()[0])
    puts = [{"Put": site.next_put(id_)} for id_ in range(10)]
    await site.call("TransactWriteItems", "", TransactItems=puts)
    puts = [{"Put": site.next_put(id_)} for id_ in range(10)]
    with patch.object(PartitionMachine, "decide", _never_finishing(PartitionMachine.decide)):
        await site.call("TransactWriteItems", "", TransactItems=puts)
        assert await until(lambda: sum(len(each.partition.marks) for each in site.nodes("a")[0].hosted_all()) == 10)
        await site.lose("b", "c")
    await site.recover()
    assert sum(loss.prepared for loss in last_recovery(site.topology).losses) == 10
    await site.check(ids=())
    assert {n for _, n in await site.scan()} == {int(put["Put"]["Item"]["n"]["N"]) for put in puts}


def _never_finishing(decide):
    def decide_others(machine, request, *arguments):
        for finish in [request.finish] if request.HasField("finish") else request.commits.commits:
            finish.attempt = bytes(16)
        return decide(machine, request, *arguments)

    return decide_others


async def the_lost_nodes_were_only_cut_off(site):
    old = await lag(site, "a")
    await site.put(range(40))
    for node in site.nodes("b", "c"):
        site.lost[node], node.may_be_refused = node.node.identity.node, True
        for other in ("node-a", "auto-admin", "router-1", "operator"):
            site.cluster.network.cut(node.name, other)
    await site.recover()
    site.cluster.network.mend()
    await site.return_lost()
    assert await site.scan() == old


async def disaster_strikes_twice(site):
    await a_survivor_lags(misses_writes, False, site)
    await site.stop("c")
    await site.put(range(40))
    await site.consume()
    await site.lose("a", "b")
    await site.order_recovery()
    await site.has_recovered(2)
    await site.check()


async def the_operator_forces_only_one_table(site):
    await site.create("awaited")
    old = await lag(site, "a")
    written = await site.put(range(5), "awaited")
    await site.split(site.partitions()[0])
    await site.stop("b", "c")
    await site.force_offline(site.nodes("a")[0], only={site.partitions()[0].parent})
    site.nodes("a")[0].start()
    await site.has_recovered()
    assert await site.scan() == old
    assert not last_recovery(site.topology).lost, "nodes are given up without an order"
    await site.becomes_whole()
    assert await site.scan("awaited") == sorted(written)
    await site.check()


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    "story",
    [
        its_last_entries_were_replaced,
        it_sealed_at_another_cut,
        only_the_router_knew_of_a_split,
        a_transaction_is_prepared,
        the_lost_nodes_were_only_cut_off,
        disaster_strikes_twice,
        the_operator_forces_only_one_table,
    ],
)
def test_with_one_surviving_node(story):
    tell(story)


async def its_replicas_were_replaced(splits, offline, site):
    """Zone a was away for so long that the other two hold all three replicas, and it returns to drop orders."""
    old = await lag(site, "a")
    (first,) = site.partitions()
    assert await until(lambda: site.topology.partition(first.id).dropping)
    await site.put(range(40))
    if splits:
        await site.split(first)
        assert await until(lambda: site.topology.partition(first.id).state is PartitionState.DROPPED, 60.0, 0.2)
    await site.lose("b", "c")
    await site.recover(offline=offline)
    assert await site.scan() == old, "the last copy was dropped"
    await site.check()


REPLACING = {
    "zones": (1, 2, 1),
    "replace_after": 3.0,
    "settings": {"log_keep_seconds": 0.5, "stream_retention": 1.0, "log_segment_bytes": 1 << 18},
}


@pytest.mark.rotating
@pytest.mark.parametrize("offline", [False, True], ids=["cluster", "node"])
@pytest.mark.parametrize("splits", [False, True], ids=["moved", "moved and split"])
def test_a_replaced_replica_stays_while_it_may_be_the_last(splits, offline):
    tell(partial(its_replicas_were_replaced, splits, offline), **REPLACING)


async def a_missed_stream_has_rolled_over(site):
    await site.stop("a")
    await site.create("new")
    await site.put(range(5), "new")
    assert await until(lambda: _has_finished_a_shard(site.consumers["new"]), step=1.0)
    await site.lose("b", "c")
    site.nodes("a")[0].configure(stream_shard_seconds=3600.0)
    await site.recover()
    await site.check()


async def _has_finished_a_shard(consumer):
    await consumer.drain(5)
    return consumer._ended


ROLLING = {"settings": {"stream_shard_seconds": 2.0, "log_segment_bytes": 1 << 18}}


def test_no_write_goes_to_a_shard_that_a_consumer_has_finished():
    tell(a_missed_stream_has_rolled_over, **ROLLING)


# --- mutants ---

MUTANTS = Mutants(lambda seed, telling: telling(seed=seed), seeds=range(1, 3))
LAGGING = partial(tell, partial(a_survivor_lags, misses_writes, False))
NUMBERS = "used twice|do not rise|skips|Invalid SequenceNumber"
MUTANTS.add("use positions again", LAGGING, NUMBERS, replaced(stream_jumps, "add_jump", lambda *_: None))
MUTANTS.add(
    "jump only after the whole log",
    partial(tell, its_last_entries_were_replaced),
    NUMBERS,
    edited(Forcing, "_advance", "replica.commit", "replica.last_position"),
)
MUTANTS.add(
    "leave the shards open",
    partial(tell, partial(a_survivor_lags, misses_two_splits, False)),
    "skips",
    replaced(stream_jumps, "close_shards", lambda *_: None),
)
MUTANTS.add(
    "leave the shard of a missed stream open",
    partial(tell, a_missed_stream_has_rolled_over, **ROLLING),
    "skips",
    replaced(WriteBatchBuilder, "_close_missed_shards", lambda *_: None),
)
MUTANTS.add(
    "undo a split although a child survives",
    partial(tell, one_child_survives, zones=(2, 1, 1)),
    "left.keys",
    replaced(orders, "_lives_apart", lambda *_: False),
)
MUTANTS.add(
    "route by a lost split",
    partial(tell, only_the_router_knew_of_a_split),
    "does not serve",
    replaced(PartitionMap, "_was_forced", lambda *_: False),
)
MUTANTS.add(
    "drop the last copy",
    partial(tell, partial(its_replicas_were_replaced, False, False), **REPLACING),
    "the last copy was dropped",
    replaced(LastCopies, "may_go", lambda *_: True),
)
MUTANTS.add(
    "presume more than the operator has said",
    partial(tell, the_operator_forces_only_one_table),
    "given up without an order",
    replaced(presumption, "_is_decided", lambda *_: True),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
