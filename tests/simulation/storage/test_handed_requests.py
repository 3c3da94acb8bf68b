"""A replica that meets a stale page hands the request to a healthy one, and is repaired. No client sees an error."""

import asyncio
from itertools import product
from random import Random

import pytest

from tests.simulation.harness.replicas import checkpointed, follower, leader, numbers, replica
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.scenarios.damaged_pages import DROPPED_ROW, KEYS, STALE_LEAF, Counters, damaged_at, newest_row
from tests.support.damage.pages import Pages, put_back
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.storagenode.replicas.young_stores import YOUNG_SECONDS

pytestmark = pytest.mark.extended

KEY = {"id": {"S": KEYS[0]}}
ITEM = {"TableName": TABLE, "Key": KEY}
STRONG = {"ConsistentRead": True}
ADD = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
IS_TWO = {"ConditionExpression": "n = :two", "ExpressionAttributeValues": {":two": {"N": "2"}}}
OLD = {"ReturnValues": "ALL_OLD"}
BY_KEY = {"TableName": TABLE, "KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": KEY["id"]}}
REQUESTS = {
    "get": ("GetItem", ITEM | STRONG, 2),
    "batch get": ("BatchGetItem", {"RequestItems": {TABLE: {"Keys": [KEY], **STRONG}}}, 2),
    "query": ("Query", BY_KEY | STRONG, 2),
    "reverse query": ("Query", BY_KEY | STRONG | {"ScanIndexForward": False}, 2),
    "scan": ("Scan", {"TableName": TABLE, **STRONG}, 2),
    "transactional get": ("TransactGetItems", {"TransactItems": [{"Get": ITEM}]}, 2),
    "update": ("UpdateItem", ITEM | ADD | OLD, 3),
    "put": ("PutItem", {"TableName": TABLE, "Item": KEY | {"n": {"N": "7"}}, **OLD}, 7),
    "conditional delete": ("DeleteItem", ITEM | IS_TWO | OLD, None),
    "transaction": ("TransactWriteItems", {"TransactItems": [{"Update": ITEM | ADD}]}, 3),
}
"""Each with the count that it leaves. Any item that it returns must have the count 2."""


def counts_in(body):
    """Return the counts of all items in a reply that have the key."""
    if isinstance(body, dict) and body.get("id") == KEY["id"]:
        return [int(body["n"]["N"])]
    parts = body.values() if isinstance(body, dict) else body if isinstance(body, list) else ()
    return [count for part in parts for count in counts_in(part)]


async def damage_the_count(world, name, damage, *, in_checkpoint):
    """Count every item to 1 and the first to 2, and damage the leaf with that item on one node."""
    counters, node = Counters(world.client), world.node(name)
    await asyncio.gather(*map(counters.add, KEYS))
    await asyncio.sleep(YOUNG_SECONDS + 1)
    await checkpointed(hosted := replica(world, name))
    (path,) = node.folder.glob("partitions/*/data.mdb")
    older, rows = Pages(path.read_bytes()), dict(hosted.store.scan(b"", b""))
    await counters.add(KEYS[0])
    await world.settle()
    if in_checkpoint:
        await checkpointed(hosted)
    newest = newest_row(hosted, rows)
    node.store_disk.note_damage(path)
    put_back(path, damaged_at(newest, Pages(path.read_bytes()), older, damage, Random(1)))


CIRCUMSTANCES = list(product((STALE_LEAF, DROPPED_ROW), (False, True), (False, True)))
"""The damage, whether the checkpoint has it too, and whether a zone is down."""


@pytest.mark.parametrize("turn", tiered([0], slow=range(len(CIRCUMSTANCES))))
@pytest.mark.parametrize("name", REQUESTS)
def test_the_first_attempt_gets_the_right_answer_from_a_damaged_leader(name, turn):
    operation, body, count = REQUESTS[name]
    damage, in_checkpoint, is_zone_down = CIRCUMSTANCES[(list(REQUESTS).index(name) + turn) % len(CIRCUMSTANCES)]

    async def story(world):
        await world.start()
        victim = leader(world)
        await damage_the_count(world, victim, damage, in_checkpoint=in_checkpoint)
        if is_zone_down:
            await world.node(follower(world)).crash()
        reply = await world.client.call_once(operation, body)
        assert not reply.error
        assert counts_in(reply.body) == ([] if operation == "TransactWriteItems" else [2])
        assert await until(lambda: numbers(world, victim)[3], 30), "no repair"
        world.cluster.start()
        await world.settle()
        assert counts_in((await world.client.call_once("GetItem", ITEM | STRONG)).body) == [count] * bool(count)
        world.check()

    run(turn + 1, story)


def test_no_eventually_consistent_read_gets_an_error_or_a_lost_count():
    async def story(world):
        await world.start()
        victim = leader(world)  # a router without a zone asks it first
        await damage_the_count(world, victim, STALE_LEAF, in_checkpoint=True)
        reads = (world.client.call_once("GetItem", {"TableName": TABLE, "Key": {"id": {"S": key}}}) for key in KEYS)
        replies = await asyncio.gather(world.client.call_once("GetItem", ITEM), *reads)
        assert [int(reply.body["Item"]["n"]["N"]) for reply in replies] == [2, 2] + [1] * (len(KEYS) - 1)
        assert await until(lambda: numbers(world, victim)[3], 30), "no repair"

    run(1, story)


@pytest.mark.parametrize("damage", [STALE_LEAF, DROPPED_ROW])
def test_a_follower_does_not_apply_a_write_to_a_damaged_page(damage):
    async def story(world):
        await world.start()
        victim = follower(world)
        await damage_the_count(world, victim, damage, in_checkpoint=True)
        assert not (await world.client.call_once("UpdateItem", ITEM | ADD)).error
        assert await until(lambda: numbers(world, victim)[3], 5), "no repair"
        await world.settle()
        world.check()

    run(1, story)
