"""A cut holds the messages of one direction or both, and delivers them in order when it ends."""

import asyncio

import pytest

from trizone.cluster.faults.messages import FaultState, NodeLocation
from trizone.cluster.faults.model import Fault
from trizone.cluster.faults.network import GatedTransport, is_blocked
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
