"""The overload scenario with each kind of request, and the broken rules that it must find."""

import asyncio
from math import inf

import pytest

from tests.simulation.harness.seeds import OVERLOAD_FAILED
from tests.simulation.scenarios.overload import KINDS, run_overload
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.simulated.process import Process
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.tiers import tiered
from trizone.cluster.requests import executor
from trizone.router.queueing import fair_queue
from trizone.storagenode.connections.backlog import Backlog
from trizone.storagenode.connections.router_connection import RouterConnection

SCANS, LARGE_PUTS = 0, 1
SEEDS = tiered([SCANS], slow=(*range(len(KINDS)), *OVERLOAD_FAILED), soak=range(4 * len(KINDS)))


MUTANTS = Mutants(lambda _, seed: run_overload(seed))  # the seed selects the kind of load


@MUTANTS.register(SCANS, "successful requests a second")
def take_slowness_for_silence():
    """Only a reply is a sign of life, and the router's own stalls count against the node."""
    with replaced(RouterConnection, "_send_keep_alive", lambda _: None), replaced(executor, "COUNTED_SECONDS_MAX", inf):
        yield


@MUTANTS.register(LARGE_PUTS, "MB of requests at once")
def queue_without_bound():
    """The router starts whatever arrives."""
    with (
        replaced(fair_queue, "FLOW_WEIGHT", inf),
        replaced(fair_queue, "HEAVY_POOL", inf),
        replaced(fair_queue, "WAITING_BYTES_MAX", 1 << 60),
    ):
        yield


@MUTANTS.register(SCANS, "after it")
def read_for_nobody():
    """A node finishes the reads of clients that have gone."""
    with replaced(Backlog, "cancel", lambda *_: None):
        yield


@pytest.mark.parametrize("seed", SEEDS)
def test_successful_work_levels_off(seed):
    outcome = run_overload(seed)
    assert not outcome.violations, outcome.report()


class TestMutants(MutantTests):
    mutants = MUTANTS


def test_work_delays_its_own_process_and_no_other():
    async def main():
        loop, seen = asyncio.get_running_loop(), []
        busy, idle = Process("busy", print), Process("idle", print)
        busy.call(loop.work, 2.0)
        for process in (busy, idle):
            process.call(lambda name=process.name: seen.append((name, loop.time())))
        await asyncio.sleep(3)
        return seen

    assert run_virtual(main()) == [("idle", 0.0), ("busy", 2.0)]
