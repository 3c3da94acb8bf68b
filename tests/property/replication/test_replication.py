"""Tests that replication with fixed members stays safe under random faults, and makes progress once they end.

`storm` simulates one partition under load and faults. After every event it checks that no acknowledged write is lost
and that no stale read is possible.
"""

from collections.abc import Callable

import pytest

from tests.property.worlds.replication import FAULTS, World, storm
from tests.support.tiers import tiered

LEASE_FAULTS = ("rumour", "hand over", "freeze")


@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("seed", tiered(range(2), slow=range(5)))
def test_replication_is_safe_under_faults_and_writes_resume(seed: int, size: int) -> None:
    check_storm_then_calm(seed, size, FAULTS)


@pytest.mark.parametrize("seed", tiered([100, 101], slow=range(102, 105)))
def test_reads_are_never_stale_when_a_leader_is_replaced_during_its_lease(seed: int) -> None:
    """With these faults, only the new leader's wait for the old lease prevents stale reads."""
    check_storm_then_calm(seed, 3, LEASE_FAULTS)


def trims(world: World) -> None:
    """Make the replicas trim their logs constantly, so that one that falls behind needs a snapshot."""
    world.trims = True


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("seed", tiered([200, 201], slow=[202, 203]))
def test_snapshots_restore_replicas_that_fell_behind_or_lost_their_state(seed: int, size: int) -> None:
    world = check_storm_then_calm(seed, size, (*FAULTS, "machine", "isolate"), trims)
    assert world.installs, "nobody needed a snapshot"


@pytest.mark.soak
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("seed", range(2000, 2100))
def test_snapshots_restore_replicas_for_many_seeds(seed: int, size: int) -> None:
    check_storm_then_calm(seed, size, (*FAULTS, "machine", "isolate"), trims)


@pytest.mark.soak
@pytest.mark.parametrize("faults", [FAULTS, LEASE_FAULTS], ids=["all", "leases"])
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.parametrize("seed", range(1000, 1060))
def test_replication_is_safe_for_many_seeds(seed: int, size: int, faults: tuple[str, ...]) -> None:
    check_storm_then_calm(seed, size, faults)


def check_storm_then_calm(
    seed: int, size: int, faults: tuple[str, ...], prepare_more: Callable[[World], None] = lambda _: None
) -> World:
    """Run a storm, allow four seconds to recover, and require six more with progress and without an election."""

    def prepare(world: World) -> None:
        world.faults = faults
        prepare_more(world)

    world = storm(seed, size, prepare)
    assert world.acknowledged > 20, "too little happened for the checks to mean anything"
    # With trimming, replicas can lose their state and then cannot campaign, so there is a leader less often.
    assert world.reads > (200 if world.trims else 500), "too few moments at which anybody could read"
    assert world.trims or not world.installs, "a snapshot where every log is whole"
    world.heal()
    world.run(4.0)
    before = world.acknowledged
    epochs = world.epochs()
    world.run(6.0)
    assert world.acknowledged > before + 50
    assert len(epochs) == 1
    assert world.epochs() == epochs, "an election without a fault"
    assert min(node.disk.applied for node in world.members() if not node.log_only) > before
    return world


def test_the_same_seed_gives_the_same_history() -> None:
    """A failure can be repeated from its seed."""
    first, second = storm(99, 3), storm(99, 3)
    assert first.committed == second.committed
    assert (first.time, first.reads, next(first.ties)) == (second.time, second.reads, next(second.ties))
