"""While scheduled backups are partial, each table keeps its last good backup, and its age is reported."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.archive.schedules import (
    add_tables,
    back_up,
    back_up_partly,
    call,
    files,
    findings,
    lock,
    metric,
    records,
    saved,
    schedule,
    simulated,
)
from tests.simulation.harness.copies import disks_of, put_disks
from tests.simulation.identity.world import TABLE, operator_of
from trizone.autoadmin.archive import backup_status
from trizone.cluster.objects.store import StoreUnavailableError
from trizone.operator_tools.backup import retention
from trizone.operator_tools.backup.copies import find_entry
from trizone.operator_tools.backup.table_backups import delete_records

pytestmark = pytest.mark.extended


def runs(site):
    return [run.name for run in schedule(site).runs]


@simulated(keys=True)
async def test_tables_that_fail_one_after_the_other_cost_one_whole_backup_and_their_own(site):
    await add_tables(site, "one", "two", "three")
    complete = await back_up(site)
    names = []
    for locked in (["one"], ["one", "two"], *3 * [["one", "two", "three"]]):
        await lock(site, *locked)
        created = await back_up_partly(site)
        names.append(created.name)
    assert [each.last.name for each in created.lacking] == [complete, names[0], names[1]]
    everything = {TABLE, "one", "two", "three"}
    assert saved(site) == {complete: everything, names[0]: {"two"}, names[1]: {"three"}, names[4]: {TABLE}}
    assert files(site).keys() == {complete, names[4]}
    assert runs(site) == [complete, names[0], names[1], names[4]]

    await lock(site, "three")
    created = await back_up_partly(site)
    assert saved(site) == {names[1]: {"three"}, created.name: everything - {"three"}}
    await lock(site)
    last = await back_up(site)
    assert (saved(site), runs(site)) == ({last: everything}, [last])


@simulated(keys=True)
async def test_a_deleted_tables_last_backup_stays_as_long_as_a_kept_one_names_it(site):
    await add_tables(site, "carts")
    complete = await back_up(site, 2)
    await lock(site, "carts")
    for _ in range(2):
        await back_up_partly(site, 2)
        await asyncio.sleep(retention.RETRY_WITHIN_S)
    await call(site, "DeleteTable", TableName="carts")
    await lock(site)
    await add_tables(site, "carts")  # its backups are no copy of the former table
    first = await back_up(site, 2)
    assert complete in files(site)
    second = await back_up(site, 2)
    assert saved(site).keys() == {first, second}


@simulated(keys=True)
async def test_a_damaged_or_deleted_backup_is_not_the_last_good_one(site):
    await add_tables(site, "carts")
    store = site.cluster.storage.archive
    good = await back_up(site, 3)
    before = set(store.objects)
    await site.put("new", "carts")
    await back_up(site, 3)
    for key in [key for key in store.objects if "/data/" in key and key not in before]:
        del store.objects[key]
    emptied = await back_up(site, 3)
    await delete_records(
        operator_of(site.cluster), [key for key, each in records(site).items() if each.name == emptied]
    )
    await lock(site, "carts")
    created = await back_up_partly(site)
    assert (created.lacking[0].last.name, saved(site).keys()) == (good, {good, created.name})


@simulated(keys=True)
async def test_an_interrupted_retention_is_finished_by_the_next_run(site):
    await add_tables(site, "one", "two")
    await lock(site, "one")
    first = await back_up_partly(site)
    await lock(site, "one", "two")
    with (
        patch.object(retention, "delete_records", side_effect=StoreUnavailableError("killed")),
        pytest.raises(StoreUnavailableError),
    ):
        await back_up(site)
    last = await back_up_partly(site)
    assert saved(site) == {first.name: {"two"}, last.name: {TABLE}}


@simulated(keys=True)
async def test_a_recent_partial_backup_is_repeated_and_replaced(site):
    await add_tables(site, "carts")
    older = [await back_up(site, 3) for _ in range(2)]
    await lock(site, "carts")
    await back_up_partly(site, 3)
    await asyncio.sleep(retention.RETRY_WITHIN_S)
    second = await back_up_partly(site, 3, unless_within_s=600)
    assert saved(site).keys() == {*older, second.name}
    await lock(site)
    complete = await back_up(site, 3, unless_within_s=600)
    assert await back_up(site, 3, unless_within_s=600) is None
    assert saved(site).keys() == {*older, complete}


@simulated(keys=True)
async def test_the_age_is_that_of_each_lacking_table_until_it_is_saved_or_deleted(site):
    await add_tables(site, "one", "two", "three")
    await back_up(site, max_age_s=8)
    await lock(site, "one")
    await asyncio.sleep(4)
    await back_up_partly(site)
    assert "overdue" not in await findings(site)
    await lock(site, "one", "two", "three")
    await asyncio.sleep(4)
    await back_up_partly(site)
    found = await findings(site)
    assert ("these tables is overdue: one (" in found, "two" in found, "none has" in found) == (True, False, False)
    with patch.object(backup_status, "TABLES_SHOWN", 2):
        ages = metric(site, "backup_table_age_seconds")
    assert (len(ages), metric(site, "backup_tables_lacking")) == (2, {"": 3})
    assert metric(site, "backup_partial_age_seconds")[""] < 4 < min(ages.values()) < 8 < ages["one"]
    assert metric(site, "backup_age_seconds") == {"": ages["one"]}

    await call(site, "DeleteTable", TableName="one")
    assert "overdue" not in await findings(site)
    await asyncio.sleep(8)
    assert "none has succeeded" in await findings(site)
    await lock(site)
    await back_up(site)
    assert (await findings(site), metric(site, "backup_table_age_seconds")) == ("", {})


@pytest.mark.rotating
@simulated(keys=True)
async def test_a_fork_inherits_a_partial_backup_as_partial_and_deletes_nothing_of_its_origin(site):
    await add_tables(site, "carts")
    await back_up(site, 3)
    await lock(site, "carts")
    created = await back_up_partly(site, 3)
    await site.stop()
    disks, store = disks_of(site.cluster), site.cluster.storage.archive
    await site.start()
    await back_up_partly(site, 3)
    before = set(files(site).values())
    await site.stop()
    put_disks(site.cluster, disks)
    await site.start()
    root = (await back_up_partly(site)).copy.root
    assert root != created.copy.root
    assert before <= store.objects.keys()
    assert (await find_entry(store, f"{root}/{created.name}", root)).copy.lacks == created.copy.lacks
