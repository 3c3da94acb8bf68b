"""A region that went back builds nothing on its stale items, and a region that is alone still serves."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST
from tests.simulation.healing.credits import (
    IN_TABLE,
    KEY,
    STRONG,
    adding,
    comparisons_held,
    credit,
    go_back,
    is_refusal,
    leader_in_west,
    once,
    refuses,
    seconds_of_update,
)
from tests.simulation.healing.world import HEALS_S, becomes, story
from tests.support.mutants.patches import edited, nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.dynamo import link_states
from trizone.replicator.compare import Comparer
from trizone.replicator.refills import Refills
from trizone.storagenode.state import items
from trizone.storagenode.upkeep.stale_items import StaleItemGuard

NEW = {"id": {"S": "new"}}
IF_NEW = {"ConditionExpression": "attribute_not_exists(id)"}
SELECT = f"SELECT * FROM {TABLE} WHERE id = 'ada'"
QUERY = {"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": KEY["id"]}}
PUTS = [{"Put": {**IN_TABLE, "Item": {"id": {"S": name}}}} for name in "stuvwxyz"]
REFUSED = [
    ("UpdateItem", adding(1)),
    ("PutItem", {"Item": NEW, **IF_NEW}),
    ("PutItem", {"Item": NEW, "Expected": {"id": {"Exists": False}}}),
    ("DeleteItem", {"Key": NEW, **IF_NEW}),
    ("GetItem", {"Key": KEY, **STRONG}),
    ("BatchGetItem", {"RequestItems": {TABLE: {"Keys": [KEY, NEW], **STRONG}}}),
    ("Query", QUERY | STRONG),
    ("Scan", STRONG),
    ("TransactWriteItems", {"TransactItems": PUTS[:1]}),
    ("TransactWriteItems", {"TransactItems": [*PUTS, {"Put": {"TableName": "local", "Item": NEW}}]}),
    ("TransactGetItems", {"TransactItems": [{"Get": {**IN_TABLE, "Key": KEY}}]}),
    ("TransactGetItems", {"TransactItems": [{"Get": {"TableName": name, "Key": KEY}} for name in (TABLE, "local")]}),
    ("ExecuteStatement", {"Statement": SELECT, **STRONG}),
    ("ExecuteStatement", {"Statement": f"UPDATE {TABLE} SET credit = credit + 1 WHERE id = 'ada'"}),
    ("ExecuteStatement", {"Statement": f"INSERT INTO {TABLE} VALUE {{'id': 'new'}}"}),
    ("ExecuteStatement", {"Statement": f"DELETE FROM {TABLE} WHERE id = 'ada' AND credit = 10"}),
    ("ExecuteTransaction", {"TransactStatements": [{"Statement": SELECT}]}),
]
SERVED = [
    ("PutItem", {"Item": {"id": {"S": "put"}}}),
    ("PutItem", {"Item": {"id": {"S": "returned"}}, "ReturnValues": "ALL_OLD"}),
    ("DeleteItem", {"Key": {"id": {"S": "1"}}}),
    ("ExecuteStatement", {"Statement": f"DELETE FROM {TABLE} WHERE id = '2'"}),
    ("BatchWriteItem", {"RequestItems": {TABLE: [{"PutRequest": {"Item": {"id": {"S": each}}}} for each in "bc"]}}),
    ("GetItem", {"Key": KEY}),
    ("Query", QUERY),
    ("Scan", {}),
    ("UpdateItem", adding(1) | {"TableName": "local"}),
    ("GetItem", {"TableName": "local", "Key": KEY, **STRONG}),
]


@story(tier=pytest.mark.extended)
async def test_a_restored_region_builds_nothing_on_its_stale_items(table):
    await table.regions.create(WEST, TableName="local")
    await go_back(table)
    with comparisons_held():
        await table.mend()
        assert is_refusal(await once(table, "UpdateItem", adding(1))), "it has not waited for the first contact"
        await becomes(table, WEST, EAST, "REFILLING")
        # All at once, so that the router joins plain writes with others, and gets with each other.
        requests = REFUSED + SERVED + 8 * [REFUSED[4]]
        replies = await asyncio.gather(*(once(table, *request) for request in requests))
        assert [request for request, reply in zip(requests, replies, strict=True) if not is_refusal(reply)] == SERVED
        assert [reply for reply in replies if reply.error and not is_refusal(reply)] == []
        batch = await once(table, "BatchExecuteStatement", {"Statements": [REFUSED[-4][1]]})
        assert "is being refilled" in batch.body["Responses"][0]["Error"]["Message"]
    await table.converges_to("ada", "3", "put", "returned", "b", "c")
    await table.call(WEST, "UpdateItem", **adding(1))
    await table.converges_to("ada", "3", "put", "returned", "b", "c")
    assert await credit(table, EAST) == 1011


@story()
async def test_plain_writes_pass_in_a_group_with_others(table):
    await go_back(table)
    with comparisons_held():
        await table.mend()
        await becomes(table, WEST, EAST, "REFILLING")
        table.regions.clusters[WEST].routers[0].turn_s = 0.01  # it reads the requests together
        forms = [{}, IF_NEW, {"ReturnValues": "ALL_OLD"}] * 4
        puts = [{"Item": {"id": {"S": f"item-{number}"}}, **form} for number, form in enumerate(forms)]
        replies = await asyncio.gather(*(once(table, "PutItem", put) for put in puts))
        assert list(map(is_refusal, replies)) == [form is IF_NEW for form in forms]
    written = [f"item-{number}" for number, form in enumerate(forms) if form is not IF_NEW]
    await table.converges_to("ada", "1", "2", "3", *written)


@story()
async def test_a_long_refill_refuses_through_splits_elections_and_restarts(table):
    await go_back(table)
    with comparisons_held():
        await table.mend()
        await asyncio.sleep(70)
        assert await refuses(table)
        await leader_in_west(table).crash()
        assert await refuses(table)
        await table.mend()
        await table.split(WEST)
        topology = table.regions.topology
        for _ in range(100):
            assert await refuses(table)
            await asyncio.sleep(0.1)
        assert len(topology(WEST).partitions_of(topology(WEST).table_named(TABLE).id)) == 2
        await table.stop(WEST)
        await table.mend()
        assert await refuses(table)
    await table.converges_to("ada", "1", "2", "3")
    assert await credit(table, WEST) == 1010


async def lose_contact_during_the_refill(table):
    await table.mend()
    await becomes(table, WEST, EAST, "REFILLING")
    table.cut(WEST)


@story()
async def test_a_refill_without_its_peer_refuses_until_it_ends(table):
    await go_back(table)
    with comparisons_held():
        await lose_contact_during_the_refill(table)
        await asyncio.sleep(130)
        assert await refuses(table), "it builds on a stale item"
        await leader_in_west(table).crash()
        assert await refuses(table)
        await table.stop(WEST)
        await table.regions.start()
        await asyncio.sleep(10)
        assert await refuses(table)
    await table.mend()
    await table.converges_to("ada", "1", "2", "3")
    assert await credit(table, WEST) == 1010


@story()
async def test_an_operator_accepts_the_loss_of_one_restore(table):
    await go_back(table)
    with comparisons_held():
        await lose_contact_during_the_refill(table)
        (link,) = table.replicator(WEST).table_links()
        assert link.explanation.endswith(f"run: trizone regions accept-loss {WEST}")
        assert list((await table.accept_loss(WEST)).tables) == [TABLE]
        await asyncio.sleep(1)
        assert not await refuses(table)
        copy = table.copy(WEST)
        await table.mend()
        await table.put(WEST, "lost")
        assert await table.arrives(EAST, "lost", HEALS_S)
        await table.restore(WEST, copy)
        await table.mend()
        await asyncio.sleep(10)
        assert await refuses(table), "it builds on a stale item"


@story()
async def test_a_failed_roll_call_is_recorded_although_its_replicator_dies_and_the_other_region_falls_silent(table):
    await go_back(table)
    with patch.object(Refills, "round", nothing_async):
        await table.mend()
        assert await until(lambda: refuses(table))
        await table.regions.clusters[WEST].replicators[0].crash()
    table.cut(WEST)
    await table.regions.start()
    await becomes(table, WEST, EAST, "REFILLING")
    await table.accept_loss(WEST)
    await asyncio.sleep(1)
    assert not await refuses(table)


@story()
async def test_the_delete_of_an_item_that_the_copy_lacks_is_not_lost(table):
    await go_back(table)
    with comparisons_held():
        await table.mend()
        await table.delete(WEST, "3")
    await table.converges_to("ada", "1", "2")


@story(EAST, WEST, SOUTH)
async def test_the_refusals_last_until_each_region_that_has_noticed_has_compared(table):
    await go_back(table)
    with comparisons_held(only_with=SOUTH):
        await table.mend()
        await becomes(table, WEST, SOUTH, "REFILLING")
        await asyncio.sleep(20)
        assert table.link(WEST, EAST).state == "INTACT"
        assert await refuses(table)
    await table.converges_to("ada", "1", "2", "3")
    assert not await refuses(table)


@story()
async def test_a_held_link_serves_also_during_its_next_refill(table):
    await go_back(table)
    with comparisons_held():
        await table.mend()
        await becomes(table, WEST, EAST, "REFILLING")
    compare = Comparer.compare

    async def undecided(*arguments):
        result = await compare(*arguments)
        result.undecided[WEST] = 1
        return result

    with patch.object(Comparer, "compare", undecided):
        await becomes(table, WEST, EAST, "HELD")
        await asyncio.sleep(1)
        assert not await refuses(table)
    while table.link(WEST, EAST).state != "INTACT":  # a later comparison decides all, and a new generation follows
        assert not await refuses(table)
    assert await credit(table, WEST) == 1010


@story()
async def test_after_a_start_updates_wait_for_the_first_contact_and_then_go_on_without_it(table):
    await table.stop(WEST)
    await table.mend()
    assert await seconds_of_update(table) < 3
    await table.stop(WEST)
    table.cut(WEST)
    await table.regions.start()
    update = asyncio.ensure_future(seconds_of_update(table))
    await table.put(WEST, "plain")
    await asyncio.sleep(1)
    assert not update.done()
    assert await update < 8


@story()
async def test_the_restart_of_one_node_delays_no_update(table):
    table.cut(WEST)
    for node in table.regions.clusters[WEST].nodes * 2:
        await node.crash()
        await table.regions.start()
        assert await until(lambda: leader_in_west(table))
        for _ in range(20):
            assert await seconds_of_update(table) < 1
            await asyncio.sleep(0.1)


MUTANTS = Mutants(lambda seed, test: test(seed=seed), seeds=range(1, 3))
MUTANTS.add(
    "serve once the other region is silent",
    test_a_refill_without_its_peer_refuses_until_it_ends,
    "it builds on a stale item",
    edited(StaleItemGuard, "admission", "or awaits_comparison(table, entry)", ""),
)
MUTANTS.add(
    "let an accepted loss cover the next restore",
    test_an_operator_accepts_the_loss_of_one_restore,
    "it builds on a stale item",
    edited(link_states, "after_rollback", ", is_loss_accepted=False", ""),
)
MUTANTS.add(
    "delete nothing where the copy lacks the item",
    test_the_delete_of_an_item_that_the_copy_lacks_is_not_lost,
    "deleted items are back",
    replaced(items, "_deletes_nothing", lambda *_: False),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
