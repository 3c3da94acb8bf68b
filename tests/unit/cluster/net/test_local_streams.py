"""Streams by a socket of this machine: who gets in, who has to wait, and when gRPC carries a stream instead."""

import asyncio
import socket
import struct
from collections.abc import AsyncIterator

import pytest
import uvloop

from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.local_streams import (
    GREETING_BYTES_MAX,
    QUEUED_BYTES_MAX,
    TICKET_BYTES,
    LocalServer,
    LocalStream,
    connect,
)
from trizone.cluster.net.transport import Handlers, Stream


@pytest.fixture
async def server() -> AsyncIterator[tuple[LocalServer, asyncio.Queue[LocalStream]]]:
    """A server, and the streams that it let in."""
    let_in: asyncio.Queue[LocalStream] = asyncio.Queue()
    local = LocalServer(lambda _, stream: let_in.put_nowait(stream))
    await local.start()
    yield local, let_in
    local.stop()


async def _answer_to(local: LocalServer, said: bytes) -> bytes:
    """What the socket says to somebody who begins like this, until it hangs up."""
    reader, writer = await _raw(local)
    writer.write(said)
    answer = await reader.read()
    writer.close()
    return answer


async def _raw(local: LocalServer) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    connection.connect(local.offer("Text/Echo")[TICKET_BYTES:])
    return await asyncio.open_unix_connection(sock=connection)


async def test_a_ticket_lets_one_stream_in(server: tuple[LocalServer, asyncio.Queue[LocalStream]]) -> None:
    local, let_in = server
    offer = local.offer("Text/Echo")
    first = await connect(offer)
    assert first is not None
    other_end = await let_in.get()
    await first.send(b"x")
    assert await other_end.receive() == b"x"
    assert await connect(offer) is None
    assert let_in.empty()
    first.close()


@pytest.mark.parametrize(
    "said",
    [
        struct.pack("<I", TICKET_BYTES) + bytes(TICKET_BYTES),
        struct.pack("<I", 0),
        struct.pack("<I", GREETING_BYTES_MAX + 1) + bytes(10),
        struct.pack("<I", 0xFFFFFFFF),
    ],
)
async def test_unauthenticated_clients_are_disconnected(
    server: tuple[LocalServer, asyncio.Queue[LocalStream]], said: bytes
) -> None:
    assert await _answer_to(server[0], said) == b""
    assert server[1].empty()


async def test_nothing_is_offered_where_nobody_listens(
    server: tuple[LocalServer, asyncio.Queue[LocalStream]],
) -> None:
    offer = server[0].offer("Text/Echo")
    server[0].stop()
    assert await connect(b"") is None
    assert await connect(offer[:TICKET_BYTES] + b"\0trizone-nobody") is None


async def test_a_sender_waits_for_a_slow_receiver(server: tuple[LocalServer, asyncio.Queue[LocalStream]]) -> None:
    stream = await connect(server[0].offer("Text/Echo"))
    assert stream is not None
    other_end = await server[1].get()
    message, sent = bytes(1 << 20), 0

    async def send() -> None:
        nonlocal sent
        for _ in range(64):
            await stream.send(message)
            sent += 1

    sending = asyncio.create_task(send())
    received = 0
    while received < 64:
        assert await other_end.receive() == message
        received += 1
        assert (sent - received) * len(message) <= 2 * QUEUED_BYTES_MAX
    await sending
    stream.close()


def _streams(address_of: dict[str, str]) -> type[Stream]:
    """The kind of stream that a server is reached by, on the loop that real processes run."""

    async def echo(stream: Stream) -> None:
        while (message := await stream.receive()) is not None:
            await stream.send(message)

    async def run() -> type[Stream]:
        serving, calling = GrpcTransport(), GrpcTransport()
        server = await serving.serve("127.0.0.1:0", Handlers(streams={"Text/Echo": echo}))
        address = server.address
        for old, new in address_of.items():
            address = address.replace(old, new)
        stream = await calling.open_stream(address, "Text/Echo")
        for length in (0, 1, 100_000, 3_000_000):
            await stream.send(bytes(length))
            assert await stream.receive() == bytes(length)
        await calling.close()
        await serving.close()
        return type(stream)

    return uvloop.run(run())


def test_a_process_of_this_machine_is_reached_by_its_socket() -> None:
    assert _streams({}) is LocalStream


def test_a_caller_of_another_address_gets_a_stream_there() -> None:
    """A proxy, or a test that cuts links, is to see what passes."""
    assert _streams({"127.0.0.1": "localhost"}) is not LocalStream
