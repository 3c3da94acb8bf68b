"""A cluster backup saves the healthy tables whatever happens to another one, and waits only while something moves."""

import asyncio
from contextlib import contextmanager
from random import Random
from unittest.mock import patch

import pytest

from tests.simulation.archive.schedules import (
    SETTINGS,
    STANDSTILL_S,
    add_tables,
    back_up,
    back_up_partly,
    call,
    files,
    kill_backup,
    lock,
    outcome,
    records,
    saved,
    simulated,
)
from tests.simulation.harness.snapshot_cluster import TABLE as HEALTHY
from tests.simulation.identity.world import TABLE, operator_of, shaped
from tests.simulation.unforeseen.planted import BAD, POISON, item, run_planted
from tests.support.simulated.process import current_process
from tests.support.waiting import until
from trizone.autoadmin.archive import changes, context
from trizone.cluster.archive.catalog_copy import read_catalog
from trizone.dynamo.errors import unavailable
from trizone.operator_tools.backup import patience, scheduled
from trizone.operator_tools.backup.backup import PartialBackupError, write_backup
from trizone.operator_tools.backup.copies import find_entry
from trizone.operator_tools.backup.lacks import LackFinder
from trizone.operator_tools.backup.table_backups import TableBackups, delete_records
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.storagenode.state.applying import WriteBatchBuilder

pytestmark = pytest.mark.extended


def now():
    return asyncio.get_running_loop().time()


def manual(site, name="manual"):
    return outcome(write_backup(operator_of(site.cluster), site.cluster.storage.archive, name, SETTINGS))


async def copy_of(site, name):
    return await read_catalog(site.cluster.storage.archive, files(site)[name])


def record_of(site, table):
    return next(((key, each) for key, each in records(site).items() if each.table.name == table), (None, None))


@contextmanager
def hanging(site, table):
    """Let the uploads of a table's items neither end nor fail, until the block ends."""
    store, folder, ended = (
        site.cluster.storage.archive,
        f"/data/{site.topology.table_named(table).id}/",
        asyncio.Event(),
    )
    put = store.put

    async def hang(key, data):
        if folder in key:
            await ended.wait()
        return await put(key, data)

    with patch.object(store, "put", hang):
        yield
    ended.set()


async def fill(site, kilobytes):
    for number in range(kilobytes // 20):
        data = {"S": Random(number).randbytes(10_000).hex()}
        await call(site, "PutItem", TableName=TABLE, Item={"id": {"S": str(number)}, "data": data})


def test_a_halted_partition_costs_only_its_table():
    async def story(bed):
        bed.plant(WriteBatchBuilder, "_write")
        await bed.world.client.call_once("PutItem", {"TableName": BAD, "Item": item(POISON)})
        created = await back_up_partly(bed)
        assert saved(bed) == {created.name: {HEALTHY}}
        assert created.lacking[0].explanation.endswith("does not answer. It has no other backup.")

    with patch.object(patience, "STANDSTILL_S", STANDSTILL_S):
        run_planted(story)


@simulated(keys=True)
async def test_a_locked_table_is_named_with_its_last_good_copy_and_alone_it_leaves_nothing(site):
    store = site.cluster.storage.archive
    await add_tables(site, "carts", "orders")
    await manual(site, "first")
    await manual(site, "second")
    await lock(site, "carts")
    began = now()
    error = await manual(site, "third")
    assert now() - began < STANDSTILL_S
    assert "third is partial: it lacks carts. KMS key disabled error" in str(error)
    assert "Its last good copy is in the backup second of" in str(error)
    assert saved(site)["third"] == {TABLE, "orders"}

    await delete_records(operator_of(site.cluster), [error.created.lacking[0].last_id])
    await asyncio.sleep(2)  # until the archive has the catalog
    (lacking,) = await LackFinder(store).tables(await find_entry(store, "third", ""))
    assert (lacking.name, lacking.last.name) == ("carts", "first")
    report = await ArchiveCheck(store, read_data=False).verify()
    assert {each.name for each in report.findings if each.restorable != "yes"} == {"third"}

    await call(site, "DeleteTable", TableName=TABLE)
    await lock(site, "carts", "orders")
    error = await manual(site, "fourth")
    assert (str(error)[:35], error.code) == ("Nothing was backed up. Table carts:", 1)
    assert "fourth" not in files(site) | saved(site)


@simulated()
async def test_deleted_tables_are_skipped_unless_their_backup_was_finished(site):
    async def begin_late(parts, *arguments):
        await call(site, "DeleteTable", TableName="early")
        await call(site, "DeleteTable", TableName="reborn")
        await add_tables(site, "reborn")
        await begin(parts, *arguments)

    begin, events = TableBackups.begin, []
    await add_tables(site, "early", "reborn", "during", "late")
    with patch.object(TableBackups, "begin", begin_late), hanging(site, "during"):
        run = asyncio.create_task(outcome(back_up(site, on_progress=events.append)))
        assert await until(lambda: getattr(record_of(site, "late")[1], "available", False))
        await call(site, "DeleteTable", TableName="late")
        await delete_records(operator_of(site.cluster), [record_of(site, "during")[0]])
    await call(site, "DeleteTable", TableName="during")
    name = await run
    assert saved(site) == {name: {TABLE, "late"}}
    assert (await copy_of(site, name)).table_backups.keys() == {TABLE, "late"}
    assert "Skipped, because deleted meanwhile: early, reborn, during." in [each.text for each in events]


@simulated()
async def test_deleting_a_table_waits_for_its_unfinished_backup_and_is_refused_if_that_takes_long(site):
    await add_tables(site, "orders")
    with patch.object(patience, "STANDSTILL_S", 60), hanging(site, "orders"):
        run = asyncio.create_task(manual(site))
        assert await until(lambda: record_of(site, "orders")[0])
        refused = await site.client.call_once("DeleteTable", {"TableName": "orders"})
        assert "ResourceInUseException" in refused.error
        deletion = asyncio.create_task(call(site, "DeleteTable", TableName="orders"))
        await asyncio.sleep(1)
        assert not deletion.done()
    await deletion
    assert (await run).copy.saved.keys() == {TABLE, "orders"}


@simulated()
async def test_a_table_that_is_being_restored_is_skipped(site):
    arn = (await call(site, "CreateBackup", TableName=TABLE, BackupName="one"))["BackupDetails"]["BackupArn"]
    assert await until(lambda: record_of(site, TABLE)[1].available)
    store, events = site.cluster.storage.archive, []
    get = store.get

    async def hang_in_routers(key, *rest):
        if "/data/" in key and getattr(current_process(), "name", "") == site.router.name:
            await asyncio.Event().wait()
        return await get(key, *rest)

    with patch.object(store, "get", hang_in_routers):
        await call(site, "RestoreTableFromBackup", BackupArn=arn, TargetTableName="restored")
        assert await until(lambda: site.topology.table_named("restored"))
        name = await back_up(site, on_progress=events.append)
    assert saved(site)[name] == {TABLE}
    assert "Skipped, because still being created or filled: restored." in [each.text for each in events]


@simulated()
async def test_hanging_unanswered_deleted_and_damaged_backups_are_lacking(site):
    async def without_leader(calls, partition, request):
        if partition.table == site.topology.table_named("leaderless").id:
            raise unavailable(f"Partition {partition.id} does not answer")
        return await read(calls, partition, request)

    read, store = changes.read_partition, site.cluster.storage.archive
    await add_tables(site, "hanging", "leaderless", "cancelled", "aborted", "damaged")
    with patch.object(changes, "read_partition", without_leader), hanging(site, "hanging"), hanging(site, "aborted"):
        began, run = now(), asyncio.create_task(manual(site))
        assert await until(lambda: sum(each.available for each in records(site).values()) == 3)
        await asyncio.sleep(1)  # until the command has seen that
        await delete_records(operator_of(site.cluster), [record_of(site, name)[0] for name in ("cancelled", "aborted")])
        folder = f"/data/{site.topology.table_named('damaged').id}/"
        for key in [key for key in store.objects if folder in key]:
            del store.objects[key]
        error = await run
    assert STANDSTILL_S < now() - began < 2 * STANDSTILL_S
    assert isinstance(error, PartialBackupError)
    reasons = {name: lack.reason for name, lack in (await copy_of(site, "manual")).lacks.items()}
    words = {"hanging": "no progress", "leaderless": "not answer", "damaged": "was damaged"}
    words |= {"cancelled": "deleted with DeleteBackup", "aborted": "before it was finished: with DeleteBackup, or"}
    assert {name: words[name] in reason for name, reason in reasons.items()} == dict.fromkeys(words, True)
    assert saved(site) == {"manual": {TABLE}}
    await call(site, "DeleteTable", TableName="leaderless")
    await call(site, "DeleteTable", TableName="hanging")


@pytest.mark.rotating
@simulated(archive_bytes_per_second=4_000, archive_limits_idle=True)
@shaped(auto_admins=3)
async def test_a_slow_backup_outlasts_failovers_and_an_outage_that_would_end_a_new_one(site):
    await fill(site, 300)
    began, run = now(), asyncio.create_task(manual(site))
    for _ in range(2):
        await asyncio.sleep(4 * STANDSTILL_S)
        await site.stop(leader := site.cluster.auto_admin)
        leader.start()
    await asyncio.sleep(4 * STANDSTILL_S)
    await site.stop(*site.cluster.auto_admins)
    await asyncio.sleep(2 * STANDSTILL_S)
    assert not run.done()
    for member in site.cluster.auto_admins:
        member.start()
    assert (await run).copy.saved.keys() == {TABLE}
    assert now() - began > 20 * STANDSTILL_S


@simulated()
async def test_the_next_run_clears_away_a_killed_one_that_has_a_stuck_table(site):
    await add_tables(site, "stuck")
    good = await back_up(site)
    with hanging(site, "stuck"):
        await kill_backup(site, lambda: sum(each.available for each in records(site).values()) == 3)
        assert len(saved(site)) == 2
        created = await back_up_partly(site)
    assert saved(site) == {good: {TABLE, "stuck"}, created.name: {TABLE}}


@simulated()
async def test_a_waiting_run_leaves_one_alone_that_waits_for_a_stuck_table(site):
    await add_tables(site, "stuck")
    with hanging(site, "stuck"):
        errors = await asyncio.gather(outcome(back_up(site, 2)), outcome(back_up(site, 2)))
    _, retry = sorted((error.created for error in errors), key=lambda created: created.copy.time)
    assert saved(site) == {retry.name: {TABLE}}


@simulated()
async def test_the_backups_of_all_tables_begin_before_any_has_ended(site):
    await add_tables(site, *(f"table-{number}" for number in range(11)))
    site.cluster.storage.archive.delay_s = 0.015
    run = asyncio.create_task(manual(site))
    assert await until(lambda: any(each.source for each in records(site).values()))
    assert len(records(site)) == 12
    assert len((await run).copy.saved) == 12


@simulated()
async def test_the_schedule_names_large_tables_without_recovery(site):
    await add_tables(site, "small")
    await fill(site, 40)
    with patch.object(scheduled, "LARGE_TABLE_BYTES", 30_000):
        for wanted in ([f"Each backup copies all of {TABLE} (0.0 GB)"], []):
            events = []
            await back_up(site, on_progress=events.append)
            assert [each.text.partition(". With")[0] for each in events if "recovery" in each.text] == wanted
            recovery = {"PointInTimeRecoveryEnabled": True}
            await call(site, "UpdateContinuousBackups", TableName=TABLE, PointInTimeRecoverySpecification=recovery)


@simulated()
async def test_a_table_is_saved_however_long_the_failing_ones_make_it_wait_for_each_turn(site):
    async def timing_out(calls, partition, request):
        if partition.table != site.topology.table_named("last").id:
            await asyncio.sleep(STANDSTILL_S / 2)
            raise unavailable("It does not answer")
        return await read(calls, partition, request)

    read = changes.read_partition
    await add_tables(site, "one", "two", "three", "last")
    with (
        patch.multiple(context, TABLES_AT_ONCE=1, SLOW_TABLES_MAX=0),
        patch.object(changes, "read_partition", timing_out),
    ):
        await site.stop(site.admin)
        await site.start()
        created = await back_up_partly(site)
    assert created.copy.saved.keys() == {"last"}
