"""Backups and table changes go on, with right dates, after a process has been unable to compare its clock."""

import asyncio
from contextlib import closing
from unittest.mock import patch

import pytest

from tests.simulation.archive.stories import DAY_S, first_moment, folder_of, run, start_with
from tests.simulation.checkers.restores import table_request
from tests.simulation.scenarios.histories import TABLE, archived_items
from tests.support.simulated.machine import SimulatedClock, true_time
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.timekeeping.agreed_clock import SLEEP_S, AgreedClock
from trizone.cluster.timekeeping.waits import until_checked
from trizone.storagenode.upkeep.unsafe_recovery import StoppedNode


async def one_zone_goes_on_alone(copy, _):
    await copy.stop()
    node, *lost = copy.cluster.nodes
    with closing(StoppedNode(node.disk, node._settings.data, node._settings.log_segment_bytes)) as stopped:
        stopped.lead_alone([(each.partition, each.replica) for each in stopped.survivors()])
    for member in copy.cluster.members:
        if member not in lost:
            member.start()
    await asyncio.sleep(10)
    await copy.write()
    await copy.back_up()
    ((_, source, items),) = copy.backups.values()
    assert await archived_items(copy.world.store, source) == items


async def one_zone_returns_first(copy, _):
    before = await first_moment(copy)
    await copy.stop()
    copy.world.clock.suspend(10 * DAY_S)
    copy.cluster.auto_admin.start()
    copy.cluster.nodes[0].start()
    await asyncio.sleep(SLEEP_S)
    await copy.start()
    await check_no_doubt(copy, before)


async def a_laptop_sleeps(copy, _):
    before = await first_moment(copy)
    for seconds in (20, 40, DAY_S):
        copy.world.clock.suspend(seconds)
        await copy.write()
        await asyncio.sleep(2)
    await check_no_doubt(copy, before)


async def check_no_doubt(copy, before):
    await copy.write()
    await copy.note_moment()
    timeline = (await folder_of(copy).manifest()).times
    assert (timeline.undated, timeline.offset, timeline.stopped_at) == ((), 0, 0)
    time, items = before
    assert await copy.restored("RestoreTableToPointInTime", SourceTableName=TABLE, RestoreDateTime=time) == items


async def a_wrong_router_starts_before_the_nodes(copy, _):
    for node in copy.cluster.nodes:
        await node.crash()
    await start_with(copy.cluster.routers[0], DAY_S)
    asyncio.get_running_loop().call_later(0.2, copy.cluster.start)
    await copy.call("CreateTable", **table_request("early"))
    assert copy.topology.table_named("early").created == pytest.approx(true_time(), abs=10)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    "story", [one_zone_goes_on_alone, one_zone_returns_first, a_laptop_sleeps, a_wrong_router_starts_before_the_nodes]
)
def test_story(story):
    run(story)


def test_a_long_wait_for_the_clock_is_cheap():
    """Each archived table waits on its own."""

    async def story():
        clock = AgreedClock(SimulatedClock())
        with patch.object(clock, "trust", wraps=clock.trust) as trust, pytest.raises(TimeoutError):
            await asyncio.wait_for(until_checked(clock), 60)
        assert trust.call_count < 120

    run_virtual(story())
