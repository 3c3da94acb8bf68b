"""Followers join lazy partitions while clients work, and each broken rule of laziness is found."""

import pytest

from tests.simulation.harness.followers import BEFORE_FAULT, BY_GROWTH, DELETED, FOR_SPLIT, ON_DEMAND
from tests.simulation.harness.seeds import LAZY_FAILED, fresh_seeds
from tests.simulation.harness.shape import Shape
from tests.simulation.mutants.lazy import MUTANTS, PLAN
from tests.simulation.scenarios.lazy import LazyPlan, run_lazy
from tests.simulation.scenarios.storm import Features
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered


def test_lazy_tables_get_followers_and_survive_a_killed_node():
    features = Features(indexed=True, streamed=True)
    plan = LazyPlan(seconds=0.3, calm_seconds=0.5, clients=3, features=features, grows=True, weights={"kill node": 1})
    outcome = run_lazy(1, plan)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events.keys() >= {BY_GROWTH, BEFORE_FAULT, DELETED, "membership changes", "stream records"}


@pytest.mark.parametrize("seed", tiered(slow=[*LAZY_FAILED, *fresh_seeds(2), *range(1, 5)], soak=range(5, 51)))
def test_no_guarantee_is_broken(seed):
    outcome = run_lazy(seed)
    assert not outcome.violations, outcome.report()


@pytest.mark.slow
@pytest.mark.parametrize("transactions", [False, True], ids=["items", "transactions"])
def test_followers_join_for_splits_and_operators_and_a_seed_can_be_replayed(transactions):
    plan = LazyPlan(shape=Shape(split_pause=(0.1, 0.5)), calm_seconds=3.0, demands=1, transactions=transactions)
    outcome = run_lazy(1, plan)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events.keys() >= {FOR_SPLIT, ON_DEMAND, "splits"}
    assert outcome.trace.text() == run_lazy(1, plan).trace.text()


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
def test_without_a_mutant_the_plan_finds_nothing():
    outcome = run_lazy(1, PLAN)
    assert not outcome.violations, outcome.report()
