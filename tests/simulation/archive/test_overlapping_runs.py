"""Retries of a scheduled backup keep the history, and a waiting run takes over only from a dead one."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.archive.schedules import (
    SETTINGS,
    STANDSTILL_S,
    add_tables,
    back_up,
    back_up_partly,
    files,
    kill_backup,
    lock,
    outcome,
    records,
    refusing,
    saved,
    simulated,
)
from tests.simulation.identity.world import operator_of
from tests.support.waiting import until
from trizone.dynamo.errors import unavailable
from trizone.operator_tools.backup import lease, patience, retention, scheduled
from trizone.operator_tools.backup.scheduled import ScheduledBackup, ScheduleOptions
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.terminal.progress import ignore_progress

pytestmark = pytest.mark.extended


def now():
    return asyncio.get_running_loop().time()


@simulated(keys=True)
async def test_the_retries_of_a_partial_backup_count_as_one(site):
    await add_tables(site, "carts")
    older = [await back_up(site, 3) for _ in range(2)]
    await lock(site, "carts")
    first = [await back_up_partly(site, 3) for _ in range(4)][-1]
    assert saved(site).keys() == {*older, first.name}
    await asyncio.sleep(retention.RETRY_WITHIN_S)
    second = [await back_up_partly(site, 3) for _ in range(4)][-1]
    assert saved(site).keys() == {older[1], first.name, second.name}


@simulated()
async def test_the_retries_of_a_run_that_the_archive_denies_a_backup_count_as_one(site):
    older = [await back_up(site, 3) for _ in range(3)]
    with refusing(site, "get", older[2]):
        for _ in range(4):
            assert "is taken, but" in str(await outcome(back_up(site, 3)))
    assert len(files(site).keys() - older) == 1
    assert files(site).keys() > {*older}


@simulated(keys=True)
async def test_a_run_that_has_waited_for_a_long_partial_one_replaces_it(site):
    await add_tables(site, "carts")
    older = await back_up(site, 3)
    await lock(site, "carts")
    with slow_checks(2 * retention.RETRY_WITHIN_S, 1):
        both = await asyncio.gather(back_up_partly(site, 3), back_up_partly(site, 3))
    assert saved(site).keys() == {older, max(both, key=lambda each: each.copy.time).name}


def slow_checks(seconds, count):
    """Let each of the next `count` checks of a table's backup take that long."""
    is_restorable, pauses = ArchiveCheck.is_restorable, [seconds] * count

    async def slowly(check, source):
        await asyncio.sleep(pauses.pop() if pauses else 0)
        return await is_restorable(check, source)

    return patch.object(ArchiveCheck, "is_restorable", slowly)


@simulated()
async def test_a_run_is_left_alone_during_a_long_final_check(site):
    with slow_checks(2.5 * STANDSTILL_S, 1):
        names = await asyncio.gather(outcome(back_up(site, 2)), outcome(back_up(site, 2)))
    assert files(site).keys() == set(names)


@simulated()
async def test_a_run_is_left_alone_for_as_long_as_it_waits_for_auto_admin(site):
    admin = operator_of(site.cluster)
    run = ScheduledBackup(admin, site.cluster.storage.archive, SETTINGS, ignore_progress)
    first = asyncio.create_task(outcome(run.run(ScheduleOptions(2))))
    assert await until(lambda: records(site), step=0.001)
    with patch.object(admin.client, "call", side_effect=unavailable("No auto-admin answers")):
        second = asyncio.create_task(back_up(site, 2))
        await asyncio.sleep(0.9 * STANDSTILL_S)
    names = {await second, getattr(await first, "name", "")}
    assert files(site).keys() == names


@pytest.mark.rotating
@simulated()
async def test_the_lease_of_a_long_run_covers_its_longer_wait_for_auto_admin(site):
    admin = operator_of(site.cluster)
    run = ScheduledBackup(admin, site.cluster.storage.archive, SETTINGS, ignore_progress)
    with patch.object(patience, "STANDSTILL_SHARE", 1), slow_checks(4.5 * STANDSTILL_S, 1):
        first = asyncio.create_task(outcome(run.run(ScheduleOptions(2))))
        await asyncio.sleep(2.4 * STANDSTILL_S)
        with patch.object(admin.client, "call", side_effect=unavailable("No auto-admin answers")):
            second = asyncio.create_task(back_up(site, 2))
            await asyncio.sleep(2 * STANDSTILL_S)
        names = {await second, getattr(await first, "name", "")}
    assert files(site).keys() == names


@simulated()
async def test_a_lease_that_a_wrong_clock_has_dated_far_ahead_ends_too(site):
    with patch.object(scheduled, "lease_end", return_value=4e9):
        await kill_backup(site, lambda: records(site))
    with patch.object(lease, "STANDSTILL_MAX_S", STANDSTILL_S):
        async with asyncio.timeout(2 * STANDSTILL_S):
            name = await back_up(site)
    assert saved(site).keys() == {name}


@simulated()
async def test_a_run_that_was_killed_long_ago_holds_up_the_next_only_briefly(site):
    await kill_backup(site, lambda: records(site))
    await asyncio.sleep(2 * STANDSTILL_S)
    began, name = now(), await back_up(site)
    assert now() - began < STANDSTILL_S
    assert saved(site).keys() == {name}
