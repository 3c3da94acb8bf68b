"""Retention keeps the last good scheduled backup through failures, damage, overlapping runs and wrong clocks."""

import asyncio
from unittest.mock import AsyncMock, patch

import pytest

from tests.simulation.archive.schedules import SETTINGS, back_up, files, refusing, simulated
from tests.simulation.identity.world import TABLE, operator_of
from tests.support.waiting import until
from trizone.cluster.archive.records import BACKUPS
from trizone.cluster.objects.store import AccessDeniedError, ObjectStoreError, StoreUnavailableError
from trizone.errors import CommandError
from trizone.operator_tools.backup import backup
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.client.status_model import status_findings

pytestmark = pytest.mark.extended


def table_backups(site):
    return {each.name: key for key, each in BACKUPS.all(site.topology.records).items()}


def assert_only(site, *names):
    assert files(site).keys() == table_backups(site).keys() == set(names)


@simulated()
async def test_neither_manual_nor_damaged_backups_displace_a_good_one(site):
    admin, store, manual = operator_of(site.cluster), site.cluster.storage.archive, "scheduled-20200101-000000-abcdef"
    await backup.write_backup(admin, store, manual, SETTINGS)
    good, torn = await back_up(site, 2), await back_up(site, 2)
    store.objects[files(site)[torn]] = b"torn"
    emptied = await back_up(site, 2, unless_within_s=600)
    await backup.delete_records(admin, [table_backups(site)[emptied]])
    before = set(store.objects)
    await site.put("new")
    hollow = await back_up(site, 2)
    for key in [key for key in store.objects if "/data/" in key and key not in before]:
        del store.objects[key]
    second = await back_up(site, 2)
    assert files(site).keys() == {manual, good, torn, emptied, hollow, second}
    assert_only(site, manual, second, await back_up(site, 2))


@simulated()
async def test_failed_runs_leave_nothing_and_the_backup_becomes_overdue(site):
    good = await back_up(site, max_age_s=3)
    unreadable = patch.object(backup, "read_catalog", side_effect=StoreUnavailableError("gone"))
    with unreadable, pytest.raises(ObjectStoreError):
        await back_up(site)
    damaged = patch.object(ArchiveCheck, "is_restorable", AsyncMock(return_value=False))
    with damaged, pytest.raises(CommandError, match="was damaged"):
        await back_up(site)
    assert_only(site, good)
    await site.stop(site.admin)
    await asyncio.sleep(3)
    await site.start()
    assert "overdue" in "".join(status_findings(await site.status()))
    await back_up(site)
    assert "overdue" not in "".join(status_findings(await site.status()))


@simulated()
async def test_a_backup_that_is_out_of_reach_holds_up_neither_new_ones_nor_the_retention(site):
    old, unreadable = await back_up(site, 2), await back_up(site, 2)
    with refusing(site, "get", unreadable), pytest.raises(CommandError, match=f"{unreadable} cannot be .* denied"):
        await back_up(site, unless_within_s=600)
    (new,) = files(site).keys() - {unreadable}
    assert new != old
    assert_only(site, await back_up(site))


@simulated()
async def test_backups_go_on_while_the_archive_refuses_deletions(site):
    first = await back_up(site)
    with refusing(site, "delete", "/scheduled-"):
        with refusing(site, "put", "/scheduled-"), pytest.raises(AccessDeniedError):
            await back_up(site)
        with pytest.raises(CommandError, match="is taken, but"):
            await back_up(site)
    assert len(files(site).keys() - {first}) == 1
    assert_only(site, await back_up(site))


@pytest.mark.rotating
@simulated()
async def test_stalled_runs_are_cleared_away_and_do_not_count_when_they_resume(site):
    good, store = await back_up(site), site.cluster.storage.archive
    put, stalled, resume = store.put, [], asyncio.Event()

    async def stalling_put(key, data):
        if key.startswith("catalogs/") and "/scheduled-" in key:
            stalled.append(key.rpartition("/")[2])
            await resume.wait()
        return await put(key, data)

    with patch.object(store, "put", stalling_put):
        runs = asyncio.gather(back_up(site), back_up(site), return_exceptions=True)
        assert await until(lambda: len(stalled) == 2, 60)
    assert table_backups(site).keys() == {good, *stalled}  # the first one's is the table's newest intact backup
    last = await back_up(site)
    resume.set()
    assert ["taken over" in str(error) for error in await runs] == [True, True]
    assert_only(site, last)


@simulated()
async def test_runs_that_start_together_take_turns(site):
    (only,) = filter(None, await asyncio.gather(*(back_up(site, unless_within_s=600) for _ in range(3))))
    assert_only(site, only)
    names = await asyncio.gather(back_up(site), back_up(site))
    (kept,) = files(site).keys() & names
    assert_only(site, kept)


@simulated()
async def test_a_backup_dated_in_the_future_is_neither_recent_nor_the_newest(site):
    with patch.object(backup, "cluster_time", AsyncMock(return_value=4e9)):
        await back_up(site, max_age_s=600)
    assert "overdue" in "".join(status_findings(await site.status()))
    assert_only(site, await back_up(site, unless_within_s=600))


@simulated()
async def test_empty_backups_do_not_displace_the_last_one_with_tables(site):
    full = await back_up(site)
    await site.client.call("DeleteTable", {"TableName": TABLE})
    assert await until(lambda: not site.topology.table_named(TABLE))
    await back_up(site)
    empty = await back_up(site)
    assert files(site).keys() == {full, empty}
