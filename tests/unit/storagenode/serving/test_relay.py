"""A node passes a stream of requests on to another node of its cluster, and to nothing else."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from tests.support.builders.node import LoneNode
from tests.support.fakes.router import CLUSTER
from trizone.cluster.catalog.topology import NodePlace
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport
from trizone.cluster.net.transport import Handlers
from trizone.cluster.requests.detours import RELAY_METHOD, REQUESTS_METHOD
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.serving import relay as relaying


def request(cluster_id=CLUSTER, target=2):
    return storage_pb2.RelayRequest(cluster_id=cluster_id, target=target, source="router").SerializeToString()


@asynccontextmanager
async def relay_to(serve_target):
    """Yield a relay and a function that opens a stream to it. Node 2 runs `serve_target`, and node 3 is down."""
    transport = MemoryTransport(MemoryNetwork())
    node = LoneNode(transport=transport)
    node.learn(nodes=tuple(NodePlace(each, f"n{each}", "r", f"z{each}", f"target-{each}:1") for each in (2, 3)))
    relay = relaying.Relay(node.parts)
    servers = [
        await transport.serve("relay:1", Handlers(streams={RELAY_METHOD: relay.serve})),
        await transport.serve("target-2:1", Handlers(streams={REQUESTS_METHOD: serve_target})),
    ]

    async def ask(message):
        stream = await transport.open_stream("relay:1", RELAY_METHOD)
        await stream.send(message)
        return stream

    try:
        yield relay, ask
    finally:
        await node.tasks.stop()
        for server in servers:
            await server.stop()


async def echo(stream):
    while (message := await stream.receive()) is not None:
        await stream.send(message)


@pytest.mark.parametrize(
    "message",
    [request(cluster_id="other"), request(target=9), request(target=3), b"\xff\xff", b""],
    ids=["another cluster", "an unknown node", "a node that is down", "no request", "an empty one"],
)
async def test_the_stream_ends_without_an_answer(message):
    async with relay_to(echo) as (relay, ask):
        assert await (await ask(message)).receive() is None
        assert not relay.streams


async def test_messages_pass_unchanged_and_streams_are_limited(monkeypatch):
    monkeypatch.setattr(relaying, "RELAYS_MAX", 1)
    async with relay_to(echo) as (_, ask):
        stream = await ask(request())
        await stream.send(b"first")
        await stream.send(b"second")
        assert [await stream.receive() for _ in range(3)] == [b"", b"first", b"second"]
        assert await (await ask(request())).receive() is None


async def test_a_target_that_reads_nothing_holds_up_the_caller():
    async with relay_to(lambda _: asyncio.Event().wait()) as (_, ask):
        stream, taken = await ask(request()), 0
        assert await stream.receive() == b""
        for _ in range(500):
            taken += stream.send_at_once(bytes(1 << 20))
            await asyncio.sleep(0)
        assert taken < 200
