"""The faults of a sick node take effect and end, and the comparison reports what clients see."""

import asyncio
import math

import pytest

from tests.simulation.faults.sickness import ROWS
from tests.simulation.sick.comparison import Latencies, Load, measure
from tests.support.simulated.machine import Slowness
from tests.support.simulated.virtual_loop import run_virtual

ONSET = Load(seconds=1.0, grace_s=0.0, partitions=1)
"""Too short for the cluster to get around a fault."""


def test_the_longest_delay_applies_until_it_is_lifted():
    async def main():
        slowness, now = Slowness(), asyncio.get_running_loop().time
        with slowness.of(5.0):
            with slowness.of(math.inf):
                hung = asyncio.create_task(slowness.wait())
                await asyncio.sleep(4)
                later = asyncio.create_task(slowness.wait())
                await asyncio.sleep(3)
            await hung
            hung_until = now()
            await later
        return hung_until, now()

    assert run_virtual(main()) == (7.0, 9.0)


def test_more_than_one_error_in_a_hundred_shows_in_the_p99():
    one, two = (Latencies([0.01] * (100 - count) + [math.inf] * count) for count in (1, 2))
    assert (one.errors, one.p99_s, two.errors, two.p99_s) == (1, 0.01, 2, math.inf)


@pytest.mark.extended
def test_a_healthy_cluster_answers_every_counted_request_at_once():
    found = measure("none", load=Load(seconds=1.0, grace_s=0.25, partitions=1))
    assert (len(found.puts.seconds), len(found.reads.seconds)) == (15, 15)
    assert max(found.puts.p99_s, found.reads.p99_s) < 0.02


@pytest.mark.slow
@pytest.mark.parametrize("row", sorted(ROWS.keys() - {"none", "cut from one peer, one way", "refused to one router"}))
def test_clients_feel_the_onset_and_the_replicas_recover_after_the_end(row):
    assert measure(row, load=ONSET).puts.p99_s > 0.2


@pytest.mark.slow
def test_clients_feel_a_reset_connection_but_wait_for_no_timeout():
    assert 0.02 < measure("refused to one router", load=ONSET).puts.p99_s < 0.2
