"""The archive of encrypted tables: which key each restore needs, locked tables, and encryption that begins midway."""

import asyncio
from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.archive.stories import DAY_S, advance, parted, problems, restored, run
from tests.simulation.checkers.plain_data import plain_objects
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.simulation.harness.keys import OTHER_KEYS, REFUSED
from tests.simulation.scenarios.histories import TABLE, ClusterCopy
from tests.support.encrypted_tables import under
from trizone.autoadmin.archive.read_back import ReadBack
from trizone.autoadmin.archive.snapshot import SnapshotCopy
from trizone.autoadmin.archive.upkeep import Upkeep
from trizone.cluster.archive.catalog_copy import copy_of
from trizone.cluster.archive.encoding import decode_document
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.manifest import TableManifest
from trizone.cluster.archive.records import BACKUPS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import Feature
from trizone.operator_tools.backup.verify import ArchiveCheck

pytestmark = pytest.mark.extended

FIRST, SECOND = OTHER_KEYS
run_encrypted = partial(run, encrypted=True)


def status(copy):
    return copy.cluster.auto_admin.service.archive.status()


async def set_locked(copy, *, locked):
    def table():
        return copy.topology.table_named(TABLE)

    copy.cluster.keys.disabled = {table().encryption.master} if locked else set()
    await copy.expect(lambda: bool(table().key_refusal) == locked, "notice the key")


async def refusal(copy, arn):
    """Why a restore under the default key does not begin."""
    copy.client.waits_for_keys, tables = False, len(copy.topology.tables)
    body = {"BackupArn": arn, "TargetTableName": "refused", "SSESpecificationOverride": {"Enabled": False}}
    reply = await copy.client.call("RestoreTableFromBackup", body)
    copy.client.waits_for_keys = True
    assert (reply.error, len(copy.topology.tables)) == ("ValidationException", tables)
    return str(reply.body)


async def at(copy, moment):
    return await copy.restored("RestoreTableToPointInTime", SourceTableName=TABLE, RestoreDateTime=moment[0])


def stall(monkeypatch, owner, method):
    """The method makes no progress until `monkeypatch.undo()`. Returns a list that grows with each call."""
    calls = []
    monkeypatch.setattr(owner, method, lambda *_: calls.append(method) or asyncio.sleep(0.1))
    return calls


async def encrypt(copy):
    await copy.stop()
    copy.cluster.keys.configured = True
    await copy.start()
    await copy.expect(lambda: copy.topology.table_named(TABLE).encryption, "encrypt")


async def only_backup(copy):
    """Its items, once it is finished."""
    (key,) = BACKUPS.all(copy.topology.records)
    await copy.expect(lambda: BACKUPS.get(copy.topology.records, key).available, "finish the backup")
    return await restored(copy, [f"arn:aws:dynamodb:us-east-1:000000000000:table/{key}"])


async def assert_not_deleted(copy):
    with patch("tests.simulation.harness.client.TIMEOUT_RANGE_S", (20, 20)):
        assert (await copy.client.call("DeleteTable", {"TableName": TABLE})).error == "ResourceInUseException"


@pytest.mark.rotating
def test_a_backup_keeps_its_key_and_the_window_follows_the_table():
    async def story(copy, _objects):
        await copy.note_moment()
        for key in (FIRST, SECOND):
            await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(key))
            await copy.write()
            await copy.back_up()
        old, new = copy.backups.values()
        copy.cluster.keys.disabled = {FIRST}
        assert f"{FIRST} is disabled" in await refusal(copy, old[0])
        assert await restored(copy, new) == new[2]
        assert await at(copy, copy.moments[0]) == copy.moments[0][1]
        check = ArchiveCheck(copy.world.store, read_data=True, unlock=copy.cluster.keys.unlock("verify"))
        report = await check.verify(copy_of(copy.topology, 0))
        assert report.is_clean
        assert [REFUSED in each for each in report.key_problems] == [True]
        copy.cluster.keys.mend()
        await copy.call("DeleteTable", TableName=TABLE)
        assert await restored(copy, old) == old[2]

    run_encrypted(story)


@pytest.mark.rotating
def test_a_locked_table_loses_no_history_and_holds_up_no_other():
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        await copy.note_moment()
        copy.world.store.available = False  # so that only the nodes have the next changes
        await copy.write()
        unarchived = (copy.world.clock.wall() + 0.5, dict(copy.items))
        await set_locked(copy, locked=True)
        copy.world.store.available = True
        await copy.stop()
        copy.cluster.start()
        await copy.expect(lambda: copy.cluster.routers[0].ready, "start")
        copy.world.clock.skew += 8 * DAY_S  # a scrub is due
        await copy.call("CreateTable", **table_request("other"))
        await copy.call("CreateBackup", TableName="other", BackupName="other")
        await asyncio.sleep(45)
        assert [each.available for each in BACKUPS.all(copy.topology.records).values()] == [True]
        assert (problems(copy), status(copy).damaged, status(copy).lag_seconds) == ("", 0, 0)
        await set_locked(copy, locked=False)
        await copy.write()
        await copy.note_moment()
        for moment in (*copy.moments, unarchived):
            assert await at(copy, moment) == moment[1]

    run_encrypted(story)


@pytest.mark.rotating
def test_a_locked_table_is_deleted_and_its_last_backup_waits_for_the_key():
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        await copy.note_moment()
        await set_locked(copy, locked=True)
        await copy.call("DeleteTable", TableName=TABLE)
        await asyncio.sleep(20)
        ((_, backup),) = BACKUPS.all(copy.topology.records).items()
        assert (backup.available, REFUSED in problems(copy), status(copy).damaged) == (False, True, 0)
        copy.cluster.keys.mend()
        assert await only_backup(copy) == copy.items

    run_encrypted(story)


@pytest.mark.rotating
def test_plain_objects_stay_readable_and_are_reported_until_they_are_gone():
    async def story(copy, objects):
        await copy.note_moment()
        await copy.back_up()
        await encrypt(copy)
        await copy.write()
        await copy.back_up()
        await copy.note_moment()
        old, new = copy.backups.values()
        folder = TableFolder(copy.world.store, new[1].root, new[1].table)
        assert not {folder.data + run.name for run in (await folder.contents(new[1])).runs} & {*plain_objects(objects)}
        for backup in (old, new):
            assert await restored(copy, backup) == backup[2]
        for moment in copy.moments:
            assert await at(copy, moment) == moment[1]
        await copy.call("DeleteBackup", BackupArn=old[0])
        for days in (2, 35, 2):  # the backup's grace period, the window, and its grace period
            assert (list(status(copy).plain_tables), bool(plain_objects(objects))) == ([TABLE], True)
            copy.world.clock.skew += days * DAY_S
            await asyncio.sleep(5)
        await copy.expect(lambda: not status(copy).plain_tables, "lose its plain objects")
        assert not plain_objects(objects)
        assert await restored(copy, new) == new[2]

    run(story)


def test_a_backup_takes_the_key_that_its_table_gets_during_the_read_back(monkeypatch):
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        reads = stall(monkeypatch, ReadBack, "step")
        await copy.call("CreateBackup", TableName=TABLE, BackupName="mine")
        await copy.expect(lambda: reads, "read the backup")
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(SECOND))
        copy.cluster.keys.disabled = {FIRST}
        monkeypatch.undo()
        assert await only_backup(copy) == copy.items

    run_encrypted(story)


def test_the_last_backup_of_a_long_locked_table_expires_from_the_deletion():
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        await copy.note_moment()
        await set_locked(copy, locked=True)
        await advance(copy.world.clock, 40 * DAY_S)
        await copy.call("DeleteTable", TableName=TABLE)
        await asyncio.sleep(5)
        (backup,) = BACKUPS.all(copy.topology.records).values()
        assert round((backup.expires - copy.world.clock.wall()) / DAY_S) == 35
        copy.cluster.keys.mend()
        assert await only_backup(copy) == copy.items
        assert ("the table was locked" in problems(copy), "damaged" in problems(copy)) == (True, False)
        await advance(copy.world.clock, 8 * DAY_S)
        assert "locked" not in problems(copy)

    run_encrypted(story)


def test_a_locked_table_without_its_first_snapshot_is_deleted_only_without_recovery(monkeypatch):
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        stall(monkeypatch, SnapshotCopy, "step")
        await copy.call("UpdateContinuousBackups", **recovery_request(TABLE))
        await set_locked(copy, locked=True)
        await assert_not_deleted(copy)
        await copy.end_recovery()
        await copy.call("DeleteTable", TableName=TABLE)

    run_encrypted(story)


def test_a_table_that_is_unlocked_during_its_deletion_leaves_all_its_writes(monkeypatch):
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        await copy.note_moment()
        copy.world.store.available = False  # so that only the nodes have the next change
        await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": "last"}, "version": {"N": "1"}})
        await set_locked(copy, locked=True)
        copy.world.store.available = True
        monkeypatch.setattr(Upkeep, "verify_present", lambda _: set_locked(copy, locked=False))
        await copy.call("DeleteTable", TableName=TABLE)
        assert await only_backup(copy) == {**copy.items, "last": "1"}

    run_encrypted(story)


@pytest.mark.rotating
def test_a_fork_reports_the_plain_backups_that_it_has_not_copied_yet():
    async def story(fork, _objects):
        async with parted(fork, "tight") as (_, disk):
            await encrypt(fork)
            await asyncio.sleep(2)
            for disk.state in ("tight", "ample"):
                await fork.fail_over()  # a new leader sweeps
                await asyncio.sleep(5)
                assert list(status(fork).plain_tables) == [TABLE]

    run(story)


@pytest.mark.rotating
@pytest.mark.parametrize("locked", [False, True])
def test_a_deletion_waits_for_the_first_encrypted_snapshot(monkeypatch, locked):
    """Otherwise it would leave a plain system backup, which nobody can delete."""

    async def story(copy, _objects):
        await copy.note_moment()
        stall(monkeypatch, SnapshotCopy, "step")
        await encrypt(copy)
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        await set_locked(copy, locked=locked)
        await assert_not_deleted(copy)
        await set_locked(copy, locked=False)
        monkeypatch.undo()
        await copy.call("DeleteTable", TableName=TABLE)
        assert await only_backup(copy) == copy.items
        (backup,) = BACKUPS.all(copy.topology.records).values()
        folder = TableFolder(copy.world.store, backup.source.root, backup.source.table)
        assert all(each.is_sealed for each in (await folder.contents(backup.source)).runs)

    run(story)


def plain_checksums(objects, kinds=("/manifests/", "/retired/")):
    """The checksums of changes that anybody can read in the stored manifests."""
    stored = [(key, data) for key, data in objects.items() if data and any(kind in key for kind in kinds)]
    manifests = [decode_document(key, data, TableManifest) for key, data in stored]
    assert any(cursor.mark for each in manifests for cursor in each.cursors.values())
    return [cursor.mark_crc for each in manifests for cursor in each.cursors.values() if cursor.mark_crc]


def test_no_manifest_ever_shows_the_checksum_of_an_encrypted_change():
    async def story(copy, objects):
        await copy.note_moment()
        for step in (copy.split, copy.fail_over, copy.back_up):
            await copy.write()
            await copy.note_moment()
            assert plain_checksums(objects) == []
            await step()
        assert plain_checksums(objects) == []

    run_encrypted(story)


def test_an_idle_table_loses_its_plain_checksums_once_the_upgrade_is_finished():
    async def story(copy, objects):
        with patch.object(Topology, "enabled", lambda _, feature: feature < Feature.SEALED_MARKS):
            await copy.note_moment()
            await copy.write()
            await copy.note_moment()
            await asyncio.sleep(3)
            assert plain_checksums(objects)
        await copy.expect(lambda: not plain_checksums(objects, ["/manifests/"]), "rewrite both manifests")
        await copy.write()
        await copy.note_moment()
        for moment in copy.moments:
            assert await at(copy, moment) == moment[1]

    run_encrypted(story)


@pytest.mark.parametrize("locked", [False, True])
def test_a_rollback_that_only_the_encrypted_checksum_shows_is_noticed(locked):
    """Both histories have a change at the same position, and the catalog knows the archive's last claim."""

    async def put(copy, version):
        copy.items["last"] = version
        await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": "last"}, "version": {"N": version}})

    async def story(original, _objects):
        await original.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        await original.note_moment()
        await asyncio.sleep(3)
        rolled_back = ClusterCopy(original.world, "rolled back", original)
        try:
            await put(original, "1")
            await asyncio.sleep(3)
            root = original.root.name
            await original.stop()
            original.world.store.available = False
            await rolled_back.start()
            for version in range(2, 6):
                await put(rolled_back, str(version))
            await set_locked(rolled_back, locked=locked)
            original.world.store.available = True
            await asyncio.sleep(5)  # a locked table's manifest is written again, without its key
            await set_locked(rolled_back, locked=False)
            await rolled_back.expect(lambda: rolled_back.root.name != root, "fork")
            assert "that its log lacks" in rolled_back.root.fork.reason
            await rolled_back.note_moment()
            assert await at(rolled_back, rolled_back.moments[-1]) == rolled_back.items
        finally:
            await rolled_back.cluster.close()

    run_encrypted(story, partitions=1)
