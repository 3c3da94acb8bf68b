"""Short seeds are clean and repeat, their faults and thresholds take effect, and they notice a stall."""

from contextlib import asynccontextmanager
from dataclasses import replace
from unittest.mock import patch

import pytest

from tests.simulation.faults.lasting import LASTING, dead_nodes
from tests.simulation.faults.members import flipped_bit_in_the_log
from tests.simulation.harness.seeds import SWARM_FAILED, fresh_seeds
from tests.simulation.harness.shape import TRIMMING, Shape
from tests.simulation.scenarios.storm import Features
from tests.simulation.swarm.plans import SwarmPlan
from tests.simulation.swarm.scenario import run_swarm
from tests.simulation.swarm.thresholds import LOWERED, lowered
from tests.support.tiers import tiered
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration

SHAPE = Shape(partitions=1, settings={**TRIMMING, "scrub_interval": 2.0})
CALM = SwarmPlan(shape=SHAPE, features=Features(), weights={"hand over": 1}, thresholds=tuple(LOWERED))


def clean_run(seed, plan=None):
    outcome = run_swarm(seed, plan)
    assert not outcome.violations, outcome.report()
    return outcome


@pytest.mark.rotating
@pytest.mark.parametrize("seed", tiered(extended=fresh_seeds(2), slow=[*SWARM_FAILED, *range(1, 21)]))
def test_every_recovery_finishes(seed):
    clean_run(seed)


@pytest.mark.rotating
def test_disk_faults_take_effect_and_depend_only_on_the_seed():
    kinds = ("damaged page", "aimed EIO", "full stores", "restored disk")
    plan = replace(CALM, weights=dict.fromkeys(kinds, 1), pause=(0.05, 0.3), encrypted=True)
    first, second = clean_run(1, plan), clean_run(1, plan)
    assert {"damaged pages", "failed calls to stores", "restored disks"} <= first.tally.events.keys()
    assert first.trace.text() == second.trace.text()


@pytest.mark.rotating
def test_small_stores_grow_their_maps_and_are_compacted():
    with (
        patch.object(Environment, "_resize", autospec=True, side_effect=Environment._resize) as resize,
        patch.object(LmdbGeneration, "swap", autospec=True, side_effect=LmdbGeneration.swap) as swap,
    ):
        clean_run(1, replace(CALM, lasting="wrong clocks"))
    assert (resize.called, swap.called) == (True, True)


@pytest.mark.extended
def test_an_empty_segment_has_no_bit_to_flip(monkeypatch):
    @asynccontextmanager
    async def flip_in_empty_segment(storm, _):
        node = storm.cluster.nodes[0]
        await node.crash()
        with (
            patch("tests.simulation.faults.members.unlucky_node", return_value=node),
            patch.object(node.disk, "size_of", return_value=0) as size_of,
        ):
            await flipped_bit_in_the_log(storm)
        assert (size_of.called, node.log_is_damaged) == (True, False)
        yield

    monkeypatch.setitem(LASTING, "empty segment", flip_in_empty_segment)
    clean_run(1, replace(CALM, seconds=0.5, lasting="empty segment"))


def test_a_threshold_that_the_node_no_longer_has_is_an_error():
    with pytest.raises(LookupError, match="GONE_BYTES"), lowered({"GONE_BYTES": 1}):
        pass


@pytest.mark.rotating
def test_a_stall_that_healing_ends_is_a_violation(monkeypatch):
    monkeypatch.setitem(LASTING, "two dead zones", lambda storm, _: dead_nodes(storm, storm.cluster.nodes[:2]))
    outcome = run_swarm(1, replace(CALM, seconds=0.5, lasting="two dead zones"))
    assert outcome.violations[1].startswith("recovery:")
