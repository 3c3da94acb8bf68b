"""What the service writes late, from old state, loses to all that clients have written since."""

import asyncio
from contextlib import contextmanager
from unittest.mock import AsyncMock, create_autospec, patch

import pytest

from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST
from tests.simulation.healing.new_stamps import STAMPS_A_COMMIT, STAMPS_AN_EXPIRY
from tests.simulation.healing.world import HEALS_S, becomes, story
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.errors import unavailable
from trizone.replicator.apply import RegionApplier
from trizone.replicator.horizon import Horizon
from trizone.replicator.service import Replicator
from trizone.router.apis.dynamodb import update_time_to_live
from trizone.storagenode.feeds.regions import Regions
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.state import regional
from trizone.storagenode.state.changes import regional_reads
from trizone.storagenode.state.regional import Regional
from trizone.storagenode.upkeep.stale_items import StaleItemGuard

RECEIPTS = "receipts"
PATIENT = {"region_retention": 1000.0}
"""No link breaks, so no comparison takes part."""


async def values(table, region, name=TABLE):
    found = await table.call(region, "Scan", TableName=name, ConsistentRead=True)
    return {item["id"]["S"]: item["value"]["S"] for item in found["Items"]}


async def ends_with(table, **wanted):
    assert await until(lambda: not any(map(table.has_locks, table.names)), HEALS_S, 0.5), "items stay locked"
    await table.converges_to(*wanted)
    assert await values(table, EAST) == wanted, "writes are lost"


# --- expiry ---


async def renew_during_an_outage(table, *, is_stopped=True):
    """Leave the west stopped or cut off, with four sessions that have ended. The east has renewed or deleted three."""
    await table.put(WEST, "renewed", "ended", lives_s=5)
    await table.put(EAST, "permanent", "deleted", lives_s=5)
    await table.converges_to("renewed", "ended", "permanent", "deleted")
    if is_stopped:
        await table.stop(WEST)
    else:
        table.cut(WEST)
    await table.put(EAST, "renewed", lives_s=86_400)
    await table.call(EAST, "UpdateItem", Key={"id": {"S": "permanent"}}, UpdateExpression="REMOVE ends")
    await table.delete(EAST, "deleted")
    await asyncio.sleep(6)


@story(tier=pytest.mark.extended, nodes=PATIENT)
async def test_an_expiry_removes_no_later_version(table):
    await renew_during_an_outage(table, is_stopped=False)
    assert not table.rows(WEST), "a region that is cut off expires nothing"
    await table.mend()
    await table.converges_to("renewed", "permanent")
    await table.forgets_tombstones()
    await table.converges_to("renewed", "permanent")


@pytest.mark.parametrize("nodes", [PATIENT, {}], ids=["catches up", "is refilled"])
@pytest.mark.slow
def test_a_region_that_returns_to_two_others_spares_renewed_items(nodes):
    @story(EAST, WEST, SOUTH, nodes=nodes)
    async def returns(table):
        await renew_during_an_outage(table)
        table.regions.network.between_regions = 0.3
        await table.mend()
        await table.converges_to("renewed", "permanent")

    returns()


@story(nodes=PATIENT)
async def test_a_region_that_catches_up_quickly_reports_no_expiry_of_a_renewed_item(table):
    await renew_during_an_outage(table)
    table.regions.network.between_regions = 0.3
    expire = create_autospec(Regional.expire, side_effect=Regional.expire)
    with patch.object(Regional, "expire", expire):
        await table.mend()
        await table.converges_to("renewed", "permanent")
    assert not expire.called


async def turn_expiry_off_during_an_outage(table):
    await table.put(EAST, "kept", lives_s=5)
    await table.converges_to("kept")
    await table.stop(WEST)
    with patch.object(update_time_to_live, "CHANGE_SECONDS_MIN", 0):
        await table.call(EAST, "UpdateTimeToLive", TimeToLiveSpecification={"Enabled": False, "AttributeName": "ends"})


@story(nodes=PATIENT)
async def test_a_region_that_returns_without_its_auto_admin_expires_nothing_under_its_old_setting(table):
    await turn_expiry_off_during_an_outage(table)
    west = table.regions.clusters[WEST]
    for member in west.members:
        if member not in west.auto_admins:
            member.start()
    await asyncio.sleep(45)
    assert any(hosted.partition.roll_call.term for hosted in table.leaders(WEST)), "no roll call has passed"
    without_catalog = AsyncMock(return_value=regions_pb2.ExchangeReply())
    with patch.object(table.replicator(EAST).membership, "_answer_exchange", without_catalog):
        await asyncio.sleep(30)
    await table.mend()
    await table.converges_to("kept")


@story(nodes=PATIENT)
async def test_a_region_that_returns_learns_first_that_expiry_was_turned_off(table):
    await turn_expiry_off_during_an_outage(table)
    table.cut(WEST)
    await table.regions.start()
    await asyncio.sleep(15)
    table.regions.network.between_regions = 0.3
    await table.mend()
    await table.put(WEST, "after")
    await asyncio.sleep(5)
    await table.converges_to("kept", "after")


@story(nodes={"region_retention": 20.0})
async def test_a_region_that_starts_alone_expires_items_after_the_retention(table):
    await table.put(WEST, "session", lives_s=1)
    await table.stop(WEST)
    table.cut(WEST)
    await table.regions.start()
    assert await until(lambda: table.leaders(WEST) and not table.rows(WEST), 30, 0.5)


@story(nodes=PATIENT)
async def test_the_tombstone_of_an_old_item_stays_until_every_region_has_it(table):
    """The horizon is past the item's stamp. The east neither expires the item, nor takes the west's expiry."""
    await table.put(EAST, "old", lives_s=4)
    await table.converges_to("old")
    await table.put(WEST, "later")
    await table.converges_to("old", "later")
    for node in table.regions.clusters[EAST].nodes:
        node.node.upkeep.expiry._may_expire = lambda _: False
    with patch.object(RegionApplier, "_apply", AsyncMock(side_effect=unavailable("full"))):
        assert await until(lambda: table.has_tombstones(WEST))
        assert not await until(lambda: not table.has_tombstones(WEST), 10, 0.5), "a tombstone goes too early"
    await table.converges_to("later")
    await table.forgets_tombstones()


# --- transactions ---


@contextmanager
def commits_held():
    """Let no partition end a transaction within the block."""
    write = WriteHandler.write

    def held(handler, hosted, responder, defer):
        if responder.request.WhichOneof("operation") not in ("finish", "commits"):
            return write(handler, hosted, responder, defer)
        responder.refuse(hosted.not_serving())
        return False

    with patch.object(WriteHandler, "write", held):
        yield


async def decide_a_transaction(table):
    """Within `commits_held`, have the west decide to put "paid", "unseen" and "new", and to delete "closed"."""
    await table.regions.create(WEST, TableName=RECEIPTS)
    await table.put(EAST, "paid", "unseen", "closed", value="before")
    await table.converges_to("paid", "unseen", "closed")
    puts = [(TABLE, "paid"), (TABLE, "unseen"), (TABLE, "new"), (RECEIPTS, "receipt")]
    actions = [{"Put": {"TableName": name, "Item": {"id": {"S": id_}, "value": {"S": "late"}}}} for name, id_ in puts]
    actions.append({"Delete": {"TableName": TABLE, "Key": {"id": {"S": "closed"}}}})
    call = table.regions.clients[WEST].call_once("TransactWriteItems", {"TransactItems": actions})
    table.regions.clusters[WEST].start_work(call)
    await asyncio.sleep(1)
    assert table.has_locks(WEST)


@story(tier=pytest.mark.extended, nodes=PATIENT)
async def test_a_late_commit_is_applied_whole_and_replaces_no_later_write(table):
    with commits_held():
        await decide_a_transaction(table)
        await table.stop(WEST)
    await table.put(EAST, "paid", "closed", value="after")
    await asyncio.sleep(3)
    await table.mend()
    await ends_with(table, paid="after", closed="after", unseen="late", new="late")
    assert await values(table, WEST, RECEIPTS) == {"receipt": "late"}


@story(nodes=PATIENT)
async def test_no_tombstone_goes_that_a_pending_commit_must_meet(table):
    with commits_held():
        await decide_a_transaction(table)
        await table.put(EAST, "other")
        await table.delete(EAST, "other")
        assert not await until(lambda: not table.has_tombstones(EAST), 15, 0.5), "a tombstone goes too early"
    await ends_with(table, paid="late", unseen="late", new="late")
    await table.forgets_tombstones()


@story(nodes=PATIENT)
async def test_a_restored_region_repeats_a_commit_without_harm(table):
    """The first commit was replicated long ago, and the tombstones of later deletes no longer exist."""
    with commits_held():
        await decide_a_transaction(table)
        copy = table.copy(WEST)
    await ends_with(table, paid="late", unseen="late", new="late")
    await table.put(EAST, "paid", "closed", value="after")
    await table.delete(EAST, "new")
    await table.forgets_tombstones()
    await table.restore(WEST, copy)
    with commits_held():
        await table.mend()
        await becomes(table, WEST, EAST, "REFILLING")
        await asyncio.sleep(3)
    await ends_with(table, paid="after", closed="after", unseen="late")
    assert await table.saved(WEST) == {"new"}


@story(nodes=PATIENT)
async def test_a_refill_waits_for_the_commit_of_an_item_that_no_region_has_yet(table):
    """Only "new" differs, and only after its commit. No lock would stop a comparison that came earlier."""
    await table.regions.create(WEST, TableName=RECEIPTS)
    actions = [
        {"Put": {"TableName": name, "Item": {"id": {"S": "new"}, "value": {"S": "late"}}}} for name in (TABLE, RECEIPTS)
    ]
    with commits_held():
        call = table.regions.clients[WEST].call_once("TransactWriteItems", {"TransactItems": actions})
        table.regions.clusters[WEST].start_work(call)
        assert await until(lambda: table.has_locks(WEST))
        await asyncio.sleep(0.5)
        copy = table.copy(WEST)
    await ends_with(table, new="late")
    await table.delete(EAST, "new")
    await table.forgets_tombstones()
    await table.restore(WEST, copy)
    with commits_held():
        await table.mend()
        await becomes(table, WEST, EAST, "REFILLING")
        await asyncio.sleep(3)
    await ends_with(table)


# --- mutants ---

MUTANTS = Mutants(lambda seed, test: test(seed=seed), seeds=range(1, 3))
APART, LOST, BACK, EARLY = "do not converge", "writes are lost", "deleted items are back", "goes too early"

MUTANTS.add("stamp an expiry anew", test_an_expiry_removes_no_later_version, LOST, STAMPS_AN_EXPIRY)
MUTANTS.add(
    "stamp a commit anew", test_a_late_commit_is_applied_whole_and_replaces_no_later_write, LOST, STAMPS_A_COMMIT
)
MUTANTS.add(
    "expire before the first contact",
    test_a_region_that_returns_learns_first_that_expiry_was_turned_off,
    LOST,
    edited(StaleItemGuard, "may_expire", "self._expires_from", "0"),
)
MUTANTS.add(
    "expire although the settings were not taken over",
    test_a_region_that_returns_without_its_auto_admin_expires_nothing_under_its_old_setting,
    LOST,
    replaced(Replicator, "_lacks_settings_of", lambda *_: False),
)
MUTANTS.add(
    "age a tombstone by its stamp alone",
    test_the_tombstone_of_an_old_item_stays_until_every_region_has_it,
    EARLY,
    edited(Horizon, "_settled_here", "LogPoint(state.applied, state.clock)", "LogPoint(state.applied, 0)"),
)
MUTANTS.add(
    "let the horizon pass a lock",
    test_no_tombstone_goes_that_a_pending_commit_must_meet,
    EARLY,
    edited(Regions, "_state", "partition.marks.values()", "()"),
)
MUTANTS.add(
    "take a repeated commit as a change",
    test_a_restored_region_repeats_a_commit_without_harm,
    BACK,
    edited(regional, "_may_be_deleted", "bool(row.clock)", "False"),
)
MUTANTS.add(
    "judge a repeated commit by its position",
    test_a_restored_region_repeats_a_commit_without_harm,
    APART,
    edited(regional_reads, "range_of", "not header.flags & codec.COMMITTED_LATE", "True"),
)
MUTANTS.add(
    "compare before earlier transactions end",
    test_a_refill_waits_for_the_commit_of_an_item_that_no_region_has_yet,
    APART,
    edited(Regions, "_may_compare", "return not awaited", "return True"),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
