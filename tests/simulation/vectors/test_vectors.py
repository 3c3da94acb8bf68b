"""Searches stay exact through storms and splits, and each broken rule of the cache is found."""

import pytest

from tests.simulation.harness.seeds import VECTORS_FAILED, for_seed, fresh_seeds
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.vectors import VectorsPlan, draw_vectors, run_vectors
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.storagenode.vectors.blocks import VectorBlock
from trizone.storagenode.vectors.cache import ReplicaBlocks
from trizone.storagenode.vectors.results import Ranking
from trizone.storagenode.vectors.search import VectorSearch

pytestmark = pytest.mark.extended

CALM = VectorsPlan(
    seconds=4.0, think=(0.0, 0.01), weights={"hand over": 1.0}, small_stores=True, shape=Shape(split_pause=(0.5, 2.0))
)


def forgetting_rows_before(take):
    return lambda self, round_, ranks: round_.before.rows.clear() or take(self, round_, ranks)


def hiding_the_cut(reply):
    return lambda self: (answer := reply(self)).ClearField("last_key") or answer


MUTANTS = Mutants(run_vectors, seeds=range(1, 31))
MUTANTS.add(
    "writes do not reach the cache",
    CALM,
    "has a wrong result|misses",
    replaced(ReplicaBlocks, "before_write", lambda *_: None),
)
MUTANTS.add("replaced rows stay", CALM, "has a wrong result|misses", replaced(VectorBlock, "discard", lambda *_: None))
MUTANTS.add(
    "winners are read as they are later",
    CALM,
    "has a wrong result",
    wrapped(VectorSearch, "take", forgetting_rows_before),
)
MUTANTS.add("a reply hides that it is cut short", CALM, "misses", wrapped(Ranking, "reply", hiding_the_cut))


@pytest.mark.parametrize("seed", tiered(fresh_seeds(1), slow=VECTORS_FAILED, soak=range(1, 13)))
def test_searches_equal_a_brute_force_search(seed):
    outcome = run_vectors(seed, for_seed(draw_vectors(seed), seed))
    assert not outcome.violations, outcome.report()


@pytest.mark.slow
def test_without_a_mutant_the_calm_plan_finds_nothing_and_can_be_replayed():
    first, second = run_vectors(1, CALM), run_vectors(1, CALM)
    assert not first.violations, first.report()
    assert first.tally.events["splits of an index"] >= 1
    assert first.tally.events["searches checked"] >= 100
    assert first.trace.text() == second.trace.text()


class TestMutants(MutantTests):
    mutants = MUTANTS
