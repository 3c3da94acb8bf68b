"""How jobs notice clients and yield to them."""

import asyncio
from itertools import cycle, islice

import pytest

from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.runtime.pace import CLIENTS_LINGER_S, REST_MAX_S, ClientActivity, JobSteps, Pace, TimeShare


class WorkClock:
    """Virtual time, to which `work` adds without letting other tasks run."""

    def __init__(self):
        self.worked_s = 0.0

    def boottime(self):
        return asyncio.get_running_loop().time() + self.worked_s

    async def job(self, share, count, step_s):
        steps = JobSteps(share)
        for _ in range(count):
            self.worked_s += step_s
            await steps.rest()


def seconds_of(jobs, count, step_s, *, has_clients):
    async def main():
        clock = WorkClock()
        share, began = TimeShare(clock, lambda: has_clients, 0.1), clock.boottime()
        await asyncio.gather(*(clock.job(share, count, step_s) for _ in range(jobs)))
        return clock.boottime() - began

    return run_virtual(main())


@pytest.mark.parametrize("jobs", [1, 4])
@pytest.mark.parametrize("step_s", [0.00002, 0.002])
def test_all_jobs_together_keep_their_share_beside_clients_and_never_rest_alone(jobs, step_s):
    work_s = jobs * 1000 * step_s
    assert seconds_of(jobs, 1000, step_s, has_clients=False) == pytest.approx(work_s)
    assert seconds_of(jobs, 1000, step_s, has_clients=True) == pytest.approx(10 * work_s, rel=0.1)


def test_a_step_that_seemed_long_delays_the_next_only_briefly():
    assert seconds_of(1, 2, 30.0, has_clients=True) == pytest.approx(2 * (30 + REST_MAX_S))


def test_one_request_a_second_counts_as_clients_and_an_old_one_does_not():
    async def main():
        requests = 50  # from long before the job
        is_active, seen = ClientActivity(WorkClock(), lambda: requests), []
        assert not is_active()
        for tenth in range(50):
            requests += tenth % 10 == 0
            await asyncio.sleep(0.1)
            seen.append(is_active())
        assert all(seen[3:])
        await asyncio.sleep(CLIENTS_LINGER_S)
        assert not is_active()

    run_virtual(main())


def test_a_wait_between_two_steps_counts_as_rest():
    async def main():
        clock = WorkClock()
        steps = JobSteps(TimeShare(clock, lambda: True, 0.1))
        began = clock.boottime()
        clock.worked_s += 0.01
        steps.end()
        await asyncio.sleep(0.06)
        await steps.resume()
        return clock.boottime() - began

    assert run_virtual(main()) == pytest.approx(0.1)


@pytest.mark.parametrize(("steps_s", "each_s"), [((0.0,), 1), ((0.6,), 1), ((3.0,), 3), ((0.9, 0.0, 0.0), 1)])
def test_steps_that_begin_early_reach_the_rate_or_their_own_speed_and_never_exceed_the_rate(steps_s, each_s):
    async def main():
        clock = WorkClock()
        pace, began = Pace(100, clock, lambda: False), clock.boottime()
        for step_s in islice(cycle(steps_s), 300):
            await asyncio.sleep(step_s)
            await pace.take(100, early_s=step_s)
        return (clock.boottime() - began) / 300

    # A slow step after a quick one was not foreseen, and adds its time.
    assert 0.99 * each_s <= run_virtual(main()) <= each_s + (max(steps_s) - min(steps_s)) / len(steps_s) + 0.01
