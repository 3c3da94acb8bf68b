"""Time without the process's own stalls."""

import asyncio

from tests.support.fakes.autoadmin_world import ManualClock
from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.runtime.running_time import RunningTime


def test_short_gaps_count_in_full_and_long_ones_up_to_the_limit():
    clock = ManualClock()
    time = RunningTime(clock, 2.0)
    began, seen = time.now(), []
    for gap in (1, 2, 60, 0, 1):
        clock.now += gap
        seen.append(time.now() - began)
    assert seen == [1, 3, 5, 5, 6]


def test_it_keeps_up_with_the_clock_while_the_loop_runs():
    async def story():
        clock = SimulatedClock()
        time = RunningTime(clock, 1.0)
        keeping = asyncio.create_task(time.keep())
        await asyncio.sleep(30)
        keeping.cancel()
        assert time.now() == clock.boottime()

    run_virtual(story())
