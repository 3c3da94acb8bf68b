"""A call's timeout runs on the event loop's clock, whatever the calendar shows, and a frozen peer is explained."""

import asyncio
import socket
import time

import pytest

from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import Handlers, TransportError


@pytest.mark.parametrize("error_s", [-3600, 3600])
def test_a_wrong_calendar_neither_shortens_nor_extends_a_timeout(monkeypatch, error_s):
    async def story():
        may_answer = asyncio.Event()

        async def echo(message):
            await may_answer.wait()
            return message

        transport = GrpcTransport()
        server = await transport.serve("127.0.0.1:0", Handlers(unary={"Test/Echo": echo}))
        try:
            async with asyncio.timeout(10):
                with pytest.raises(TransportError, match="no answer in time"):
                    await transport.call(server.address, "Test/Echo", b"late", 0.02)
                may_answer.set()
                assert await transport.call(server.address, "Test/Echo", b"in time", 30) == b"in time"
        finally:
            await transport.close()

    right = time.time
    monkeypatch.setattr(time, "time", lambda: right() + error_s)
    asyncio.run(story())


def test_a_peer_that_accepts_a_connection_and_says_nothing_is_said_to_hang():
    async def story(address):
        transport = GrpcTransport()
        try:
            with pytest.raises(TransportError, match="failed: it is unreachable, hangs"):
                await transport.call(address, "Test/Echo", b"", 30)
        finally:
            await transport.close()

    with socket.create_server(("127.0.0.1", 0)) as frozen:
        asyncio.run(story(f"127.0.0.1:{frozen.getsockname()[1]}"))
