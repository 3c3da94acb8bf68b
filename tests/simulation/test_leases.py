"""An election that ends while the old leader's lease still runs. Storms hardly ever bring one about."""

import asyncio
from functools import partial

import pytest

from tests.simulation.harness.replicas import leader, replica
from tests.simulation.harness.snapshot_cluster import run
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until

LEASE_S = 3.0
SETTINGS = {"lease": LEASE_S, "election_timeout_min": LEASE_S, "election_timeout_max": 3.2, "roll_call_seconds": 0.0}


async def a_restarted_voter_elects_a_second_leader(made):
    await made.start()
    network, first = made.cluster.network, leader(made)
    candidate, voter = (member for member in made.cluster.nodes if member.name != first)
    old, new = replica(made, first), replica(made, candidate.name)
    network.cut(first, candidate.name)
    assert await until(lambda: new.replica.ballot is not None, 3 * LEASE_S), "nobody seeks votes"
    await asyncio.sleep(LEASE_S / 2)  # so that the next attempt comes in the middle of the last lease
    network.cut(first, voter.name)
    await voter.crash()
    voter.start()
    assert await until(lambda: new.replica.role == "leader", LEASE_S), "nobody is elected"
    assert old.may_read(), "the old lease has ended before the election"
    assert await until(new.replica.may_write, 2 * LEASE_S), "the new leader never serves"
    assert not old.may_read(), "the old leader reads while the new one writes"


STORY = partial(run, 1, a_restarted_voter_elects_a_second_leader, **SETTINGS)


@pytest.mark.extended
def test_a_new_leader_waits_for_the_old_lease():
    STORY()


MUTANTS = Mutants()
MUTANTS.add(
    "skip the lease wait",
    STORY,
    "reads while the new one writes",
    replaced("trizone.replication.elections", "serve_from", lambda _timing, _left, now: now),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
