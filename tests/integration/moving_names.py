"""A program for a network namespace: real gRPC transports whose names swap, vanish and fail. It asserts."""

import asyncio
import socket
import struct
from contextlib import suppress

from tests.support.waiting import allowing, eventually_async
from trizone.cluster.identity.rules import check_envelope
from trizone.cluster.net.envelope import Envelope, Introduction
from trizone.cluster.net.grpc_channels import REDIAL_INTERVAL_S
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import CallRefusedError, Handlers, TransportError


class NameServer(asyncio.DatagramProtocol):
    """Answers every name with `address`, or says that it does not exist."""

    address = None
    queries = 0

    def connection_made(self, transport):
        self._transport = transport

    def datagram_received(self, query, client):
        self.queries += 1
        question = query[12 : query.index(0, 12) + 5]
        record = b""
        if self.address and question[-3] == 1:  # type A
            record = struct.pack(">3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(self.address)
        header = struct.pack(">5H", 0x8580 if self.address else 0x8583, 1, bool(record), 0, 0)
        self._transport.sendto(query[:2] + header + question + record, client)


async def serve(transport, node, host):
    async def admit(method, envelope):
        check_envelope(Introduction("storagenode", f"nöde-{node}", "test", node=node), method, envelope, str)

    async def echo(stream):
        while message := await stream.receive():
            await stream.send(message)

    return await transport.serve(f"{host}:7000", Handlers(streams={"Peer/Replicate": echo}, admit=admit))


async def main():
    _, names = await asyncio.get_running_loop().create_datagram_endpoint(NameServer, ("127.0.0.1", 53))
    transport, refusals = GrpcTransport(), []

    async def opens(node=1):
        with suppress(TransportError):
            try:
                return await transport.open_stream("one.test:7000", "Peer/Replicate", Envelope(node))
            except CallRefusedError as error:
                refusals.append(str(error))

    async def is_found(what):
        return await eventually_async(opens, what, timeout=allowing(2 * REDIAL_INTERVAL_S))

    async def looks_up_again(node=1):
        before = names.queries

        async def has_asked():
            assert not await opens(node)
            return names.queries > before + 4

        await eventually_async(has_asked, "repeated look-ups")

    await serve(transport, 2, "127.0.0.11")
    server = await serve(transport, 1, "127.0.0.12")
    names.address = "127.0.0.11"
    await looks_up_again()
    assert refusals[0].startswith("storage node nöde-2 refuses")
    names.address = "127.0.0.12"
    stream = await is_found("the node after a stale answer")

    for names.address in ("127.0.0.12", None):
        await looks_up_again(node=3)
        await stream.send(b"still open")
        assert await stream.receive() == b"still open"
    await server.stop()
    server = await serve(transport, 1, "127.0.0.12")
    await is_found("the node at its last address, without a name")

    await server.stop()
    await looks_up_again()
    await serve(transport, 1, "127.0.0.13")
    names.address = "127.0.0.13"
    await is_found("the node at a new address")
    await eventually_async(lambda: len(transport._channels._open) == 1, "no channel is left over")
    await transport.close()


if __name__ == "__main__":
    asyncio.run(main())
