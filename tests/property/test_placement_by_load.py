"""Replicas and leaders leave nodes that requests keep short of CPU, only when that helps, and then stay."""

from dataclasses import replace
from random import Random

import pytest

from tests.property.worlds.balancing import GB, Volume
from tests.property.worlds.busy_nodes import BusyWorld
from tests.support.tiers import tiered
from trizone.autoadmin.admission import recorder
from trizone.autoadmin.admission.loads import Loads
from trizone.autoadmin.catalog.recorded_load import recorded_load
from trizone.autoadmin.plans import traffic
from trizone.cluster.catalog.topology import NodePlace
from trizone.cluster.wire import admission_pb2

BUSY, IDLE = (1, 3, 5), (2, 4, 6)
WRITES, READS = (0, 660), (5_000, 0)
SATURATED = {"cpu_busy": 1.0, "cpu_spare": 0.01}


def lopsided(rate=WRITES, leaders="spread"):
    """Each zone's first node has all six partitions with requests, and its second node six others."""
    world = BusyWorld(Random(1), 12, leaders=leaders)
    world.rates = dict.fromkeys(world.on(1), rate)
    assert sorted(world.demand()) == list(BUSY)
    return world


def for_load(steps):
    return [step for step in steps if step.reason == "load"]


def peak(world):
    return max(world.demand().values())


@pytest.mark.parametrize("rate", [WRITES, READS])
def test_idle_nodes_take_load_until_none_is_short_of_cpu(rate):
    world = lopsided(rate)
    assert peak(world) >= 1
    assert world.run(28) == [], "a short burst moves nothing"
    world.run(70)
    assert peak(world) < world.rules.split_cpu_busy


def test_leaders_move_without_a_copy_if_followers_have_cpu():
    world = BusyWorld(Random(1), 9, per_zone=1)
    world.rates = dict.fromkeys(world.led_by(1), READS)
    assert len(for_load(world.run(80))) == 2
    assert list(world.demand().values()) == [0.5] * 3
    assert [len(world.led_by(node)) for node in (1, 2, 3)] == [3] * 3, "idle leaders even out the counts"


def test_gathered_leaders_stay_while_their_followers_move():
    world = lopsided(leaders="gathered")
    world.run(80)
    assert world.rates.keys() <= set(world.led_by(1))
    assert {step.node for step in for_load(world.moves)} == {4, 6}


def test_followers_that_serve_their_zone_s_reads_are_relieved():
    world = lopsided(READS, leaders="gathered")
    world.has_zones = True
    world.run(100)
    assert max(world.demand()[node] for node in (3, 4, 5, 6)) < world.rules.split_cpu_busy


def test_throttled_writes_weigh_only_on_the_leader():
    loads = Loads()
    for now in range(100):
        loads.add(admission_pb2.PartitionUsage(partition=1, write={"consumed": 100, "refused": 4_900}), now)
    assert loads.lasting(99)[1].write == pytest.approx(100, rel=0.05)


@pytest.mark.extended
def test_more_busy_partitions_than_the_record_holds_come_to_rest(monkeypatch):
    for module in (recorder, traffic):
        monkeypatch.setattr(module, "RATES_MAX", 3)
    world = lopsided()
    world.noise, before = 0.1, peak(world)
    assert for_load(world.run(300))
    version = world.catalog.topology.version
    assert world.run(120) == []
    assert world.catalog.topology.version == version
    assert peak(world) < before, "only the recorded half of the load is evened out"


def rare_spikes(world):
    world.rates = dict.fromkeys(world.rates, (0, 350))
    for _ in range(8):
        world.reported = dict.fromkeys(BUSY, SATURATED)
        moves = world.run(6)
        world.reported = {}
        assert for_load(moves + world.run(12)) == []


def lukewarm_beside_one_hot_partition(world):
    world.rates = dict.fromkeys(world.rates, (0, 120)) | {world.on(1)[0]: (0, 8_000)}


def finished_bulk_load(world):
    world.reported = dict.fromkeys(BUSY, SATURATED)  # they go on to write snapshots
    world.run(26)
    world.rates = dict.fromkeys(world.rates, (0, 5))


def busy_without_requests(world):
    world.reported, world.rates = dict.fromkeys(BUSY, SATURATED), dict.fromkeys(world.rates, (1, 0))


def one_hot_partition(world):
    world.rates = {world.on(1)[0]: (0, 4_000)}


def idle_nodes_report(**fields):
    return lambda world: world.reported.update(dict.fromkeys(IDLE, fields))


OBSTACLES = {
    "a finished bulk load": finished_bulk_load,
    "busy without requests": busy_without_requests,
    "one hot partition": one_hot_partition,
    "lukewarm partitions beside it": lukewarm_beside_one_hot_partition,
    "rare spikes": rare_spikes,
    "enough CPU": lambda world: world.rates.update(dict.fromkeys(world.rates, (0, 380))),
    "shared cores": idle_nodes_report(cpu_spare=0.1),
    "impaired targets": idle_nodes_report(impairment={"reason": "slow-disk"}),
    "full disks": lambda world: world.volumes.update({node: Volume(20 * GB) for node in IDLE}),
    "draining targets": lambda world: [world.drain(node) for node in IDLE],
    "a zone is down": lambda world: world.silent.update((5, 6)),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_nothing_moves_for_load(obstacle):
    world = lopsided()
    OBSTACLES[obstacle](world)
    assert for_load(world.run(60)) == []


def test_a_repair_comes_first():
    world = lopsided()
    world.run(30)
    world.progress = 0
    world.rules = replace(world.rules, rebuilds_at_once=20)
    world.drain(6)
    assert for_load(world.run(100)) == []
    world.progress = 1
    assert for_load(world.run(30))


def test_nodes_that_copy_replicas_are_not_busy_so_soon():
    world = lopsided()
    world.progress = 0
    world.add(NodePlace(7, "a3", "us-east-1", "a", "127.0.0.1:7"))
    senders = {
        node
        for step in world.run(60)
        for node in BUSY
        if step.partition in world.led_by(node) and step.reason == "bytes"
    }
    assert senders
    assert set(recorded_load(world.catalog.topology).busy_nodes) == set(BUSY) - senders


def test_bytes_undo_no_move_until_the_load_has_long_been_gone(monkeypatch):
    """Each zone's second node has one large partition, so only moving the busy ones back would level the bytes."""
    monkeypatch.setattr(recorder, "QUIET_S", 60)
    world = lopsided()
    world.sizes |= dict.fromkeys(world.on(2), 0) | {world.on(2)[0]: 6 * GB}
    assert for_load(world.run(100))
    world.rates = {}
    world.fail_over()
    assert world.run(50) == []
    assert "bytes" in {step.reason for step in world.run(30)}
    assert "load" not in world.catalog.topology.records


def test_a_new_node_still_gets_its_share_of_partitions_with_recorded_load():
    world = lopsided()
    world.sizes |= dict.fromkeys(world.on(2), 0) | {world.on(2)[0]: 6 * GB}
    world.run(100)
    world.rates = {}
    world.add(NodePlace(7, "a3", "us-east-1", "a", "127.0.0.1:7"))
    world.run(30)
    assert sum(world.held(7)) >= 2 * GB


@pytest.mark.parametrize("seed", tiered(extended=range(1), slow=range(30)))
def test_moves_come_to_rest_under_any_steady_load(seed):
    random = Random(seed)
    leaders = random.choice(["spread", "spread", "gathered"])
    world = BusyWorld(random, random.randint(4, 24), random.randint(1, 3), leaders)
    world.sizes = {id_: int(random.lognormvariate(0, 1) * GB) for id_ in world.sizes}
    world.run(80)
    hot = random.sample(list(world.sizes), random.randint(2, len(world.sizes)))
    world.rates = {id_: (random.choice([0, 1, 9]) * random.random(), random.expovariate(1)) for id_ in hot}
    before = random.uniform(0.9, 1.6)
    scale = before / peak(world)
    world.rates = {id_: (scale * reads, scale * writes) for id_, (reads, writes) in world.rates.items()}
    world.noise = 0.3
    assert len(for_load(world.run(200))) <= 3 * len(hot)
    assert peak(world) <= before * 1.001
    world.fail_over()
    assert world.run(120) == []
