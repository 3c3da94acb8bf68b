"""A cut holds the messages of one direction or both, and delivers them in order when it ends."""

import asyncio
from contextlib import suppress

import pytest

from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.faults.messages import FaultState, NodeLocation
from trizone.cluster.faults.model import Fault
from trizone.cluster.faults.network import GatedTransport, is_blocked
from trizone.cluster.faults.region_links import IN_FLIGHT_BYTES_MAX
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport
from trizone.cluster.net.transport import Handlers, TransportError

NODE, ADDRESS = NodeLocation("a-1", "a"), "node:1"


def under(kind, **options):
    return FaultState(1, {1: Fault(kind, **options)}, {ADDRESS: NODE})


async def run_ready_tasks():
    for _ in range(20):
        await asyncio.sleep(0)


@pytest.mark.parametrize(("direction", "arrived"), [("in", [b"out"]), ("out", [b"in"]), ("both", [])])
async def test_an_open_stream_holds_messages_in_the_cut_direction(direction, arrived):
    network, received = MemoryNetwork(), []

    async def exchange(stream, message=b"out"):
        sending = asyncio.create_task(stream.send(message))
        received.append(await stream.receive())
        await sending

    network.listen(ADDRESS, Handlers(streams={"Peer/Talk": exchange}))
    transport = GatedTransport(MemoryTransport(network), NodeLocation())
    stream = await transport.open_stream(ADDRESS, "Peer/Talk")
    transport.apply(under("cut-zone", zone="a", direction=direction))
    talking = asyncio.create_task(exchange(stream, b"in"))
    await run_ready_tasks()
    assert received == arrived
    transport.apply(FaultState())
    await talking
    await run_ready_tasks()
    assert sorted(received) == [b"in", b"out"]


def test_a_cut_leaves_the_links_inside_and_outside_its_zone():
    cut, neighbour = under("cut-zone", zone="a"), NodeLocation("a-2", "a")
    assert not is_blocked(cut, NODE, neighbour)
    assert not is_blocked(cut, NodeLocation(), NodeLocation("b-1", "b"))
    assert is_blocked(under("freeze", node="a-1"), NODE, neighbour)


@pytest.mark.parametrize(
    ("direction", "blocked"), [(None, {"ra", "ar"}), ("both", {"ra", "ar"}), ("out", {"ra"}), ("in", {"ar"})]
)
def test_a_cut_link_blocks_only_its_own_directions(direction, blocked):
    cut = under("cut-link", process="router at r:1", peer="a-1", direction=direction)
    ends = {"r": NodeLocation("router at r:1"), "s": NodeLocation("router at s:1"), "a": NODE, "?": NodeLocation()}
    ends["b"] = NodeLocation("a-2", "a")
    assert {one + other for one in ends for other in ends if is_blocked(cut, ends[one], ends[other])} == blocked


@pytest.mark.parametrize("cut_end", [0, 1])
async def test_either_region_enforces_its_cut_and_operators_still_get_answers(cut_end):
    async def echo(message):
        return message

    network = MemoryNetwork()
    caller, server = ends = [GatedTransport(MemoryTransport(network), NodeLocation()) for _ in range(2)]
    await server.serve(ADDRESS, Handlers({"Regions/Apply": echo, "Regions/Status": echo}))
    ends[cut_end].apply(under("cut-region"))
    with pytest.raises(TransportError):
        await caller.call(ADDRESS, "Regions/Apply", b"x", 10)
    assert await caller.call(ADDRESS, "Regions/Status", b"x", 10) == b"x"


async def echo_all(stream):
    while (message := await stream.receive()) is not None:
        await stream.send(message)


async def two_regions():
    async def echo(message):
        return message

    network = MemoryNetwork()
    ends = [GatedTransport(MemoryTransport(network), NodeLocation()) for _ in range(2)]
    await ends[1].serve(ADDRESS, Handlers({"Regions/Apply": echo}, {"Regions/Journal": echo_all}))
    return ends, await ends[0].open_stream(ADDRESS, "Regions/Journal")


@pytest.mark.parametrize("cut_end", [0, 1])
async def test_a_cut_ends_the_streams_between_regions_and_admits_no_new_ones(cut_end):
    async def answer():
        with suppress(TransportError):
            stream = await ends[0].open_stream(ADDRESS, "Regions/Journal")
            await stream.send(b"x")
            return await stream.receive()

    ends, stream = await two_regions()
    await run_ready_tasks()
    ends[cut_end].apply(under("cut-region"))
    assert await stream.receive() is None
    assert await answer() is None
    ends[cut_end].apply(FaultState())
    assert await answer() == b"x"


@pytest.mark.parametrize("delays", [(0.04, 0.04), (0.04, 0), (0, 0.04), (0.01, 0.04), (0.04, 0.01)])
def test_a_round_trip_takes_the_longer_latency_and_messages_travel_together(delays):
    async def run():
        (ends, stream), now = await two_regions(), asyncio.get_running_loop().time
        for end, delay in zip(ends, delays, strict=True):
            end.apply(under("region-latency", delay=delay) if delay else FaultState())
            await asyncio.sleep(1)
        began, sent = now(), [b"%d" % number for number in range(50)]
        await ends[0].call(ADDRESS, "Regions/Apply", b"x", 10)
        assert now() - began == pytest.approx(0.04)
        for message in sent:
            await stream.send(message)
        assert [await stream.receive() for _ in sent] == sent
        assert now() - began == pytest.approx(0.08)
        for end in ends:
            await end.close()

    run_virtual(run())


def test_a_slow_link_holds_a_bounded_amount_and_keeps_its_order_when_the_fault_ends():
    async def run():
        ends, stream = await two_regions()
        ends[0].apply(under("region-latency", delay=5))
        taken = sum(stream.send_at_once(bytes([number]) * 2**20) for number in range(100))
        assert taken == IN_FLIGHT_BYTES_MAX // 2**20
        ends[0].apply(FaultState())
        await stream.send(b"\xff")
        assert [(await stream.receive())[0] for _ in range(taken + 1)] == [*range(taken), 255]
        for end in ends:
            await end.close()

    run_virtual(run())
