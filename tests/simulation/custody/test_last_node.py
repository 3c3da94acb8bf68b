"""While two zones are down, a restarted last node answers eventually consistent reads with what it had applied."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.custody.driver import CONSTANTS, SEED, SETTINGS, Scene
from tests.simulation.harness.replicas import flip_entry
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.waiting import until
from trizone.storagenode import starting
from trizone.storagenode.replicas.health import Damage, HealthState
from trizone.storagenode.replicas.loader import EntryLoader
from trizone.storagenode.serving import eventual_reads
from trizone.storagenode.serving.eventual_reads import EventualReads
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.custody import base_position
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.stop_files import UNSTEADY_MAX

pytestmark = pytest.mark.extended

INDEXED = "indexed"
ITEMS = 400
"""A query of so many items takes several slices."""
GROUP = {"S": "all"}
SAVED = 350
"""So many of the items are in a checkpoint, unless a test says otherwise."""
SMALL = {"large_store_bytes": 1 << 30}


def key(number):
    return {"group": GROUP, "id": {"N": str(number)}}


def item(number):
    return {**key(number), "rank": {"N": str(number)}}


def schema(*names):
    return [{"AttributeName": name, "KeyType": kind} for name, kind in zip(names, ("HASH", "RANGE"), strict=True)]


def index(name):
    return [{"IndexName": name, "KeySchema": schema("group", "rank"), "Projection": {"ProjectionType": "ALL"}}]


DEFINITION = {
    "TableName": INDEXED,
    "KeySchema": schema("group", "id"),
    "AttributeDefinitions": [
        {"AttributeName": name, "AttributeType": kind} for name, kind in (("group", "S"), ("id", "N"), ("rank", "N"))
    ],
    "LocalSecondaryIndexes": index("local"),
    "GlobalSecondaryIndexes": index("global"),
    "BillingMode": "PAY_PER_REQUEST",
}
QUERY = {
    "KeyConditionExpression": "#g = :g",
    "ExpressionAttributeNames": {"#g": "group"},
    "ExpressionAttributeValues": {":g": GROUP},
}


async def ask(scene, operation, **body):
    """Return the body of a successful reply, or None."""
    body = body if "RequestItems" in body else {"TableName": INDEXED, **body}
    reply = await scene.world.client.call_once(operation, body)
    return None if reply is None or reply.error else reply.body


async def put(scene, numbers):
    for first in numbers[::25]:
        puts = [{"PutRequest": {"Item": item(number)}} for number in range(first, first + 25)]
        assert await ask(scene, "BatchWriteItem", RequestItems={INDEXED: puts}) == {"UnprocessedItems": {}}


def tell(story, saved=SAVED, **settings):
    """Tell a story about a table whose checkpoints have only the first `saved` items. With 0, it has none."""

    async def main(world):
        scene = Scene(world, None)
        await world.start((TABLE,))
        with patch.object(Checkpoints, "may_begin", Checkpoints.may_begin if saved else False):
            await ask(scene, "CreateTable", **DEFINITION)
            await world.settle()
            await put(scene, range(saved))
            await asyncio.sleep(15 if saved else 0)
        with patch.object(Checkpoints, "may_begin", False):
            await put(scene, range(saved, ITEMS))
            await asyncio.sleep(6)
            for store in (each.hosted_of(INDEXED)[0].store for each in scene.nodes):
                assert bool(saved) <= base_position(store) < (store.applied().position if saved else 1)
            await story(scene)

    with lowered(CONSTANTS):
        run(SEED, main, expected_errors=("",), **{**SETTINGS, **settings})


@contextmanager
def slow_replays():
    load = EntryLoader._load

    async def slowly(*given):
        await asyncio.sleep(4)
        await load(*given)

    with patch.object(EntryLoader, "_load", slowly):
        yield


async def kill(scene, last):
    await scene.restart(last)


async def signal(scene, last):
    await scene.abort(last)


async def kill_during_the_replay(scene, last):
    with slow_replays():
        await scene.abort(last)
        await scene.wait(lambda: last.hosted_of(INDEXED)[0].replica.is_loading)
        await asyncio.sleep(1)
        await scene.stop(last)
    await scene.start(last)


async def power_cut_after_a_write_back(scene, last):
    for hosted in last.hosted_all():
        hosted.store.sync()
    await power_cut(scene, last)


async def power_cut(scene, last):
    await scene.stop(last, power_lost=True)
    await scene.start(last)


async def crash_loop(scene, last):
    for _ in range(UNSTEADY_MAX + 1):
        await scene.abort(last)


async def leave_one_node(scene, restart, wait_s=4, state=HealthState.REPLAYING):
    """Restart the last node, whose log ends with a write that is not committed."""
    last = next(each for each in scene.nodes if each.hosted_of(INDEXED)[0].serving)
    end = last.hosted_of(INDEXED)[0].replica.last_position
    await asyncio.gather(*(scene.stop(each) for each in scene.nodes if each is not last))
    assert await ask(scene, "PutItem", Item=item(ITEMS)) is None
    assert last.hosted_of(INDEXED)[0].replica.durable > end
    await restart(scene, last)
    await asyncio.sleep(wait_s)
    assert last.hosted_of(INDEXED)[0].health.state is state


async def reads_after(scene, restart=kill, counts=(ITEMS,)):
    """`counts` lists how many of the items the table and each index may have."""
    await leave_one_node(scene, restart)
    assert await ask(scene, "GetItem", Key=key(1)) == {"Item": item(1)}, "the last node does not answer"
    assert await ask(scene, "GetItem", Key=key(ITEMS)) == {}, "an uncommitted write is applied"
    batch = await ask(scene, "BatchGetItem", RequestItems={INDEXED: {"Keys": [key(2), key(ITEMS)]}})
    assert batch == {"Responses": {INDEXED: [item(2)]}, "UnprocessedKeys": {}}
    states = [list(map(item, range(count))) for count in counts]
    for source in ({}, {"IndexName": "local"}, {"IndexName": "global"}):
        assert (await ask(scene, "Query", **QUERY, **source))["Items"] in states, "applied writes are missing"
        assert (await ask(scene, "Scan", **source))["Items"] in states
    assert await ask(scene, "GetItem", Key=key(1), ConsistentRead=True) is None
    assert await ask(scene, "Query", **QUERY, ConsistentRead=True) is None


async def reads_during_a_replay_that_will_end(scene):
    with slow_replays():
        assert await ask(scene, "PutItem", Item=item(ITEMS)) == {}
        await scene.on_each(scene.restart)
        await asyncio.sleep(2.5)
        assert not any(each.hosted_of(INDEXED)[0].may_serve for each in scene.nodes)
        reading = asyncio.ensure_future(ask(scene, "GetItem", Key=key(ITEMS)))
        assert await until(reading.done, 30)
    assert reading.result() in (None, {"Item": item(ITEMS)}), "a read has gone back in time"


async def reads_during_the_last_nodes_replay(scene):
    with slow_replays():
        await leave_one_node(scene, kill, wait_s=2.5)
        answer = await ask(scene, "GetItem", Key=key(ITEMS - 1))
    assert answer in (None, {"Item": item(ITEMS - 1)}), "a read has gone back in time"


@pytest.mark.parametrize("settings", [SMALL, {}], ids=["small", "large"])
@pytest.mark.parametrize("saved", [SAVED, 0], ids=["checkpoint", "no checkpoint"])
def test_the_last_node_answers_with_all_that_it_had_applied(saved, settings):
    tell(reads_after, saved, **settings)


@pytest.mark.parametrize("saved", [SAVED, 0], ids=["checkpoint", "no checkpoint"])
@pytest.mark.parametrize("restart", [signal, kill_during_the_replay, power_cut_after_a_write_back])
def test_other_stops_lose_no_applied_write_either(restart, saved):
    tell(lambda scene: reads_after(scene, restart), saved, **SMALL)


@pytest.mark.parametrize("settings", [SMALL, {}], ids=["small", "large"])
def test_a_power_cut_leaves_at_least_the_checkpoint(settings):
    tell(lambda scene: reads_after(scene, power_cut, range(SAVED, ITEMS + 1)), **settings)


def test_a_crash_loop_leaves_the_replay_to_a_leader():
    tell(lambda scene: reads_after(scene, crash_loop, (SAVED,)))


def test_a_damaged_log_leaves_the_writes_before_the_damage():
    async def restart(scene, last):
        (hosted,) = last.hosted_of(INDEXED)
        unsaved = last.node.log.read(hosted.partition_id, base_position(hosted.store) + 1, 1 << 20)
        batches = [each.position for each in unsaved if len(each.payload) > 1000]
        flip_entry(last, hosted.partition_id, batches[-1])
        await scene.restart(last)

    async def story(scene):
        await scene.world.write(80)  # a start would refuse damage in the newest segment
        await leave_one_node(scene, restart, state=HealthState.REPAIRING)
        (last,) = (each for each in scene.nodes if each.up)
        assert last.hosted_of(INDEXED)[0].health.faults == {Damage.LOG}
        assert await ask(scene, "GetItem", Key=key(1)) == {"Item": item(1)}
        assert await ask(scene, "GetItem", Key=key(1), ConsistentRead=True) is None
        items = (await ask(scene, "Query", **QUERY))["Items"]
        assert SAVED < len(items) < ITEMS
        assert items == list(map(item, range(len(items))))
        await asyncio.gather(*(scene.start(each) for each in scene.nodes if each.down))
        await scene.wait(lambda: last.hosted_of(INDEXED)[0].may_serve)
        assert last.hosted_of(INDEXED)[0].store.applied().items >= ITEMS

    tell(story, **SMALL)


def test_a_store_that_names_another_entry_than_the_log_commits_nothing():
    async def restart(scene, last):
        ends = {each.partition_id: (each.replica.epoch + 1, each.replica.last_position) for each in last.hosted_all()}
        with patch.object(LmdbStores, "last_applied", lambda _, partition, _replica: ends[partition]):
            await scene.restart(last)

    tell(lambda scene: reads_after(scene, restart, (SAVED,)))


def test_the_last_node_answers_no_read_before_its_replay_has_ended():
    tell(reads_during_the_last_nodes_replay)


def test_two_nodes_answer_while_their_roll_call_waits_for_the_third():
    async def story(scene):
        await leave_one_node(scene, kill)
        await scene.start(next(each for each in scene.nodes if each.down))
        await asyncio.sleep(4)
        assert await ask(scene, "GetItem", Key=key(1), ConsistentRead=True) is None
        assert await ask(scene, "GetItem", Key=key(1)) == {"Item": item(1)}

    tell(story, roll_call_seconds=600.0)


def test_no_read_is_answered_from_a_checkpoint_while_a_majority_runs():
    tell(reads_during_a_replay_that_will_end)


MUTANTS = Mutants(lambda _, story: tell(story))
MUTANTS.add(
    "a replaying replica refuses all reads",
    reads_after,
    "the last node does not answer",
    replaced(eventual_reads, "_is_eventual", lambda _: False),
)
MUTANTS.add(
    "a start forgets what was applied",
    reads_after,
    "applied writes are missing",
    replaced(starting, "_note_commits", lambda *_: None),
)
MUTANTS.add(
    "a replica answers before it has applied what is committed",
    reads_during_the_last_nodes_replay,
    "gone back in time",
    edited(EventualReads, "is_last_resort", "if is_catching_up or ", "if "),
)
MUTANTS.add(
    "a replaying replica answers beside a majority",
    reads_during_a_replay_that_will_end,
    "gone back in time",
    edited(EventualReads, "is_last_resort", "replica, now = ", "return True\n    replica, now = "),
)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS
