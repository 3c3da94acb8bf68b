"""Which calls share a TCP connection."""

import tracemalloc

from tests.support.fakes.router import ManualClock
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.grpc_security import Gate
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import Handlers
from trizone.cluster.runtime.imports import without_garbage_collection
from trizone.cluster.settings import RouterSettings


async def test_bulk_streams_come_from_another_port(monkeypatch):
    ports = []
    monkeypatch.setattr(Gate, "lets_in", lambda _gate, _method, context: ports.append(context.peer()) or True)
    plain = GrpcTransport(local_streams=False)
    transport = CheckedTransport(plain, "router", RouterSettings(cluster_id="c"), Topology, ManualClock())
    try:
        server = await plain.serve("127.0.0.1:0", Handlers(streams={"Storage/Requests": lambda it: it.receive()}))
        for is_bulk in (False, False, True, True):
            (await transport.open_stream(server.address, "Storage/Requests", Envelope(is_bulk=is_bulk))).close()
    finally:
        await plain.close()
    assert ports[0] == ports[1] != ports[2] == ports[3]


async def test_a_reply_is_freed_without_the_garbage_collector():
    """A node collects so rarely that a download would fill its memory first."""

    async def megabyte(_message):
        return bytes(1 << 20)

    transport = GrpcTransport()
    server = await transport.serve("127.0.0.1:0", Handlers({"Peer/Snapshot": megabyte}))
    tracemalloc.start()
    try:
        with without_garbage_collection():
            for _ in range(10):
                await transport.call(server.address, "Peer/Snapshot", b"", 5)
            kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        await server.stop()
        await transport.close()
    assert kept < 5 << 20
