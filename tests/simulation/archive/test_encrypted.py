"""The archive of encrypted tables: which key each restore needs, locked tables, and encryption that begins midway."""

from __future__ import annotations

import asyncio
from functools import partial

from tests.simulation.archive.stories import DAY_S, problems, restored, run
from tests.simulation.checkers.plain_data import plain_objects
from tests.simulation.checkers.restores import table_request
from tests.simulation.harness.keys import OTHER_KEYS, REFUSED
from tests.simulation.scenarios.histories import TABLE
from tests.support.encrypted_tables import under
from trizone.cli.cluster_backups.verify import ArchiveCheck
from trizone.cluster.archive.catalog_copy import copy_of
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.records import BACKUPS

FIRST, SECOND = OTHER_KEYS
run_encrypted = partial(run, encrypted=True)


def status(copy):
    return copy.cluster.auto_admin.service.archive.status()


async def set_locked(copy, *, locked):
    def table():
        return copy.topology.table_named(TABLE)

    copy.cluster.keys.disabled = {table().encryption.master} if locked else set()
    await copy.until(lambda: bool(table().key_refusal) == locked, "notice the key")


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
        await copy.until(lambda: copy.cluster.routers[0].ready, "start")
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


def test_a_locked_table_is_deleted_and_its_last_backup_waits_for_the_key():
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(FIRST))
        await copy.note_moment()
        await set_locked(copy, locked=True)
        await copy.call("DeleteTable", TableName=TABLE)
        await asyncio.sleep(20)
        ((key, backup),) = BACKUPS.all(copy.topology.records).items()
        assert (backup.available, REFUSED in problems(copy), status(copy).damaged) == (False, True, 0)
        copy.cluster.keys.mend()
        await copy.until(lambda: BACKUPS.get(copy.topology.records, key).available, "finish the backup")
        assert await restored(copy, [f"arn:aws:dynamodb:us-east-1:000000000000:table/{key}"]) == copy.items

    run_encrypted(story)


def test_plain_objects_stay_readable_and_are_reported_until_they_are_gone():
    async def story(copy, objects):
        await copy.note_moment()
        await copy.back_up()
        await copy.stop()
        copy.cluster.keys.configured = True
        await copy.start()
        await copy.until(lambda: copy.topology.table_named(TABLE).encryption, "encrypt")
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
        await copy.until(lambda: not status(copy).plain_tables, "lose its plain objects")
        assert not plain_objects(objects)
        assert await restored(copy, new) == new[2]

    run(story)
