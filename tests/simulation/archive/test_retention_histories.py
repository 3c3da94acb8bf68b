"""Whatever the order of runs, failures and damage, retention never deletes a table's newest intact backup."""

import asyncio
from contextlib import contextmanager, suppress
from random import Random
from unittest.mock import patch

import pytest

from tests.simulation.archive.schedules import (
    add_tables,
    back_up,
    back_up_partly,
    damage,
    files,
    kill_backup,
    lock,
    outcome,
    records,
    saved,
    schedule,
    simulated,
)
from tests.simulation.identity.world import TABLE, operator_of
from tests.support.tiers import tiered
from trizone.cluster.objects.store import StoreUnavailableError
from trizone.operator_tools.backup import retention
from trizone.operator_tools.backup.scheduled import ScheduledBackup
from trizone.operator_tools.backup.table_backups import delete_records
from trizone.operator_tools.backup.verify import ArchiveCheck

TABLES = ("one", "two", "three")


def record_in(site, name, table):
    return next(each for each in records(site).values() if (each.name, each.table.name) == (name, table))


async def interrupt_deletion(site, keep=1, **options):
    """Run the schedule, which fails once it has marked a run and is about to delete its tables' backups."""
    failing = patch.object(retention, "delete_records", side_effect=StoreUnavailableError("killed"))
    with failing, suppress(StoreUnavailableError):
        await outcome(back_up(site, keep, **options))


async def abandon(site, keep=1, *, has_copy):
    """Kill a run once its tables are saved, before or after it writes its copy of the catalog."""
    store, reached = site.cluster.storage.archive, []
    put = store.put

    async def hang(*_):
        reached.append(True)
        await asyncio.Event().wait()

    async def hang_at_copy(key, data):
        return await (hang() if key.startswith("catalogs/") and "/scheduled-" in key else put(key, data))

    with patch.object(ScheduledBackup, "_finish", hang) if has_copy else patch.object(store, "put", hang_at_copy):
        await kill_backup(site, lambda: reached, keep)
    return schedule(site).runs[-1].name


async def newest_intact(site):
    """Return the id of each table's newest intact backup, apart from those of a run that is under way."""
    check, newest = ArchiveCheck(site.cluster.storage.archive, read_data=False), {}
    running = {run.name for run in schedule(site).in_state("running")}
    for key, each in sorted(records(site).items(), key=lambda pair: -pair[1].created):
        is_candidate = each.available and each.name not in running and each.table.name not in newest
        if is_candidate and await check.is_restorable(each.source):
            newest[each.table.name] = key
    return newest


@contextmanager
def watching_deletions(site, history):
    async def checked(admin, keys):
        lost = [table for table, key in (await newest_intact(site)).items() if key in keys]
        assert not lost, history
        await delete_records(admin, keys)

    with patch.object(retention, "delete_records", checked):
        yield


async def random_run(site, random, history):
    kind = random.choice(["ends", "ends", "repeats", "is interrupted", "is killed", "is killed late"])
    locked, keep = random.sample(TABLES, random.randrange(4)), random.randint(1, 3)
    history.append((kind, locked, keep))
    await lock(site, *locked)
    if kind == "is interrupted":
        await interrupt_deletion(site, keep)
    elif kind.startswith("is killed"):
        await abandon(site, keep, has_copy=kind.endswith("late"))
    else:
        await outcome(back_up(site, keep, unless_within_s=600 if kind == "repeats" else None))


async def random_damage(site, random, history):
    finished = sorted((each.created, each.table.name, key) for key, each in records(site).items() if each.available)
    key = random.choice(finished[-8:])[2]
    kind, backup = random.choice(["objects", "record", "copy"]), records(site)[key]
    history.append((kind, backup.name, backup.table.name))
    if kind == "objects":
        damage(site, backup)
    elif kind == "record":
        await delete_records(operator_of(site.cluster), [key])
    elif backup.name in files(site):
        site.cluster.storage.archive.objects[files(site)[backup.name]] = b"torn"


@pytest.mark.parametrize("seed", tiered(extended=[1], rotating=[2, 3], slow=range(4, 13), soak=range(13, 101)))
def test_no_history_loses_a_newest_intact_backup_or_leaves_a_needless_one(seed):
    @simulated(keys=True)
    async def story(site):
        random, history = Random(seed), [f"seed {seed}"]
        await add_tables(site, *TABLES)
        await back_up(site)
        with watching_deletions(site, history):
            for _ in range(10):
                await random_run(site, random, history)
                if random.random() < 0.5:
                    await random_damage(site, random, history)
            await lock(site)
            last = await back_up(site)
        assert saved(site).keys() == files(site).keys() == {run.name for run in schedule(site).runs} == {last}

    story()


@pytest.mark.extended
@simulated(keys=True)
async def test_a_remnant_stays_while_it_is_newer_than_the_kept_copy_of_its_table(site):
    await add_tables(site, "one", "two")
    complete = await back_up(site)
    await lock(site, "one")
    first = await back_up_partly(site)
    await lock(site, "one", "two")
    await back_up_partly(site)
    last = await back_up_partly(site, 5)  # so that the complete one is kept again
    assert saved(site) == {complete: {TABLE, "one", "two"}, first.name: {"two"}, last.name: {TABLE}}


@pytest.mark.extended
@simulated(keys=True)
async def test_an_interrupted_deletion_spares_what_has_become_the_last_good_backup(site):
    await add_tables(site, "carts")
    first = await back_up(site)
    await interrupt_deletion(site)
    damage(site, record_in(site, schedule(site).runs[-1].name, "carts"))
    await lock(site, "carts")
    last = await back_up_partly(site)
    assert saved(site) == {first: {"carts"}, last.name: {TABLE}}


@pytest.mark.extended
@simulated(keys=True)
async def test_a_replaced_partial_backup_keeps_the_tables_that_its_repeat_lacks(site):
    await add_tables(site, "one", "two")
    complete = await back_up(site, 3)
    await lock(site, "one")
    first = await back_up_partly(site, 3)
    await lock(site, "two")
    second = await back_up_partly(site, 3, unless_within_s=600)
    assert saved(site) == {complete: {TABLE, "one", "two"}, first.name: {"two"}, second.name: {TABLE, "one"}}


@pytest.mark.extended
@simulated(keys=True)
async def test_a_killed_runs_complete_backup_outlasts_partial_ones(site):
    await add_tables(site, "carts")
    killed = await abandon(site, 3, has_copy=True)
    await lock(site, "carts")
    partial = await back_up_partly(site, 3)
    assert (saved(site)[killed], files(site).keys()) == ({TABLE, "carts"}, {killed, partial.name})
    await lock(site)
    await back_up(site, 3)
    assert killed not in files(site) | saved(site)
