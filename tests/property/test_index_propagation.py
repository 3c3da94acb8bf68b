"""A global index ends as what its table says, whatever happens to leaders and messages on the way."""

from __future__ import annotations

from random import Random
from typing import Any, cast

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.property.index_world import TOPOLOGY, World
from trizone.cluster.catalog.topology import Topology
from trizone.storagenode.feeds import index_feed, propagation
from trizone.storagenode.state.changes import slices as change_slices

STEPS = 150


def shrink_limits(patch: pytest.MonkeyPatch, dice: Random) -> None:
    """Small limits, so that every boundary is met in a short run."""
    request_rows = dice.randint(1, 4)
    patch.setattr(index_feed, "REQUEST_ROWS_MAX", request_rows)
    patch.setattr(index_feed, "WAITING_ROWS_MAX", 3 * request_rows)
    patch.setattr(change_slices, "SLICE_ITEMS", dice.randint(1, 6))
    patch.setattr(propagation, "TOUCHED_ROWS", 2)
    patch.setattr(propagation, "CHECKPOINT_ITEMS", 4)


@settings(deadline=None, max_examples=50, phases=(Phase.explicit, Phase.reuse, Phase.generate))
@given(st.integers(0, 1 << 64))
def test_an_index_equals_its_table(seed: int) -> None:
    dice = Random(seed)
    with pytest.MonkeyPatch.context() as patch:
        shrink_limits(patch, dice)
        world = World(dice, indexed=dice.random() < 0.5)
        for _ in range(STEPS):
            world.step()
        world.settle()
        assert world.shown() == world.wanted()
        assert world.is_right()


def split_world(seed: int, patch: pytest.MonkeyPatch) -> World:
    dice = Random(seed)
    shrink_limits(patch, dice)
    world = World(dice, indexed=dice.random() < 0.4, splits=6)
    for _ in range(12):
        world.write(keys=100)  # most are never written again, so only a backfill brings them
    for _ in range(2 * STEPS):
        world.step()
    world.settle()
    return world


@pytest.mark.parametrize("seeds", [range(40), pytest.param(range(40, 1_000), marks=pytest.mark.slow)])
def test_an_index_equals_its_table_while_both_split(seeds: range, monkeypatch: pytest.MonkeyPatch) -> None:
    splits = 0
    for seed in seeds:
        world = split_world(seed, monkeypatch)
        assert world.is_right(), f"seed {seed}"
        splits += sum(bool(partition.children) for partition in world.topology.partitions.values())
    assert splits >= 3 * len(seeds)


def test_change_rows_go_when_the_index_has_them() -> None:
    world = World(Random(1), indexed=True)
    for _ in range(50):
        world.write()
    world.settle()
    assert world.change_rows() > 40
    for node in world.nodes:
        node.loop.tick(node.leader)  # type: ignore[arg-type]
    world.settle()
    assert world.change_rows() == 0
    for node in world.nodes:
        position = len(node.leader.log.entries)
        node.loop.tick(node.leader)  # type: ignore[arg-type]
        assert len(node.leader.log.entries) == position, "an idle partition writes nothing"


def test_who_leads_before_it_knows_where_the_index_is_looks_again_once_it_does() -> None:
    world = World(Random(1), indexed=True)
    world.write()
    node = world.nodes[0]
    node.topology = Topology()
    node.advance()
    assert not list(node.loop._woken)
    node.topology = TOPOLOGY
    node.loop.wake_all()
    assert list(node.loop._woken) == [cast(Any, node.leader)]
