"""Strong tables at the edges of their life cycle, one scripted step at a time."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.faults.journals import order_detach, owned_journals
from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST, run
from tests.support.waiting import until
from trizone.cluster.clients.changes import CatalogChanges
from trizone.cluster.requests.call import StalePlanError
from trizone.cluster.requests.executor import Executor
from trizone.replicator.strong import journal
from trizone.replicator.strong.applier import JournalApplier
from trizone.replicator.strong.store import JournalStore

pytestmark = pytest.mark.extended

STRONG = {
    "TableName": TABLE,
    "MultiRegionConsistency": "STRONG",
    "ReplicaUpdates": [{"Create": {"RegionName": WEST}}, {"Create": {"RegionName": SOUTH}}],
}


def story(function):
    def test():
        run(function, EAST, WEST, SOUTH)

    return test


async def strong_table(regions):
    await regions.start()
    await regions.create(EAST)
    await regions.clients[EAST].call("UpdateTable", STRONG)
    active = dict.fromkeys(regions.clusters, "ACTIVE")
    assert await until(lambda: all(regions.states(region) == active for region in regions.clusters), step=0.05)


def put(regions, region, name, **more):
    return regions.clients[region].call_once("PutItem", {"TableName": TABLE, "Item": {"id": {"S": name}, **more}})


def journal_of(regions, region):
    (found,) = owned_journals(regions.clusters[region])
    return found


@pytest.mark.rotating
@story
async def test_a_batch_that_is_planned_again_writes_its_strong_members_once(regions):
    await strong_table(regions)
    await regions.create(EAST, TableName="plain")
    assert await until(lambda: regions.topology(EAST).table_named("plain").status == "ACTIVE", step=0.05)
    submit, stale = Executor.submit, [StalePlanError()]

    def stale_once(executor, call, done):
        done(stale.pop()) if stale and call.table.name == "plain" else submit(executor, call, done)

    puts = [{"PutRequest": {"Item": {"id": {"S": name}}}} for name in "ab"]
    with patch.object(Executor, "submit", stale_once):
        reply = await regions.clients[EAST].call_once("BatchWriteItem", {"RequestItems": {TABLE: puts, "plain": puts}})
    assert (stale, reply.body) == ([], {"UnprocessedItems": {}})
    assert journal_of(regions, EAST).status().writes == 2


@story
async def test_a_table_that_becomes_strong_during_its_deletion_stays(regions):
    await regions.start()
    await regions.create(EAST)
    delete = CatalogChanges.delete_table

    async def overtaken(changes, *arguments):
        await regions.clients[EAST].call("UpdateTable", STRONG)
        return await delete(changes, *arguments)

    with patch.object(CatalogChanges, "delete_table", overtaken):
        reply = await regions.clients[EAST].call_once("DeleteTable", {"TableName": TABLE})
    assert "only one table replica" in reply.body["message"]
    assert not (await put(regions, EAST, "a")).error


@pytest.mark.slow
@story
async def test_a_region_that_applies_slowly_holds_the_journal_back(regions):
    await strong_table(regions)
    write, slow = JournalApplier._write, journal_of(regions, SOUTH).open.applier

    async def slowly(applier, *arguments):
        await asyncio.sleep(2.0 if applier is slow else 0.0)
        return await write(applier, *arguments)

    with patch.object(JournalApplier, "_write", slowly), patch("trizone.replicator.strong.applier.BATCH_BYTES", 1):
        for number in range(int(6 * journal.HELD_BACK_TIMEOUT_S)):
            await asyncio.gather(put(regions, EAST, str(number)), asyncio.sleep(0.5))
        assert journal_of(regions, EAST).open.voter.core.first_position > 10
        assert journal_of(regions, EAST).is_held_back


@pytest.mark.rotating
@story
async def test_a_region_that_cannot_apply_does_not_flush_in_a_loop(regions):
    await strong_table(regions)
    log, flush, flushes = journal_of(regions, SOUTH).open.log, JournalStore.flush, []

    async def counted(store, *arguments, **options):
        flushes.append(store is log.store)
        await flush(store, *arguments, **options)

    assert await until(lambda: log.applied and log.store.head.first > log.applied, step=0.05)
    log.trim_to = log.applied + 1_000  # as after a restart, whose saved position is behind the one that it reported
    with patch.object(JournalStore, "flush", counted):
        await asyncio.sleep(5)
    assert not any(flushes)


@pytest.mark.slow
@pytest.mark.parametrize(("size", "copies"), [(100, range(10, 20)), (100_000, range(3, 6))])
def test_a_large_submission_is_sent_again_less_and_less_often(size, copies):
    async def main(regions):
        await strong_table(regions)
        await put(regions, WEST, "after the election")
        writer, sent = journal_of(regions, WEST).open.writer, []
        writer._submit = sent.append

        assert (await put(regions, WEST, "a", text={"S": "x" * size})).error == "ServiceUnavailable"
        assert len(sent) in copies

    run(main, EAST, WEST, SOUTH)


@pytest.mark.rotating
@story
async def test_a_replica_is_detached_when_the_survivor_is_lost_before_it_has_finished(regions):
    await strong_table(regions)
    assert not (await put(regions, WEST, "a")).error
    with patch.object(journal.OwnedJournal, "_survive", lambda _: asyncio.sleep(0)):
        await regions.call(WEST, "UpdateTable", ReplicaUpdates=[{"Delete": {"RegionName": to}} for to in (EAST, SOUTH)])
        assert await until(lambda: journal_of(regions, EAST).open.survivor, step=0.05)
        await regions.clusters[WEST].close()
    assert f"it stays in {WEST}" in (await put(regions, EAST, "b")).body["message"]
    await order_detach(regions.clusters[EAST], TABLE)
    assert await until(lambda: not regions.topology(EAST).table_named(TABLE).journal, step=0.05)
    assert (await regions.call(EAST, "Scan", ConsistentRead=True))["Items"] == [{"id": {"S": "a"}}]
