"""An election that ends while the old leader's lease still runs. Storms hardly ever bring one about."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.replicas import leader, replica
from tests.simulation.harness.snapshot_cluster import run
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.replication import partners
from trizone.replication.effects import EffectsBuilder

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


def story():
    # A restarted voter would not elect a candidate that has been silent for long enough to be recorded as out.
    with patch.object(partners, "SILENCE_SECONDS", 10 * LEASE_S):
        run(1, a_restarted_voter_elects_a_second_leader, consistent_reads="lease", **SETTINGS)


@pytest.mark.extended
def test_a_new_leader_waits_for_the_old_lease():
    story()


@pytest.mark.parametrize(("consistent_reads", "waits"), [("auto", False), ("lease", True)])
def test_a_failover_waits_only_if_the_voters_have_promised_a_lease(consistent_reads, waits):
    async def campaign_at_once(made):
        await made.start()
        await asyncio.sleep(2 * LEASE_S)
        first = leader(made)
        candidate = next(member for member in made.cluster.nodes if member.name != first)
        new, effects = replica(made, candidate.name), EffectsBuilder()
        for member in made.cluster.nodes:
            made.cluster.network.cut(first, member.name)

        async def campaign():
            new.replica.elections.campaign(candidate.clock.boottime(), effects, ordered=False)
            new.raft.perform(effects.build())

        candidate.process.start(campaign())
        assert await until(lambda: new.replica.role == "leader", 1, step=0.001)
        assert new.replica.leading.old_leases_expired != waits

    run(1, campaign_at_once, consistent_reads=consistent_reads, **SETTINGS)


MUTANTS = Mutants()
MUTANTS.add(
    "skip the lease wait",
    story,
    "reads while the new one writes",
    replaced("trizone.replication.elections", "serve_from", lambda _timing, _left, now: now),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
