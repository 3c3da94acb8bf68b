"""Damaged, lost and stray files: a restore is exact or fails with the cause, and verify predicts which."""

import asyncio
import functools
from copy import deepcopy

import pytest

from tests.simulation.archive.stories import DAY_S, advance, problems, restored, run
from tests.simulation.scenarios.backups import small_sizes
from tests.simulation.scenarios.histories import TABLE, archived_items
from tests.support.simulated.objects import MemoryObjectStore
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.tiers import tiered
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive.catalog_copy import copy_of, read_latest
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.records import BACKUPS, ArchivedPeriod
from trizone.cluster.blocks.loader import BlockLoader
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.objects.store import StoreUnavailableError
from trizone.operator_tools.backup.sources import TablePast, backups_of
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.router.jobs import runner

pytestmark = pytest.mark.extended


def flipped(data, at=0.5):
    place = int((len(data) - 1) * at)
    return data[:place] + bytes([data[place] ^ 1]) + data[place + 1 :] if data else b"?"


@functools.cache
def small_archive():
    """Two backups with their own snapshots, two that share the window's, and a window with two snapshots and lists."""

    async def story(copy, objects):
        for _ in range(2):
            await copy.back_up()
            await copy.write()
            await asyncio.sleep(1.5)
        for turn in range(53):
            await copy.note_moment()
            await copy.write()
            if turn in (3, 20):
                await copy.back_up()
            if turn == 6:
                await advance(copy.world.clock, 6 * DAY_S)
        await copy.note_moment()
        await asyncio.sleep(4)
        return dict(objects), copy_of(copy.topology, 0), copy.backups, copy.moments

    return run(story)


def variants(objects, kind):
    """Each changed key with the archive."""
    for key, data in objects.items():
        folder, others = key.rpartition("/")[0], {other: each for other, each in objects.items() if other != key}
        changes = {
            "deleted": [{}],
            "shortened": [{key: data[:length]} for length in (-1, len(data) // 2, len(data) // 3, 0)],
            "flipped": [{key: flipped(data, at)} for at in (0, 0.7, 1)] + [{key: flipped(flipped(data, 0.3), 0.8)}],
            "duplicated": [
                {key: data, f"{key}.bak": data, f"{key} (copy)": data, f"{key[:-1]}f~": data},
                {key: data * 2},
            ],
            "stray": [
                {key: data, f"{folder}/desktop.ini": b"[x]", f"{folder}/.DS_Store": b"", f"{folder}/zz/top": b"1"}
            ],
        }
        yield from ((key, others | change) for change in changes[kind])


@pytest.mark.rotating
@pytest.mark.parametrize("kind", tiered(["deleted"], slow=["stray", "shortened", "flipped", "duplicated"]))
def test_verify_predicts_every_restore(kind):
    objects, catalog, backups, moments = small_archive()
    (table,), store, failures = catalog.tables, MemoryObjectStore(), set()
    store.objects = objects
    manifest = run_virtual(TableFolder(store, catalog.root, table.id).manifest())
    assert (len(backups), len(manifest.snapshots) > 1, bool(manifest.older)) == (4, True, True)

    def agrees(found, items, is_restorable, key):
        assert found == items if is_restorable else key.rpartition("/")[2] in found, key
        failures.update([] if is_restorable else [key])

    async def check(key):
        report = await ArchiveCheck(store, read_data=True).verify()
        if kind == "deleted" and "/manifests/" in key:
            assert list(report.damage) == [key.rpartition("/")[0] + "/"]
        else:
            assert set(report.damage) <= {key}
        assert key in report.damage or kind != "deleted" or "/backups/" not in key
        assert report.is_clean or kind != "stray"
        findings = {each.id or each.kind: each for each in report.findings}
        lost = [name for name in backups if findings[name].restorable != "yes"]
        for name, (_, source, items) in backups.items():
            agrees(await archived_items(store, source), items, name not in lost, key)
        assert len(lost) <= (2 if "/data/" in key else 1 if "/backups/" in key else 0)
        intact = []
        for time, items in moments:
            source = ArchivedPeriod.at(catalog.root, table.id, time := round(time * 1000))
            is_intact = any(period.overlaps(time, time) for period in findings["window"].intact)
            agrees(await archived_items(store, source), items, is_intact, key)
            intact += [time] * is_intact
        assert key in report.damage or key not in failures
        assert len(intact) == len(moments) or "/data/" in key
        latest = await read_latest(store, catalog.root)
        past = TablePast(store, latest.root, table, await backups_of(store, latest), None)
        best, problem = await past.choose(read_data=True)
        assert best.period.last >= max(
            [*intact, *(backups[name][1].period.last for name in backups if name not in lost)]
        )
        assert isinstance(found := await archived_items(store, best), dict)
        assert problem or found == moments[-1][1]
        assert findings[f"latest-{latest.root}"].restorable == ("partly" if problem else "yes"), key

    async def check_all():
        for key, store.objects in variants(objects, kind):
            await check(key)
            await asyncio.sleep(1)  # the virtual loop takes standing time for a livelock

    with small_sizes():
        run_virtual(check_all())
    assert bool(failures) == (kind in ("deleted", "shortened", "flipped"))


def test_a_passing_error_is_no_damage():
    objects, catalog, _, _ = small_archive()
    store = MemoryObjectStore()
    store.objects = objects

    async def get(key, start=0, end=None):
        if "/data/" in key:
            raise StoreUnavailableError("timed out")
        return objects[key][start:end]

    store.get = get
    with pytest.raises(StoreUnavailableError):
        run_virtual(TablePast(store, catalog.root, catalog.tables[0], catalog.backups, None).choose(read_data=True))


def damage_first_run(objects):
    key = min(key for key in objects if "/data/" in key)
    objects[key] = flipped(objects[key], 0)
    return key.rpartition("/")[2]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("finder", ["restore", "restore on a released router", "backup"])
def test_damage_to_a_shared_snapshot_is_reported_and_spares_the_next_backup(finder, monkeypatch):
    if finder == "restore on a released router":  # it leaves the job's damaged_object empty
        monkeypatch.setattr(runner, "ArchiveDamagedError", ())

    async def story(copy, objects):
        await copy.note_moment()
        await copy.back_up()
        name = damage_first_run(objects)
        if finder != "backup":
            assert name in await restored(copy, *copy.backups.values())
            await copy.expect(lambda: name in problems(copy), "report the damage")
            await copy.note_moment()
            await copy.note_moment()
            latest = {"SourceTableName": TABLE, "UseLatestRestorableTime": True}
            assert await copy.restored("RestoreTableToPointInTime", **latest) == copy.items
        await copy.write()
        before = dict(copy.items)
        arn = (await copy.call("CreateBackup", TableName=TABLE, BackupName="new"))["BackupDetails"]["BackupArn"]
        await copy.write()
        assert await restored(copy, [arn]) == before != copy.items
        assert name in problems(copy)

    run(story)


def test_a_backup_whose_count_differs_from_the_tables_gets_a_new_snapshot(monkeypatch):
    async def story(copy, _):
        await copy.note_moment()
        with monkeypatch.context() as patched:
            put = TableWriter.put_changes
            patched.setattr(TableWriter, "put_changes", lambda self, rows, level=0: put(self, rows[1:] or rows, level))
            for key in "ab":
                await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": key}, "version": {"N": "1"}})
            await copy.note_moment()
        await copy.back_up()
        assert await restored(copy, *copy.backups.values()) == copy.items | {"a": "1", "b": "1"}

    run(story)


@pytest.mark.parametrize("source", ["backup", "time"])
def test_a_restore_that_loses_an_item_fails_and_shows_in_the_status(monkeypatch, source):
    async def story(copy, _):
        await copy.note_moment()
        await copy.back_up()
        store = BlockLoader._store
        monkeypatch.setattr(BlockLoader, "_store", lambda loader, rows: store(loader, rows[1:]))
        if source == "backup":
            note = await restored(copy, *copy.backups.values())
        else:
            note = await copy.restored("RestoreTableToPointInTime", SourceTableName=TABLE, UseLatestRestorableTime=True)
        assert f"{len(copy.items) - 1} items instead of {len(copy.items)}" in note
        assert note in problems(copy)
        assert (await copy.call("ListTables"))["TableNames"] == [TABLE]

    run(story)


@pytest.mark.rotating
def test_backups_outlive_all_of_their_tables_manifests():
    async def story(copy, objects):
        await copy.note_moment()
        await copy.back_up()
        await copy.write()
        await copy.back_up()
        await copy.fail_over(lambda: [objects.pop(key) for key in list(objects) if "/manifests/" in key])
        await copy.back_up()
        copy.world.clock.skew += 2 * DAY_S
        await asyncio.sleep(4)
        for backup in copy.backups.values():
            assert await restored(copy, backup) == backup[2]

    run(story)


def test_a_backup_that_the_catalog_forgets_is_never_deleted(monkeypatch):
    async def story(copy, _):
        await copy.back_up()
        ((_, source, items),) = copy.backups.values()
        monkeypatch.setattr("trizone.autoadmin.catalog.record_changes._deleted_backups", lambda *_: {})
        await copy.delete_backup()
        await copy.call("DeleteTable", TableName=TABLE)
        for _ in range(2):
            await copy.fail_over()
            await asyncio.sleep(3)
            copy.world.clock.skew += 40 * DAY_S
        await asyncio.sleep(3)
        assert await archived_items(copy.world.store, source) == items

    run(story)


@pytest.mark.parametrize("is_large", [False, True])
def test_damage_before_a_deletion_is_mended_or_keeps_the_system_backup_unfinished(monkeypatch, is_large):
    if is_large:
        monkeypatch.setattr("trizone.autoadmin.archive.upkeep.QUICK_CHECK_BYTES", 0)

    async def story(copy, objects):
        await copy.note_moment()
        name = damage_first_run(objects)
        await copy.call("DeleteTable", TableName=TABLE)
        (shown,) = (await copy.call("ListBackups", BackupType="SYSTEM"))["BackupSummaries"]
        if is_large:
            assert (shown["BackupStatus"], name in problems(copy)) == ("CREATING", True)
        else:
            assert (shown["BackupStatus"], await restored(copy, [shown["BackupArn"]])) == ("AVAILABLE", copy.items)

    run(story)


@pytest.mark.rotating
def test_a_refused_restore_never_starts():
    async def story(copy, _):
        await copy.back_up()
        ((arn, _, items),) = copy.backups.values()
        for node in copy.cluster.nodes[1:]:
            await node.crash()
        await asyncio.sleep(5)
        reply = await copy.client.call("RestoreTableFromBackup", {"BackupArn": arn, "TargetTableName": "refused"})
        assert reply is None or reply.error
        await copy.start()
        await asyncio.sleep(15)
        assert (JOBS.all(copy.topology.records), (await copy.call("ListTables"))["TableNames"]) == ({}, [TABLE])
        assert await restored(copy, [arn]) == items

    run(story)


@pytest.mark.rotating
def test_a_node_that_takes_seconds_for_each_reply_is_archived(monkeypatch):
    async def story(copy, _):
        await copy.note_moment()
        calls = copy.cluster.auto_admin.service.archive._archiver._context.calls
        call = calls.call

        async def slow(request):
            await asyncio.sleep(3)
            return await call(request)

        monkeypatch.setattr(calls, "call", slow)
        await copy.write()
        await asyncio.sleep(12)
        assert (copy.cluster.auto_admin.service.archive.status().lag_seconds < 8, problems(copy)) == (True, "")

    run(story)


def test_auto_admin_alone_going_back_continues_the_history():
    async def story(copy, _):
        await copy.back_up()
        admin, root = copy.cluster.auto_admin, copy.root.name
        earlier = deepcopy(admin._state)
        await copy.fail_over()
        await copy.back_up()
        await asyncio.sleep(1)
        await copy.fail_over(lambda: setattr(admin, "_state", earlier))
        await asyncio.sleep(3)
        await copy.back_up()
        assert (copy.root.name, len(BACKUPS.all(copy.topology.records)), problems(copy)) == (root, 3, "")

    run(story)
