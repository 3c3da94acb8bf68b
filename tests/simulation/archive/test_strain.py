"""The archive when its disk is full, its store is slow, several things are lost, or many tables are busy."""

import asyncio
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from tests.simulation.archive.stories import DAY_S, advance, context_of, folder_of, problems, restored, run, watch
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.simulation.scenarios.histories import TABLE, ClusterCopy, archived_items
from tests.support.builders.router import OfflineCatalog, request_context
from tests.support.simulated.objects import MemoryObjectStore
from trizone.autoadmin.archive.backups import BackupKeeper
from trizone.autoadmin.archive.context import UPLOAD_WAIT_MAX_S, ArchiverContext
from trizone.autoadmin.archive.forks import inherited_manifest
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive import names
from trizone.cluster.archive.catalog_copy import copy_of, latest_keys, read_latest
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.manifest import TableManifest, TableSnapshot
from trizone.cluster.archive.records import BACKUPS, Fork
from trizone.cluster.objects.store import StoreFullError
from trizone.dynamo.errors import ApiError
from trizone.operator_tools.backup.sources import TablePast, backup_choice, backups_of
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.router.backups.other_regions import OtherRegion

pytestmark = pytest.mark.extended


@pytest.mark.rotating
@pytest.mark.parametrize("disk", ["with links", "nearly full", pytest.param("refusing copies", marks=pytest.mark.slow)])
def test_a_fork_on_a_full_disk_keeps_its_backups(disk):
    async def story(original, objects):
        async def link(source, key):
            if disk == "with links" and source in objects:
                objects[key] = objects[source]
            return key in objects

        async def has_ample_room(_key, _size):
            return not is_full or disk == "refusing copies"

        async def refuse(key):
            is_copy = key.rpartition("/")[2] in inherited and "/data/" in key
            assert not (is_full and is_copy and disk != "refusing copies")
            if is_full and (is_copy or (disk == "with links" and "/data/" in key)):
                raise StoreFullError("full")

        await original.back_up()
        await original.write()
        await original.note_moment()
        await original.back_up()
        await original.stop()
        store, copy = original.world.store, ClusterCopy(original.world, "copy", original)
        try:
            await copy.start()
            while copy.backups:
                await copy.delete_backup()
            await asyncio.sleep(2)
            is_full, inherited = True, {key.rpartition("/")[2] for key in objects}
            store.link, store.has_ample_room = link, has_ample_room
            watch(store, "put", refuse)
            await original.start()
            await asyncio.sleep(3)
            await advance(original.world.clock, 61)
            await copy.write()
            await asyncio.sleep(5)
            assert context_of(copy).is_short_of_space == (disk == "with links")
            if disk != "with links":
                assert "waits for free space" in problems(original)
                await original.write()
                await original.note_moment()
                assert not context_of(original).is_short_of_space
                is_full = False
            await original.expect(lambda: "still need" not in problems(original), "copy")
        finally:
            await copy.cluster.close()
        alone = MemoryObjectStore()
        alone.objects = {key: data for key, data in objects.items() if original.root.name in key}
        for key, (_, _, items) in original.backups.items():
            assert await archived_items(alone, BACKUPS.get(original.topology.records, key).source) == items

    run(story)


@pytest.mark.rotating
def test_each_lost_backup_manifest_keeps_its_objects():
    async def story(copy, objects):
        lost = {}
        for _ in range(2):
            await copy.back_up()
            await asyncio.sleep(3)
            key = folder_of(copy).backups + list(copy.backups.values())[-1][1].backup
            lost[key] = objects.pop(key)
            await copy.write()
            await copy.back_up()
            await asyncio.sleep(4)
            copy.world.clock.skew += 2 * DAY_S
            await asyncio.sleep(4)
        objects |= lost
        for _, source, items in copy.backups.values():
            assert await archived_items(copy.world.store, source) == items

    run(story)


async def take_two_snapshots(copy):
    """Returns the folder and its manifest."""
    await copy.note_moment()
    for days in (6, 0, 0):
        await copy.write()
        await copy.note_moment()
        await advance(copy.world.clock, days * DAY_S)
    await asyncio.sleep(2)
    manifest = await folder_of(copy).manifest()
    assert len(manifest.snapshots) == 2
    return folder_of(copy), manifest


@pytest.mark.parametrize("lost", ["run", pytest.param("list", marks=pytest.mark.slow)])
def test_an_earlier_snapshot_stands_in_for_a_damaged_one(lost):
    async def story(copy, objects):
        folder, manifest = await take_two_snapshots(copy)
        snapshot, store = manifest.snapshots[-1], copy.world.store
        del objects[key := folder.data + ((await folder.runs(snapshot))[-1] if lost == "run" else snapshot).name]
        past = TablePast(store, folder.root, copy.topology.table_named(TABLE), {}, None)
        source, problem = await past.choose(read_data=True)
        assert (source.period.last, problem) == (manifest.latest, "")
        report = await ArchiveCheck(store, read_data=True).verify()
        assert ({each.restorable for each in report.findings}, list(report.damage)) == ({"yes"}, [key])
        latest = {"SourceTableName": TABLE, "UseLatestRestorableTime": True}
        assert await copy.restored("RestoreTableToPointInTime", **latest) == copy.items

    run(story)


def test_a_snapshot_with_a_wrong_count_stands_in_for_none(monkeypatch):
    async def story(copy, objects):
        await copy.note_moment()
        with monkeypatch.context() as patched:
            put = TableWriter.put_changes
            patched.setattr(TableWriter, "put_changes", lambda self, rows, level=0: put(self, rows[1:] or rows, level))
            for key in "ab":
                await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": key}, "version": {"N": "1"}})
            await copy.note_moment()
        await copy.back_up()
        await copy.note_moment()
        _, snapshot = (await (folder := folder_of(copy)).manifest()).snapshots
        del objects[folder.data + snapshot.name]
        latest = {"SourceTableName": TABLE, "UseLatestRestorableTime": True}
        assert snapshot.name in await copy.restored("RestoreTableToPointInTime", **latest)

    run(story)


def test_a_snapshot_before_a_gap_stands_in_for_none():
    spans = ((10, 19), (20, 30), (30, 40), (40, 50))
    snapshots = tuple(TableSnapshot(str(first), 0, 0, first, first, until) for first, until in spans)
    assert [each.name for each in TableManifest(snapshots).fallbacks_for(45)] == ["30", "20"]
    assert TableManifest(snapshots, miscounted=("30",)).fallbacks_for(45) == []


@pytest.mark.parametrize(
    "lost", ["last changes", *(pytest.param(each, marks=pytest.mark.slow) for each in ("last snapshot", "all"))]
)
def test_a_damaged_system_backup_gets_the_last_intact_time(monkeypatch, lost):
    monkeypatch.setattr("trizone.autoadmin.archive.upkeep.QUICK_CHECK_BYTES", 0)
    monkeypatch.setattr("trizone.autoadmin.archive.writer.runs_to_merge", lambda _: 0)

    async def story(copy, objects):
        folder, manifest = await take_two_snapshots(copy)
        store, expected = copy.world.store, dict(copy.items)
        if lost == "last changes":
            await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": "lost"}, "version": {"N": "1"}})
            await copy.note_moment()
            runs = (await folder.manifest()).runs[-1:]
        else:
            runs = [(await folder.runs(each))[0] for each in manifest.snapshots[lost == "last snapshot" :]]
        objects |= {folder.data + each.name: b"x" for each in runs}
        with monkeypatch.context() as patched:
            patched.setattr(BackupKeeper, "without_failed", lambda *_: {})
            await copy.call("DeleteTable", TableName=TABLE)
            await asyncio.sleep(2)
            for catalog in (None, copy_of(copy.topology, 0)):
                report = await ArchiveCheck(store, read_data=True).verify(catalog)
                found = [each.restorable for each in report.findings if each.kind == "backup"]
                assert (found, report.is_clean) == (["yes" if lost == "last snapshot" else "no"], False)
            (unfinished,) = (await backups_of(store, await read_latest(store, folder.root))).values()
            source, _ = await backup_choice(store, unfinished)
            assert source is None if lost == "all" else await archived_items(store, source) == expected
        await asyncio.sleep(4)
        (shown,) = (await copy.call("ListBackups", BackupType="SYSTEM"))["BackupSummaries"]
        assert shown["BackupStatus"] == ("CREATING" if lost == "all" else "AVAILABLE")
        assert ("before its table's deletion" in problems(copy)) == (lost == "last changes")
        assert lost == "all" or await restored(copy, [shown["BackupArn"]]) == expected

    run(story)


def test_a_rollback_to_a_running_cluster_spares_the_discarded_latest_state():
    async def story(original, objects):
        await original.note_moment()
        await asyncio.sleep(3)
        copy, root = ClusterCopy(original.world, "copy", original), original.root.name
        await original.call("CreateTable", **table_request("later"))
        await original.write()
        await asyncio.sleep(3)
        await original.stop()
        before = [objects[key] for key in latest_keys(root)]
        try:
            await copy.start()
            await copy.expect(lambda: copy.root.name != root, "fork")
            await asyncio.sleep(2)
        finally:
            await copy.cluster.close()
        assert [objects[key] for key in latest_keys(root)] == before
        assert {table.name for table in (await read_latest(copy.world.store, root)).tables} == {TABLE, "later"}

    run(story)


@pytest.mark.slow
def test_sweeps_read_each_backup_manifest_once_and_notice_damage(monkeypatch):
    monkeypatch.setattr("trizone.autoadmin.archive.backup_runs.READS_PER_STEP", 2)

    async def story(copy, objects):
        async def count(key):
            reads.extend([key] if "/backups/" in key else [])

        async def sweep():
            copy.cluster.auto_admin.service.archive._archiver.tables[folder_of(copy).table]._sweeper.soon()
            await asyncio.sleep(2)

        reads = []
        await copy.note_moment()
        for _ in range(5):
            await copy.back_up()
        await copy.fail_over(lambda: watch(copy.world.store, "get", count))
        await asyncio.sleep(3)
        await sweep()
        reads.clear()
        await sweep()
        assert (reads, problems(copy)) == ([], "")
        objects[min(key for key in objects if "/backups/" in key)] = b"x"
        await sweep()
        assert (len(set(reads)), "lacks some of its backups" in problems(copy)) == (1, True)

    run(story)


@pytest.mark.parametrize("slow", ["pace", pytest.param("store", marks=pytest.mark.slow)])
def test_a_table_in_a_slow_archive_can_be_deleted(monkeypatch, slow):
    monkeypatch.setattr("tests.simulation.harness.client.TIMEOUT_RANGE_S", (30, 30))

    async def story(copy, objects):
        async def delay(key):
            await asyncio.sleep(9 if key == first else 0)

        await copy.note_moment()
        first = min(key for key in objects if "/data/" in key)
        if slow == "pace":
            context_of(copy)._pace.bytes_per_second = 1
        else:
            watch(copy.world.store, "get", delay)
            assert (await copy.client.call("DeleteTable", {"TableName": TABLE})).error == "ResourceInUseException"
        assert not (await copy.client.call("DeleteTable", {"TableName": TABLE})).error

    run(story)


def context_with(storage, copy):
    return request_context(catalog=OfflineCatalog(copy.topology), clock=copy.world.clock, storage=storage)


@pytest.mark.parametrize("archive", ["shared", "own"])
def test_a_restore_from_another_region_never_chooses_between_histories(archive):
    async def story(copy, _):
        async def add(store, root, time):
            await store.put(latest_keys(root)[0], encode_document(replace(catalog, root=root, time=time)))

        await copy.note_moment()
        catalog, stores = copy_of(copy.topology, 0, "far"), {"": MemoryObjectStore(), "far": MemoryObjectStore()}
        storage = SimpleNamespace(archive_of=stores.get)
        region = OtherRegion("far", context_with(storage, copy))
        for store in stores.values():
            await add(store, "original", 0)
        assert (await region.window("arn", TABLE, None))[0].name == TABLE
        await add(stores["" if archive == "shared" else "far"], "test-copy", DAY_S)
        with pytest.raises(ApiError, match="original, test-copy"):
            await region.window("arn", TABLE, None)

    run(story)


@pytest.mark.parametrize("fault", ["damaged", "missing"])
def test_a_history_without_a_catalog_does_not_leave_another_region_to_its_test_copy(fault):
    async def story(copy, _):
        await copy.note_moment()
        store, catalog = MemoryObjectStore(), replace(copy_of(copy.topology, 0, "far"), root="test-copy")
        storage = SimpleNamespace(archive_of={"": store}.get)
        region = OtherRegion("far", context_with(storage, copy))
        store.objects[latest_keys("test-copy")[0]] = encode_document(catalog)
        if fault == "damaged":
            store.objects.update(dict.fromkeys(latest_keys("original"), b"?"))
        else:
            store.objects["clusters/test-copy/fork"] = encode_document(Fork(("original",), 0, "", 0))
        assert (await region.window("arn", TABLE, None))[0].name == TABLE  # a stray file, or a deleted history
        store.objects["clusters/original/marker"] = b""
        with pytest.raises(ApiError, match="catalog of original"):
            await region.window("arn", TABLE, None)

    run(story)


async def test_a_fork_finds_a_manifest_that_its_parent_retires_meanwhile():
    async def retire(key):
        if key == folder.manifests + name:
            store.objects[f"{folder.retired}{names.Retired(1, name)}"] = store.objects.pop(key)

    folder = TableFolder(store := MemoryObjectStore(), "parent", 7)
    for number in (1, 2):
        name = names.object_name(names.claim_name((1, 1), bytes(4)), number, 0)
        await store.put(folder.manifests + name, encode_document(TableManifest(clock=number, name=name)))
    watch(store, "get", retire)
    claim = SimpleNamespace(store=store, fork=Fork(("parent",), 0, "", 8), inherits=lambda _: True)
    assert (await inherited_manifest(claim, 7)).clock == 2


def test_a_table_that_has_lagged_long_enough_waits_for_no_turn():
    clock = SimpleNamespace(boottime=lambda: 0.0)
    calls = SimpleNamespace(nodes_have_clients=bool)
    context = ArchiverContext(None, calls, clock, SimpleNamespace(archive_bytes_per_second=1), dict)
    waits = [context.book_upload(0) for _ in range(1_000)]
    assert (waits[0], waits[-1]) == (0, UPLOAD_WAIT_MAX_S)
    assert [context.book_upload(lag_s) for lag_s in (UPLOAD_WAIT_MAX_S - 2, UPLOAD_WAIT_MAX_S + 3)] == [2, 0]


@pytest.mark.slow
def test_busy_tables_take_turns_and_a_backup_does_not_wait(monkeypatch):
    monkeypatch.setattr("trizone.autoadmin.archive.context.UPLOADS_PER_SECOND", 0.5)
    monkeypatch.setattr("trizone.autoadmin.archive.writer.runs_to_merge", lambda _: 0)

    async def story(copy, _):
        async def count(key):
            uploads.extend([key.split("/")[3]] if "/data/" in key else [])

        await copy.note_moment()
        uploads, lags, others, now = [], [], ("one", "two"), asyncio.get_running_loop().time
        for name in others:
            await copy.call("CreateTable", **table_request(name))
            await copy.call("UpdateContinuousBackups", **recovery_request(name))
        await asyncio.sleep(2)
        watch(copy.world.store, "put", count)
        for turn in range(15):
            await copy.write()
            for name in others:
                await copy.call("PutItem", TableName=name, Item={"id": {"S": str(turn)}})
            await asyncio.sleep(1)
            lags.append(copy.cluster.auto_admin.service.archive.status().lag_seconds)
        assert (len(set(uploads)), len(uploads) <= 9, 4 < max(lags) < 8) == (3, True, True), (uploads, lags)
        for _ in range(2):
            await copy.write()
            began = now()
            await copy.back_up()
            assert now() - began < 1
        for backup in copy.backups.values():
            assert await restored(copy, backup) == backup[2]

    run(story)


def test_a_table_that_pauses_briefly_is_not_polled_like_an_idle_one(monkeypatch):
    async def story(copy, _):
        async def count(key):
            uploads.extend([key] if "/data/" in key else [])

        await copy.note_moment()
        uploads, now = [], asyncio.get_running_loop().time
        watch(copy.world.store, "put", count)
        partitions = len(copy.topology.partitions)
        monkeypatch.setattr("trizone.autoadmin.archive.table_archiver.IDLE_READS_PER_SECOND", partitions / 15)
        for _ in range(2):
            uploads.clear()
            began = now()
            await copy.write()
            await copy.expect(lambda: uploads, "upload")
            took = now() - began
            await asyncio.sleep(3)
        assert took < 3

    run(story)


@pytest.mark.parametrize("sleeps", [False, True])
def test_a_backup_of_an_idle_cluster_waits_for_a_rate_limit_only_if_the_user_has_set_one(sleeps):
    async def story(copy, _):
        with patch.object(ArchiverContext, "pace", autospec=True, side_effect=ArchiverContext.pace) as paced:
            await copy.back_up()
        assert paced.called is sleeps

    run(story, archive_limits_idle=sleeps)
