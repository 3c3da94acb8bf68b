"""A global index ends as what its table says, whatever happens to leaders and messages on the way."""

from random import Random

import pytest
from hypothesis import Phase, given
from hypothesis import strategies as st

from tests.property.worlds.indexes import STEPS, TOPOLOGY, World, shrink_limits, split_world
from tests.support.simulated.virtual_time import in_virtual_time
from tests.support.tiers import examples, tiered
from trizone.cluster.catalog.topology import Topology


@examples(50, phases=(Phase.explicit, Phase.reuse, Phase.generate))
@given(st.integers(0, 1 << 64))
@in_virtual_time
async def test_an_index_equals_its_table(seed: int) -> None:
    dice = Random(seed)
    with pytest.MonkeyPatch.context() as patch:
        shrink_limits(patch, dice)
        world = World(dice, indexed=dice.random() < 0.5)
        for _ in range(STEPS):
            world.step()
        world.settle()
        assert world.shown() == world.wanted()
        assert world.is_right()


@pytest.mark.parametrize("seeds", tiered([range(10)], slow=[range(10, 40)], soak=[range(40, 1_000)]))
def test_an_index_equals_its_table_while_both_split(seeds: range, monkeypatch: pytest.MonkeyPatch) -> None:
    splits = 0
    for seed in seeds:
        world = split_world(seed, monkeypatch)
        assert world.is_right(), f"seed {seed}"
        splits += sum(bool(partition.children) for partition in world.topology.partitions.values())
    assert splits >= 3 * len(seeds)


@in_virtual_time
async def test_change_rows_go_when_the_index_has_them() -> None:
    world = World(Random(1), indexed=True)
    for _ in range(50):
        world.write()
    world.settle()
    assert world.change_rows() > 40
    for node in world.nodes:
        node.loop.tick(node.leader.hosted)
    world.settle()
    assert world.change_rows() == 0
    for node in world.nodes:
        position = node.leader.last_position
        node.loop.tick(node.leader.hosted)
        assert node.leader.last_position == position, "an idle partition writes nothing"


@in_virtual_time
async def test_a_new_leader_resumes_once_it_learns_where_the_index_is() -> None:
    world = World(Random(1), indexed=True)
    world.write()
    node = world.nodes[0]
    node.topology = Topology()
    node.advance()
    assert not list(node.loop._woken)
    node.topology = TOPOLOGY
    node.loop.wake_led([node.leader.hosted])
    assert list(node.loop._woken) == [node.leader.hosted]
