"""While two zones are down, the last node answers eventually consistent reads, although it cannot end its replay."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.custody.driver import CONSTANTS, SEED, SETTINGS, Scene
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.waiting import until
from trizone.storagenode.replicas.health import HealthState
from trizone.storagenode.replicas.loader import EntryLoader
from trizone.storagenode.serving import eventual_reads
from trizone.storagenode.serving.eventual_reads import EventualReads
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints

pytestmark = pytest.mark.extended

INDEXED = "indexed"
ITEMS = 400
"""A query of so many items takes several slices."""
GROUP = {"S": "all"}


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


def tell(story, **settings):
    async def main(world):
        scene = Scene(world, None)
        await world.start((TABLE,))
        await ask(scene, "CreateTable", **DEFINITION)
        await world.settle()
        for first in range(0, ITEMS, 25):
            puts = [{"PutRequest": {"Item": item(number)}} for number in range(first, first + 25)]
            assert await ask(scene, "BatchWriteItem", RequestItems={INDEXED: puts}) == {"UnprocessedItems": {}}
        await asyncio.sleep(6)
        await story(scene)

    with lowered(CONSTANTS):
        run(SEED, main, expected_errors=("",), **{**SETTINGS, **settings})


async def leave_one_node(scene, how):
    """Restart the last node, whose log ends with a write that is not committed."""
    last = next(each for each in scene.nodes if each.hosted_of(INDEXED)[0].serving)
    end = last.hosted_of(INDEXED)[0].replica.last_position
    await asyncio.gather(*(scene.stop(each) for each in scene.nodes if each is not last))
    assert await ask(scene, "PutItem", Item=item(ITEMS)) is None
    assert last.hosted_of(INDEXED)[0].replica.durable > end
    if how == "signal":
        await scene.abort(last)
    else:
        await scene.stop(last, power_lost=how == "power cut")
        await scene.start(last)
    await asyncio.sleep(4)
    assert last.hosted_of(INDEXED)[0].health.state is HealthState.REPLAYING


async def reads_after(scene, how="kill"):
    await leave_one_node(scene, how)
    assert await ask(scene, "GetItem", Key=key(1)) == {"Item": item(1)}, "the last node does not answer"
    assert await ask(scene, "GetItem", Key=key(ITEMS)) == {}
    batch = await ask(scene, "BatchGetItem", RequestItems={INDEXED: {"Keys": [key(2), key(ITEMS)]}})
    assert batch == {"Responses": {INDEXED: [item(2)]}, "UnprocessedKeys": {}}
    committed = list(map(item, range(ITEMS)))
    for source in ({}, {"IndexName": "local"}, {"IndexName": "global"}):
        assert (await ask(scene, "Query", **QUERY, **source))["Items"] == committed
        assert (await ask(scene, "Scan", **source))["Items"] == committed
    assert await ask(scene, "GetItem", Key=key(1), ConsistentRead=True) is None
    assert await ask(scene, "Query", **QUERY, ConsistentRead=True) is None


async def reads_during_a_replay_that_will_end(scene):
    load = EntryLoader._load

    async def slowly(*given):
        await asyncio.sleep(4)
        await load(*given)

    with patch.object(Checkpoints, "may_begin", False), patch.object(EntryLoader, "_load", slowly):
        assert await ask(scene, "PutItem", Item=item(ITEMS)) == {}
        await scene.on_each(scene.restart)
        await asyncio.sleep(2.5)
        assert not any(each.hosted_of(INDEXED)[0].may_serve for each in scene.nodes)
        reading = asyncio.ensure_future(ask(scene, "GetItem", Key=key(ITEMS)))
        assert await until(reading.done, 30)
    assert reading.result() in (None, {"Item": item(ITEMS)}), "a read has gone back in time"


@pytest.mark.parametrize("how", ["kill", "power cut", "signal"])
def test_the_last_node_answers_from_committed_writes_alone(how):
    tell(lambda scene: reads_after(scene, how))


def test_a_small_store_answers_after_a_power_cut():
    tell(lambda scene: reads_after(scene, "power cut"), large_store_bytes=1 << 30)


def test_two_nodes_answer_while_their_roll_call_waits_for_the_third():
    async def story(scene):
        await leave_one_node(scene, "kill")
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
    "a replaying replica answers beside a majority",
    reads_during_a_replay_that_will_end,
    "gone back in time",
    edited(EventualReads, "is_last_resort", "replica, now = ", "return True\n    replica, now = "),
)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS
