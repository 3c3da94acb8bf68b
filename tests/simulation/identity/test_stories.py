"""Runs each story of identity, and seeds of the storm."""

import inspect

import pytest

from tests.simulation.harness.seeds import fresh_seeds
from tests.simulation.identity import addresses, catalogs, copies, nodes
from tests.simulation.identity.scenario import run_identity
from tests.simulation.identity.world import run_story

QUICK = (copies.a_clone_starts_beside_its_original, copies.a_fork_runs_beside_the_original)
STORIES = [
    pytest.param(story, id=name, marks=() if story in QUICK else pytest.mark.extended)
    for module in (addresses, catalogs, copies, nodes)
    for name, story in inspect.getmembers(module, inspect.iscoroutinefunction)
    if story.__module__ == module.__name__ and not name.startswith("_")
]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("story", STORIES)
def test_story(story):
    run_story(1, story)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", [1, 2, *fresh_seeds(1)])
def test_shuffled_addresses_clones_and_kills_leave_the_cluster_linearizable_and_live(seed):
    outcome = run_identity(seed)
    assert not outcome.violations, outcome.report()
