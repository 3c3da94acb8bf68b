"""Tests that replication stays safe, and recovers, when members change during random faults.

`storm` simulates one partition under load, faults and membership changes. After every event it checks that no
acknowledged write is lost and that no stale read is possible.
"""

import pytest

from tests.property.worlds.membership import MembershipWorld, storm
from tests.support.tiers import tiered
from trizone.replication.membership import Membership


def check(seed: int, size: int, *, trims: bool) -> Membership:
    """Run a storm, allow five seconds to recover, and require five more with progress and without an election.

    Removed replicas that still run must not disturb the others. Return the final membership.
    """

    def prepare(world: MembershipWorld) -> None:
        world.trims = trims

    world = storm(seed, size, prepare)
    assert world.acknowledged > 20, "too little happened for the checks to mean anything"
    world.heal()
    world.run(5.0)
    before = world.acknowledged
    epochs = world.epochs()
    world.run(5.0)
    assert world.acknowledged > before + 50
    assert len(epochs) == 1
    assert world.epochs() == epochs, "an election without a fault"
    members = world.members()
    assert all(node.member is not None and not node.member.replica.membership.joint for node in members)
    assert min(node.disk.applied for node in members if not node.log_only) > before
    assert members[0].member is not None
    return members[0].member.replica.membership


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("trims", [False, True])
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("seed", tiered([0], slow=[1]))
def test_membership_changes_are_safe_under_faults_and_writes_resume(seed: int, size: int, trims: bool) -> None:
    assert check(seed, size, trims=trims).version > 3, "too few changes for the checks to mean anything"


@pytest.mark.soak
@pytest.mark.parametrize("trims", [False, True])
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("seed", range(3000, 3080))
def test_membership_changes_are_safe_for_many_seeds(seed: int, size: int, trims: bool) -> None:
    check(seed, size, trims=trims)


@pytest.mark.rotating
def test_the_same_seed_gives_the_same_history() -> None:
    """A failure can be repeated from its seed."""
    first, second = storm(98, 3), storm(98, 3)
    assert first.committed == second.committed
    assert (first.time, first.reads, first.joined, first.lost) == (
        second.time,
        second.reads,
        second.joined,
        second.lost,
    )
