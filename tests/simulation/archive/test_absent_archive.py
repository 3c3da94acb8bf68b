"""While an empty mount point stands in for the archive, backups are refused, and nothing is taken for lost."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.archive.schedules import (
    SETTINGS,
    add_tables,
    back_up,
    back_up_partly,
    files,
    lock,
    records,
    saved,
    schedule,
    simulated,
)
from tests.simulation.identity.world import TABLE, operator_of
from tests.support.waiting import until
from trizone.operator_tools.backup.backup import write_backup
from trizone.operator_tools.backup.own_archive import MissingFolderError
from trizone.operator_tools.backup.retention import Retention
from trizone.operator_tools.backup.table_backups import TableBackups
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.terminal.progress import ignore_progress

pytestmark = pytest.mark.extended


@contextmanager
def unmounted(site):
    with patch.object(site.cluster.storage.archive, "objects", {}) as objects:
        yield objects


def manual(site, name, on_progress=ignore_progress):
    return write_backup(operator_of(site.cluster), site.cluster.storage.archive, name, SETTINGS, on_progress)


@simulated(keys=True)
async def test_retention_keeps_a_last_good_copy_that_only_seems_to_be_missing(site):
    store = site.cluster.storage.archive
    await add_tables(site, "carts", "orders")
    await lock(site, "orders")
    first = await back_up_partly(site)
    await lock(site, "carts")
    await back_up_partly(site)
    assert saved(site)[first.name] == {"carts"}
    before = records(site), schedule(site).runs, files(site)
    with unmounted(site):
        with pytest.raises(MissingFolderError):
            await back_up(site)
        with pytest.raises(MissingFolderError):  # as if the archive went away after a run's first check
            await Retention(operator_of(site.cluster), store, ignore_progress).apply(1)
        await asyncio.sleep(15)
    assert (records(site), schedule(site).runs, files(site)) == before
    check = ArchiveCheck(store, read_data=False)
    assert all([await check.is_restorable(each.source) for each in records(site).values()])


@simulated()
async def test_backups_are_refused_at_once_and_a_running_one_names_the_cause(site):
    async def begin_without_archive(parts, *arguments):
        site.cluster.storage.archive.objects = {}
        await begin(parts, *arguments)

    begin, events, clock = TableBackups.begin, [], asyncio.get_running_loop().time
    await manual(site, "first")
    with unmounted(site) as objects:
        began = clock()
        with pytest.raises(MissingFolderError):
            await manual(site, "second")
        assert clock() - began < 1
        await asyncio.sleep(2)
        reply = await site.client.call_once("CreateBackup", {"TableName": TABLE, "BackupName": "third"})
        assert ("ContinuousBackupsUnavailable" in reply.error, objects) == (True, {})

    store = site.cluster.storage.archive
    with (
        patch.object(store, "objects", store.objects),
        patch.object(TableBackups, "begin", begin_without_archive),
        pytest.raises(MissingFolderError),
    ):
        await manual(site, "fourth", events.append)
    assert any(f"({TABLE}: The archive lacks clusters/" in each.text for each in events)
    assert await until(lambda: saved(site).keys() == {"first"})
    await manual(site, "fifth")
