"""Two survivors serve every acknowledged write if their disks hold it, and otherwise say why they cannot."""

from contextlib import nullcontext
from itertools import product, starmap

import pytest

from tests.simulation.checkers.liveness import liveness_violations
from tests.simulation.harness.replicas import flip_entry
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.recovery.survivors import SETTINGS, Scene, Survivors, judge
from tests.support.mutants.patches import edited, replaced, wrapped
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.replication.effects import NOTHING
from trizone.replication.snapshots import SnapshotRules
from trizone.storagenode.upkeep.repair import Repairs

STORES = ("intact", "lost", "flipped", "flipped, known", "known, lost")
LOGS = ("equal", "X longer", "Y longer", "Y far behind", "Y diverged", "Y diverged early")
BAD_STORES = ("lost", "flipped", "known, lost")
FAMILIES = [
    product(["plain"], STORES, ["flipped"], LOGS, ["lost"]),
    product(["plain"], BAD_STORES[::2], ["flipped"], LOGS[1:], ["intact", "running"]),
    product(["plain"], BAD_STORES[:2], ["intact"], LOGS, ["lost"]),
    product(["child", "X locked", "Y locked"], BAD_STORES, ["flipped"], LOGS[1:4], ["lost"]),
    product(["child", "X locked", "Y locked"], ["lost"], ["intact"], LOGS[1:4], ["intact"]),
    product(["log replica"], STORES[:3], ["intact", "flipped"], LOGS[1:4], ["lost"]),
    product(["plain"], STORES[:3], ["intact", "flipped"], LOGS[1:4], ["lost"], ["X"]),
    product(["plain"], STORES[:3], ["intact", "flipped"], LOGS[1:3], ["lost"], ["Y"]),
    product(["plain"], STORES[:3], ["intact"], ["Y ends near damage"], ["lost", "intact"], ["X"]),
]
SMALL = [state for family in FAMILIES for state in starmap(Survivors, family)]
STATES = [*SMALL, *(state._replace(size="large") for state in SMALL)]
NEAR_DAMAGE = Survivors(store="intact", checkpoint="intact", logs="Y ends near damage", damaged_log="X")
SAMPLE = [
    Survivors(),
    Survivors(store="known, lost"),
    Survivors(logs="Y diverged"),
    Survivors(logs="Y diverged early"),
    Survivors(kind="child"),
    Survivors(kind="Y locked"),
    Survivors(kind="log replica", checkpoint="intact", logs="Y longer"),
    Survivors(damaged_log="Y"),
    NEAR_DAMAGE,
    Survivors(store="flipped, known", size="large"),
    Survivors(store="flipped", checkpoint="intact", logs="Y far behind"),
]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("state", tiered(extended=SAMPLE, slow=STATES), ids=str)
def test_they_serve_or_say_why_they_cannot(state):
    judge(state)


MUTANTS = Mutants(lambda _, state: judge(state))
_IGNORED_COMMIT = replaced(SnapshotRules, "peer_committed", lambda *_: NOTHING)
"""A replica that has the entries for a peer's snapshot never learns that they are committed."""
MUTANTS.add("source ignores the asker's commit", Survivors(), "it stalls", _IGNORED_COMMIT)
MUTANTS.add(
    "source with a lost store ignores the asker's commit", Survivors(store="known, lost"), "it stalls", _IGNORED_COMMIT
)
MUTANTS.add(
    "asker needs all of a damaged segment",
    NEAR_DAMAGE,
    "it stalls",
    edited(Repairs, "_locate_damage", "covers=high", "covers=covers"),
)


@MUTANTS.register(Survivors(logs="Y diverged early"), "diverged entry|acknowledged")
def source_ignores_the_commits_epoch():
    """A replica commits whichever entry it has at the position that a peer names."""

    def make(committed):
        return lambda rules, position, _, *rest: committed(rules, position, rules._state.epoch_at(position) or 0, *rest)

    with wrapped(SnapshotRules, "peer_committed", make):
        yield


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("is_broken", [False, True])
def test_the_liveness_checker_finds_the_stall(is_broken):
    async def story(world):
        await Scene(world, Survivors()).prepare()
        world.cluster.auto_admin.start()
        assert bool(await liveness_violations(world.cluster)) == is_broken

    with _IGNORED_COMMIT if is_broken else nullcontext():
        run(5, story, **SETTINGS)


@pytest.mark.extended
def test_a_survivor_that_cannot_trust_the_end_of_its_log_does_not_vote():
    async def story(world):
        scene = Scene(world, Survivors(store="intact", checkpoint="intact", y_store="running"))
        await scene.prepare()
        flip_entry(scene.y, scene.partition, scene.hosted(scene.y).replica.last_position)
        await scene.y.crash()
        scene.y.start()
        assert not await until(lambda: scene.x.leads, 5, 0.1)
        assert "is corrupt" in world.cluster.failures[0]

    run(5, story, **SETTINGS)
