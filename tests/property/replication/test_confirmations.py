"""Without leases, a confirmed ticket proves that no later leader had been elected when it was taken."""

import pytest

from tests.property.worlds import membership
from tests.property.worlds.replication import FAULTS, World, storm
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.replication.heartbeats import ConfirmReply, FollowerBeats
from trizone.replication.leadership import Leadership


def without_leases(world: World) -> None:
    world.confirm_reads()
    world.faults = (*FAULTS, "rumour", "rumour")


@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("seed", tiered([0], slow=range(1, 6)))
def test_confirmed_reads_are_never_stale(seed: int, size: int) -> None:
    world = storm(seed, size, without_leases)
    assert world.confirmed > 20
    assert not world.reads, "a leader has used a lease"


@pytest.mark.extended
@pytest.mark.parametrize("seed", tiered([0], slow=range(1, 6)))
def test_confirmed_reads_are_never_stale_while_members_change(seed: int) -> None:
    assert membership.storm(seed, 3, World.confirm_reads).confirmed > 20


MUTANTS = Mutants(lambda seed, prepare: storm(seed, 3, prepare), seeds=range(40))
MUTANTS.add(
    "takes any contact for a confirmation",
    without_leases,
    "confirms a read",
    replaced(Leadership, "is_confirmed", lambda _self, _ticket: True),
)
MUTANTS.add(
    "confirms a leader that it has left",
    without_leases,
    "confirms a read",
    replaced(FollowerBeats, "confirm", lambda _self, request, _follows: ConfirmReply(*request, b"")),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
