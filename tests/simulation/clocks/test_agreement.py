"""What a region does when clocks cannot be compared yet, cannot agree, or all move together."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, run
from tests.simulation.harness.network import SimulatedTransport
from tests.simulation.scenarios.clocks import DAY_S
from tests.simulation.workloads.ageing import ATTRIBUTE, STREAM, key_of
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.simulated.machine import SimulatedClock, true_time
from tests.support.waiting import until
from trizone.cluster.net.transport import TransportError
from trizone.cluster.runtime.clock import Trust
from trizone.cluster.timekeeping import agreed_clock, agreement
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.cluster.timekeeping.keeper import METHOD
from trizone.dynamo.codec import stamp_milliseconds
from trizone.storagenode.feeds import reader_loop
from trizone.storagenode.upkeep import ttl

RETENTION_S = 3.0


class Region:
    """One region with right clocks, and a table with a stream and a time to live."""

    def __init__(self, regions):
        self.regions = regions
        self.cluster = regions.clusters[EAST]
        self.nodes = self.cluster.nodes

    async def start(self):
        for member in self.cluster.members:
            member.clock = SimulatedClock()
        await self.regions.start()
        await self.regions.create(EAST, **STREAM)
        await self.call("UpdateTimeToLive", TimeToLiveSpecification={"Enabled": True, "AttributeName": ATTRIBUTE})
        await self.put("lasting", 3600)

    async def call(self, operation, **body):
        return await self.regions.call(EAST, operation, **body)

    async def put(self, name, lifetime_s):
        await self.call("PutItem", Item=key_of(name) | {ATTRIBUTE: {"N": str(int(true_time() + lifetime_s))}})

    async def names(self):
        return {item["id"]["S"] for item in (await self.call("Scan", ConsistentRead=True))["Items"]}

    @property
    def leader(self):
        return next(node for node in self.nodes if node.leads)

    @property
    def partition(self):
        (hosted,) = self.leader.hosted_all()
        hosted.applying.flush()
        return hosted.partition

    def trimmed(self):
        return [stream.trimmed for stream in self.partition.readers.streams.values()]

    async def check_next_stamp(self):
        await self.put("next", 3600)
        assert stamp_milliseconds(self.partition.applied.stamp) / 1000 == pytest.approx(true_time(), abs=0.1), "stamp"

    async def let_lead(self, node):
        while not node.leads:
            for other in self.nodes:
                if other is not node:
                    other.hand_over_all()
            await asyncio.sleep(0.5)


def without_comparisons(until):
    """Fail the calls that read calendars while `until()` is false. All other messages pass."""
    call = SimulatedTransport.call

    async def failing(transport, address, method, *more):
        if method == METHOD and not until():
            raise TransportError("lost")
        return await call(transport, address, method, *more)

    return patch.object(SimulatedTransport, "call", failing)


async def a_node_leads_before_its_first_comparison(region):
    node = region.leader
    await node.crash()
    node.clock.skew = DAY_S
    comparable_at = float("inf")
    with without_comparisons(lambda: true_time() > comparable_at):
        node.start()
        await region.let_lead(node)
        await asyncio.sleep(3)
        assert "lasting" in await region.names(), "expired"
        comparable_at = true_time() + 1
        await region.check_next_stamp()


async def writes_go_on_if_clocks_can_never_be_compared(region):
    with without_comparisons(lambda: False):
        for member in region.cluster.members:
            await member.crash()
        await region.regions.start()
        await region.check_next_stamp()
        assert region.leader.agreed_clock.trust() is Trust.UNCHECKED


async def a_leader_wakes_up_with_a_wrong_hardware_clock(region):
    woke_at = true_time()
    with without_comparisons(lambda: true_time() > woke_at + 2):
        region.leader.clock.suspend(DAY_S)
        await region.check_next_stamp()
    assert "lasting" in await region.names(), "expired"


async def deletions_wait_while_two_zones_differ(region):
    await region.nodes[0].crash()
    region.nodes[1].clock.skew = -DAY_S
    assert await until(lambda: all(node.agreed_clock.trust() is Trust.HELD for node in region.nodes[1:]), step=0.05)
    await region.put("brief", 1)
    trimmed = region.trimmed()
    await asyncio.sleep(RETENTION_S + 2)
    assert "brief" in await region.names(), "expired"
    assert region.trimmed() == trimmed, "trimmed"
    await region.check_next_stamp()
    region.nodes[0].start()
    assert await until(lambda: region.trimmed() > trimmed, step=0.05)
    await asyncio.sleep(2)
    assert await region.names() == {"lasting", "next"}


async def two_zones_start_without_any_memory(region):
    for member in region.cluster.members:
        await member.crash()
    region.nodes[1].clock.skew = DAY_S
    for member in region.cluster.members:
        if member is not region.nodes[0]:
            member.start()
    await region.let_lead(region.nodes[1])
    await region.check_next_stamp()
    assert region.leader.agreed_clock.trust() is Trust.GUESSED


async def a_wrong_node_starts_without_auto_admin(region):
    await region.cluster.auto_admin.crash()
    for node in region.nodes:
        await node.crash()
    region.nodes[0].clock.skew = DAY_S
    for node in region.nodes:
        node.start()
    await region.let_lead(region.nodes[0])
    await region.put("brief", 1)
    await region.check_next_stamp()
    await asyncio.sleep(4)
    assert await region.names() == {"lasting", "next"}


async def all_calendars_jump(region):
    for member in region.cluster.members:
        member.clock.skew += DAY_S
    await asyncio.sleep(3)
    assert not await region.names()


async def a_laptop_wakes_up(region):
    for member in region.cluster.members:
        member.clock.suspend(DAY_S)
    await asyncio.sleep(5)
    assert not await region.names()


def tell(story):
    async def whole(regions):
        region = Region(regions)
        async with asyncio.timeout(60):
            await region.start()
            await story(region)

    run(whole, EAST, settings={"stream_retention": RETENTION_S})


@pytest.mark.parametrize(
    "story",
    [
        a_node_leads_before_its_first_comparison,
        writes_go_on_if_clocks_can_never_be_compared,
        a_leader_wakes_up_with_a_wrong_hardware_clock,
        deletions_wait_while_two_zones_differ,
        two_zones_start_without_any_memory,
        a_wrong_node_starts_without_auto_admin,
        all_calendars_jump,
        a_laptop_wakes_up,
    ],
)
def test_story(story):
    tell(story)


MUTANTS = Mutants(lambda _, story: tell(story))


@MUTANTS.register(a_node_leads_before_its_first_comparison, "^AssertionError: stamp")
def stamps_before_the_first_comparison():
    """A node that has just started stamps writes with its own calendar."""
    with replaced(AgreedClock, "may_stamp", lambda _clock: True):
        yield


@MUTANTS.register(a_node_leads_before_its_first_comparison, "^AssertionError: expired")
def expiry_without_agreement():
    """Items expire by any estimate."""
    with replaced(ttl, "may_delete_by_age", lambda _clock: True):
        yield


@MUTANTS.register(a_leader_wakes_up_with_a_wrong_hardware_clock, "^AssertionError: stamp")
def sleep_is_trusted():
    """A process believes its boot clock about the length of a suspend."""
    with replaced(agreed_clock, "SLEEP_S", float("inf")):
        yield


@MUTANTS.register(deletions_wait_while_two_zones_differ, "^AssertionError: trimmed")
def trimming_without_agreement():
    """Streams are trimmed by any estimate."""
    with replaced(reader_loop, "may_delete_by_age", lambda _clock: True):
        yield


@MUTANTS.register(two_zones_start_without_any_memory, "^AssertionError: stamp")
def later_zone_is_guessed():
    """Without any agreement, the later of two zones counts."""
    with replaced(agreement, "_middles", lambda times: (times[len(times) // 2],) * 2):
        yield


class TestMutants(MutantTests):
    mutants = MUTANTS
