"""Whatever the sizes and disks, balancing levels bytes and counts, relieves filling disks, and comes to rest."""

from itertools import product
from random import Random

import pytest

from tests.property.worlds.balancing import GB, ON_DISK, Volume, World
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.autoadmin.plans import balance, disks, view
from trizone.autoadmin.plans.room import sparing

SEEDS = 40


def skewed(random, count):
    draw = random.choice(
        [
            lambda: random.lognormvariate(0, 1.5),
            lambda: random.paretovariate(1.2),
            lambda: random.choice([0, 0, 0.001, 1, 5]),
            lambda: random.uniform(0.9, 1.1),
        ]
    )
    return [int(min(draw(), 10) * GB) for _ in range(count)]


def random_world(seed, **options):
    random = Random(seed)
    count = random.randint(2, 5)
    return World(random, skewed(random, random.randint(3, 40)), count, random.randrange(count), **options)


def loads(world):
    return sorted(sum(world.held(node)) for node in world.zone)


def is_level(values):
    return min(values) >= 0.8 * max(values)


def bytes_level_out(seed):
    """If the zone stays uneven, no move or exchange between its extremes would gain more than 3 %."""
    world = random_world(seed)
    world.rest()
    if not is_level(loads(world)):
        light, *_, heavy = sorted((world.held(node) for node in world.zone), key=sum)
        gap, gain = sum(heavy) - sum(light), 0.03 * sum(heavy)
        assert not [pair for pair in product(heavy, [0, *light]) if gain < pair[0] - pair[1] < gap - gain]
    assert len(world.moves) <= 2 * len(world.sizes)


def jitter_moves_nothing(seed):
    world = random_world(seed)
    world.jitter = 0.1
    world.rest(quiet=60)
    moves = len(world.moves)
    for _ in range(60):
        world.tick()
    assert len(world.moves) - moves <= 2, "a last rise of a peak may still tip the balance"


def disks_come_to_rest(seed):
    """Disks of all sizes, shared and not, some of older nodes. One that had room never ends up full."""
    world = random_world(seed, rebuilds_at_once=1 + seed % 4)
    random, share = world.random, ON_DISK * sum(world.sizes.values()) / len(world.zone) + GB
    for node in world.zone:
        size = int(share * random.uniform(0.7, 4))
        own = Volume(size, int(size * random.choice([0, 0, 0.5])))
        if volume := random.choice([own, own, own, world.volumes.get(node - 1), None]):
            world.volumes[node] = volume
    had_room = [volume for volume in world.volumes.values() if world.free(volume) > 0]
    world.rest()
    assert all(world.free(volume) > 0 for volume in had_room)
    assert len(world.moves) <= 3 * len(world.sizes)


@pytest.mark.parametrize("seed", tiered(range(3), slow=range(SEEDS)))
@pytest.mark.parametrize("check", [bytes_level_out, disks_come_to_rest])
def test_a_random_zone(check, seed):
    check(seed)


@pytest.mark.parametrize("seed", tiered(range(1), slow=range(SEEDS // 4)))
def test_sizes_that_jitter(seed):
    jitter_moves_nothing(seed)


MUTANTS = Mutants(lambda seed, check: check(seed), seeds=range(SEEDS))
MUTANTS.add(
    "bytes are not levelled", bytes_level_out, "in bytes_level_out", replaced(balance._Zone, "_for_bytes", lambda _: [])
)
MUTANTS.add(
    "replicas never change places",
    lambda _: test_two_replicas_change_places_if_each_is_too_large(),
    "assert loads",
    replaced(balance._Zone, "_exchange", lambda _: []),
)
MUTANTS.add(
    "large differences are neglected", bytes_level_out, "in bytes_level_out", replaced(balance, "NEGLIGIBLE", 50)
)
MUTANTS.add("every change of size counts", jitter_moves_nothing, "in jitter_moves_nothing", replaced(view, "SHRUNK", 1))
MUTANTS.add(
    "a full disk takes replicas",
    disks_come_to_rest,
    "the moves do not stop",
    replaced(disks.Disks, "allows", lambda *_: True),
)


class TestMutants(MutantTests):
    mutants = MUTANTS


def at_rest(sizes, count, joining=0, **volumes):
    world = World(Random(1), [int(size * GB) for size in sizes], count, joining)
    world.volumes = dict(zip(world.zone, volumes.values(), strict=False))
    world.rest()
    return world


def test_two_replicas_change_places_if_each_is_too_large():
    assert loads(at_rest([6, 4, 6, 4], 2)) == [10 * GB, 10 * GB]


def test_a_large_replica_changes_places_with_several_small_ones():
    world = World(Random(1), [GB] * 12, 2)
    heavy = [id_ for id_, partition in world.partitions.items() if partition.replica_on(world.zone[0])]
    world.sizes = {id_: 0 if id_ in heavy else 2 * GB for id_ in world.sizes} | dict.fromkeys(heavy[:2], 10 * GB)
    world.rest()
    assert loads(world) == [16 * GB, 16 * GB]


def test_empty_tables_balance_by_count_beside_a_large_one():
    world = at_rest([10] + [0] * 19, 2, joining=1)
    assert is_level([len(world.held(node)) for node in world.zone])


def test_growing_partitions_stay_level_with_few_moves():
    world = at_rest([0.1] * 12, 3)
    for _ in range(40):
        world.sizes = {id_: int(size * (1.1 if id_ % 3 == 0 else 1.05)) for id_, size in world.sizes.items()}
        world.tick()
    world.rest()
    assert is_level(loads(world))
    assert 0 < len(world.moves) <= 12


def test_a_drained_node_s_bytes_are_shared():
    world = at_rest([8, 1, 1, 4, 1, 1, 2, 1, 1], 3)
    world.drain(world.zone.pop())
    world.rest()
    assert is_level(loads(world))
    assert sum(loads(world)) == 20 * GB


def test_nothing_moves_for_bytes_while_a_node_of_the_zone_is_silent():
    world = World(Random(1), [GB] * 6, 3, joining=2)
    world.silent = {world.zone[0]}
    world.rest()
    assert world.moves == []


def test_a_small_disk_is_relieved_and_gets_nothing_back():
    small = Volume(55 * GB)
    world = at_rest([2] * 20, 2, small=small, large=Volume(500 * GB))
    assert 0.15 * small.size <= world.free(small) <= 0.4 * small.size
    assert {move.node for move in world.moves} == {world.zone[1]}
    situation = balance.Situation.of(world.catalog.topology, world.view, world.now, world.rules)
    assert situation.filling == frozenset()


@pytest.mark.parametrize("case", ["shared", "equally full", "older node"])
def test_no_replica_leaves_a_filling_disk_in_vain(case):
    first = Volume((110 if case == "shared" else 55) * GB)
    second = {"shared": {"second": first}, "equally full": {"second": Volume(56 * GB)}, "older node": {}}[case]
    assert at_rest([1] * 40, 2, first=first, **second).moves == []


def test_nodes_on_one_nearly_full_disk_still_share_the_replicas():
    volume = Volume(100 * GB, foreign=70 * GB)
    assert loads(at_rest([1] * 10, 2, joining=1, first=volume, second=volume)) == [5 * GB, 5 * GB]


def test_moves_within_one_disk_never_fill_it_together():
    world = World(Random(1), [GB] * 10, 2, joining=1)
    volume = Volume(100 * GB, foreign=71 * GB)
    world.volumes = dict.fromkeys(world.zone, volume)
    for _ in range(60):
        world.tick()
        assert world.free(volume) > 0
    assert loads(world) == [5 * GB, 5 * GB]


def test_a_disk_that_other_programs_have_mostly_filled_takes_small_tables():
    world = at_rest([0.1] * 10, 2, joining=1, first=Volume(1000 * GB, 950 * GB), second=Volume(1000 * GB))
    assert is_level(loads(world))


def test_new_partitions_avoid_a_filling_disk_if_the_zone_has_another():
    topology = at_rest([0], 2).catalog.topology
    assert sparing(topology, {1, 2, 10, 11}, frozenset({1, 10})) == {1, 2, 11}
