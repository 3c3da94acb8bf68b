"""The archive keeps the earlier times and the state that a recovery loses, and then follows the table's new history."""

import asyncio

import pytest

from tests.simulation.archive.past_times import check_exact, refusals
from tests.simulation.archive.stories import DAY_S, advance, first_moment, moment, run
from tests.simulation.followers.fates import LAGGING, OLD_CATALOG, TwoZonesLost, auto_admins_for, each_disaster
from tests.simulation.scenarios.histories import TABLE, archived_items, versions
from tests.support.simulated.machine import true_time
from trizone.cluster.archive.records import BACKUPS

KEPT = f"{TABLE}$BeforeRecoveryBackup"


async def planned(disaster):
    """Return what the plan says about the table's archive, and its advice."""
    plan = await disaster.command(unsafe=False)
    (state,) = plan.archived
    return state, " ".join(plan.advice)


async def scanned(copy):
    return versions((await copy.call("Scan", TableName=TABLE, ConsistentRead=True))["Items"])


@each_disaster(OLD_CATALOG)
def test_the_later_state_stays_restorable_beside_the_new_history(fate, offline):
    async def story(copy, _):
        disaster = TwoZonesLost(copy.cluster, fate, offline)
        earlier = [await first_moment(copy)]
        await disaster.fall_behind(TABLE)
        for _ in range(4):
            await copy.write()
        earlier.append(await moment(copy))
        await asyncio.sleep(3)
        later = copy.items
        await disaster.strike()
        during = true_time()
        if not offline:
            state, advised = await planned(disaster)
            assert (state.is_later, state.backup) == (True, KEPT)
            assert KEPT in advised
        await disaster.recover()

        copy.items = await scanned(copy)
        assert copy.items != later
        await disaster.replace_nodes()
        await copy.write()
        await copy.note_moment()
        await copy.expect(lambda: all(each.available for each in BACKUPS.all(copy.topology.records).values()), "keep")
        await advance(copy.world.clock, 20 * DAY_S)
        await asyncio.sleep(5)
        objects = copy.world.store.objects
        for key in [key for key in objects if any(parent in key for parent in copy.root.lineage[1:])]:
            del objects[key]
        assert (copy.root.fork is not None) == (fate == OLD_CATALOG)

        (kept,) = (await copy.call("ListBackups", TableName=TABLE, BackupType="SYSTEM"))["BackupSummaries"]
        assert kept["BackupName"] == KEPT
        assert await copy.restored("RestoreTableFromBackup", BackupArn=kept["BackupArn"]) == later
        time, items = copy.moments[-1]
        assert await copy.restored("RestoreTableToPointInTime", SourceTableName=TABLE, RestoreDateTime=time) == items
        await check_exact(copy, *earlier)
        for answer in await refusals(copy, during):  # after a restart of one zone alone, the clocks are the cause
            assert "choose another time" in str(answer)

    run(story, auto_admins=auto_admins_for(fate, offline), encrypted=fate in (LAGGING, OLD_CATALOG))


@pytest.mark.slow
def test_a_current_survivor_and_a_backup_that_waits_for_the_archive():
    async def story(copy, _):
        disaster = TwoZonesLost(copy.cluster, LAGGING)
        await copy.note_moment()
        await copy.write()
        await disaster.fall_behind(TABLE)
        await disaster.strike()
        state, _ = await planned(disaster)
        assert (state.is_later, state.problem) == (False, "")
        copy.world.store.available = False
        state, _ = await planned(disaster)
        assert state.problem
        await disaster.recover()
        before = dict(copy.items)
        await copy.write()
        copy.world.store.available = True
        await copy.back_up()
        backups = BACKUPS.all(copy.topology.records).values()
        held = {each.name: await archived_items(copy.world.store, each.source) for each in backups}
        assert held == {KEPT: before, "mine": copy.items}

    run(story)
