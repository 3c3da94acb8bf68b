"""A region notices a restore while no other answers. If nothing shows it, the refill saves what it has overwritten."""

import asyncio

import pytest

from tests.simulation.harness.linked_regions import EAST, SOUTH, WEST
from tests.simulation.healing.credits import (
    KEY,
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
from tests.simulation.healing.world import becomes, story
from tests.support.mutants.patches import edited, nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.autoadmin.archive import forks
from trizone.autoadmin.catalog import copied_files
from trizone.cluster.catalog.copied_files import COPIED_TABLES
from trizone.dynamo import link_states
from trizone.replicator.copied_tables import CopiedTables
from trizone.replicator.link import Link
from trizone.replicator.removed_items import RemovedItems
from trizone.storagenode.core import copied_files as node_files
from trizone.storagenode.upkeep.stale_items import StaleItemGuard
from trizone.toolkit.client.link_status import links_in_trouble

COMMAND = f"trizone regions accept-loss {WEST}"
STALE, NEEDLESS, UNSAVED = "it builds on a stale item", "it waits without need", "a version is not saved"
RECOVERY = {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}}


async def start_alone(table, seconds=8):
    """Start the west without contact, and wait until a start without evidence would be over."""
    table.cut(WEST)
    await table.regions.start()
    assert await until(lambda: leader_in_west(table))
    await asyncio.sleep(seconds)


def shown(table):
    """What the status of the cluster and that of the regions say about the west's links."""
    topology = table.regions.topology(WEST)
    links = links_in_trouble([each.table for each in topology.tables.values()], topology.records)
    return [link.explanation for link in (*links, *table.replicator(WEST).table_links())]


async def saved_credits(table):
    saved = [item for region in table.names for item in await table.overwritten(region)]
    return [int(item["credit"]["N"]) for item in saved if item["id"] == KEY["id"]]


@story(tier=pytest.mark.extended)
async def test_a_region_on_copied_files_waits_for_another(table):
    await go_back(table, as_files=True)
    await start_alone(table)
    reply = await once(table, "UpdateItem", adding(1))
    assert is_refusal(reply), STALE
    assert [COMMAND in text for text in (reply.body["message"], *shown(table))] == [True] * 3
    await table.mend()
    await table.call(WEST, "UpdateItem", **adding(1))
    await table.converges_to("ada", "1", "2", "3")
    assert await credit(table, EAST) == 1011


@story()
async def test_the_wait_outlasts_restarts_splits_and_a_silent_auto_admin(table):
    await go_back(table, as_files=True)
    west = table.regions.clusters[WEST]
    table.cut(WEST)
    for member in west.members:
        if member not in west.auto_admins:
            member.start()
    await asyncio.sleep(15)
    assert await refuses(table), STALE
    await start_alone(table, 100)
    await table.split(WEST)
    assert await until(lambda: len(table.leaders(WEST)) == 2)
    await table.stop(WEST)
    await start_alone(table)
    assert await refuses(table), STALE


@story()
async def test_a_region_that_is_restored_with_a_zone_down_waits_and_is_refilled(table):
    await go_back(table, as_files=True)
    west = table.regions.clusters[WEST]
    table.cut(WEST)
    for member in west.members:
        if member is not west.nodes[0]:
            member.start()
    await asyncio.sleep(15)
    assert await refuses(table), STALE
    table.regions.network.mend()
    await table.call(WEST, "UpdateItem", **adding(1))
    assert await credit(table, WEST) == 1011


@story()
async def test_an_operator_ends_the_wait_for_good_and_the_refill_saves_what_loses(table):
    await go_back(table, as_files=True)
    await start_alone(table)
    assert list((await table.accept_loss(WEST)).tables) == ["songs"]
    assert not (await table.accept_loss(WEST)).tables
    await table.stop(WEST)
    await start_alone(table)
    assert not (await once(table, "UpdateItem", adding(1))).error, NEEDLESS
    await table.mend()
    await table.converges_to("ada", "1", "2", "3")
    assert (await credit(table, EAST), await saved_credits(table)) == (11, [1010])


@story()
async def test_a_moved_region_serves_after_one_contact_and_then_restarts_alone(table):
    await table.stop(WEST)
    await table.restore(WEST, table.copy(WEST), as_files=True)
    await table.mend()
    assert await seconds_of_update(table) < 3
    await asyncio.sleep(3)
    await table.stop(WEST)
    await start_alone(table)
    assert not await refuses(table), NEEDLESS
    assert not table.link(WEST, EAST).generation, "a healthy link was refilled"


@story()
async def test_a_lone_region_moves_its_nodes_one_by_one_without_a_wait(table):
    table.cut(WEST)
    for node in table.regions.clusters[WEST].nodes:
        await table.stop(WEST)
        node.disk.become_copy()
        await start_alone(table)
        assert not await refuses(table), NEEDLESS
    assert COPIED_TABLES.name not in table.regions.topology(WEST).records


@story()
async def test_the_archive_shows_the_restore_of_volume_snapshots(table):
    await table.call(WEST, "UpdateContinuousBackups", **RECOVERY)
    await asyncio.sleep(3)
    await table.stop(WEST)
    await start_alone(table)
    assert not await refuses(table), NEEDLESS
    await table.mend()
    await go_back(table)
    await start_alone(table, 0)
    assert is_refusal(await once(table, "UpdateItem", adding(1))), STALE


@story(tier=pytest.mark.extended)
async def test_a_refill_saves_the_versions_that_lose_to_writes_before_the_first_contact(table):
    await go_back(table)
    await start_alone(table, 0)
    for _ in range(2):
        await table.call(WEST, "UpdateItem", **adding(1))
    await table.call(WEST, "DeleteItem", Key={"id": {"S": "1"}}, ConditionExpression="attribute_exists(id)")
    await table.mend()
    await table.converges_to("ada", "2", "3")
    assert await saved_credits(table) == [1010], UNSAVED
    assert {item["id"]["S"] for item in await table.overwritten(EAST)} == {"ada", "1"}


@story()
async def test_a_partition_that_was_idle_after_the_copy_overwrites_nothing_unsaved(table):
    """Only the other partition fails its roll call."""
    await table.call(WEST, "UpdateItem", **adding(10))
    await table.put(WEST, *map(str, range(12)))
    await table.split(WEST)
    assert await until(lambda: len(table.leaders(WEST)) == 2 and table.is_at_rest())
    (other,) = (hosted.keys for hosted in table.leaders(WEST) if table.row_key("ada") not in hosted.keys)
    await asyncio.sleep(3)
    copy = table.copy(WEST)
    await table.put(WEST, next(id_ for id_ in map(str, range(12)) if table.row_key(id_) in other), value="lost")
    assert await until(table.is_at_rest)
    await table.restore(WEST, copy)
    await table.call(EAST, "UpdateItem", **adding(1000))
    await start_alone(table, 0)
    await table.call(WEST, "UpdateItem", **adding(1))
    await table.mend()
    await table.converges_to("ada", *map(str, range(12)))
    assert await saved_credits(table) == [1010], UNSAVED


@story(EAST, WEST, SOUTH)
async def test_a_third_region_saves_its_version_when_the_refill_is_passed_on(table):
    """Only the south has the credit 1,015, and it gets the west's update from the east."""
    await go_back(table)
    table.cut(SOUTH)
    await table.call(SOUTH, "UpdateItem", **adding(5))
    await start_alone(table, 0)
    await table.call(WEST, "UpdateItem", **adding(1))
    with comparisons_held(only_with=SOUTH):
        table.regions.network.mend()
        table.cut(SOUTH)
        await becomes(table, EAST, WEST, "REFILLING")
        await becomes(table, EAST, WEST, "INTACT")
    table.regions.network.mend()
    table.cut(SOUTH, WEST)
    assert await until(lambda: table.rows(SOUTH) == table.rows(EAST), 60, 0.5)
    assert await saved_credits(table) == [1010, 1015], UNSAVED


@story()
async def test_overwritten_items_are_saved_whatever_their_number_and_size(table):
    ids = [f"item-{number}" for number in range(12)]
    copy = table.copy(WEST)
    await table.put(EAST, *ids, value="x" * 200_000)
    await table.converges_to(*ids)
    await table.restore(WEST, copy)
    await start_alone(table, 0)
    await table.put(WEST, *ids)
    await table.mend()
    await table.converges_to(*ids)
    assert sorted(item["id"]["S"] for item in await table.overwritten(EAST)) == sorted(ids)


MUTANTS = Mutants(lambda seed, test: test(seed=seed), seeds=range(1, 3))
WAITS = test_a_region_on_copied_files_waits_for_another
OUTLASTS = test_the_wait_outlasts_restarts_splits_and_a_silent_auto_admin

MUTANTS.add("take a copy for its original", WAITS, STALE, replaced(node_files, "_is_same", lambda *_: True))
MUTANTS.add(
    "serve until auto-admin has judged",
    OUTLASTS,
    STALE,
    edited(StaleItemGuard, "admission", "self._node, self._copy", 'self._node, ""'),
)
MUTANTS.add(
    "wait for the copy of a single node",
    test_a_lone_region_moves_its_nodes_one_by_one_without_a_wait,
    NEEDLESS,
    edited(copied_files, "_is_majority", "2 * len(nodes & some)", "4 * len(nodes & some)"),
)
MUTANTS.add(
    "never confirm a copy",
    test_a_moved_region_serves_after_one_contact_and_then_restarts_alone,
    NEEDLESS,
    replaced(CopiedTables, "round", nothing_async),
)
MUTANTS.add(
    "ignore the archive",
    test_the_archive_shows_the_restore_of_volume_snapshots,
    STALE,
    replaced(forks, "with_all_tables_copied", lambda _catalog, base: base),
)
MUTANTS.add(
    "overwrite without saving",
    test_a_refill_saves_the_versions_that_lose_to_writes_before_the_first_contact,
    UNSAVED,
    replaced(RemovedItems, "save_overwritten", nothing_async),
)
MUTANTS.add(
    "send before the other partitions' roll calls",
    test_a_partition_that_was_idle_after_the_copy_overwrites_nothing_unsaved,
    UNSAVED,
    replaced(Link, "_awaits_siblings", lambda _: False),
)
MUTANTS.add(
    "tell a third region nothing of the restore",
    test_a_third_region_saves_its_version_when_the_refill_is_passed_on,
    UNSAVED,
    edited(link_states, "with_result", "_union(owing.owed_for, link.went_back)", "()"),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
