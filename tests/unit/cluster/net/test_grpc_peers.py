"""What a process notices when the process at the other end is killed."""

import asyncio
import signal
import sys
from contextlib import suppress

import pytest

from tests.support.waiting import allowing, eventually_async
from trizone.cluster.net.grpc_transport import _CHANNEL_OPTIONS, CONNECT_SECONDS, KEEPALIVE_MS, GrpcTransport
from trizone.cluster.net.transport import TransportError

RECONNECT_PAUSE_S = dict(_CHANNEL_OPTIONS)["grpc.max_reconnect_backoff_ms"] / 1000
ECHO_SERVER = """
import asyncio
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import Handlers

async def echo(stream):
    while (message := await stream.receive()) is not None:
        await stream.send(message)

async def main():
    server = await GrpcTransport().serve("127.0.0.1:{port}", Handlers(streams={{"Text/Echo": echo}}))
    print(server.address, flush=True)
    await asyncio.Event().wait()

asyncio.run(main())
"""


async def _start(port: int = 0) -> tuple[asyncio.subprocess.Process, str]:
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", ECHO_SERVER.format(port=port), stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    return process, (await process.stdout.readline()).decode().strip()


async def test_a_killed_peer_ends_its_streams_and_can_be_reached_again_at_once() -> None:
    transport = GrpcTransport()
    process, address = await _start()
    stream = await transport.open_stream(address, "Text/Echo")
    await stream.send(b"x")
    assert await stream.receive() == b"x"

    process.send_signal(signal.SIGKILL)
    async with asyncio.timeout(KEEPALIVE_MS / 1000):  # the closed socket ends the stream, and not a missing ping
        assert await stream.receive() is None
    async with asyncio.timeout(allowing(CONNECT_SECONDS)):
        with pytest.raises(TransportError):
            await transport.open_stream(address, "Text/Echo")
    await process.wait()

    process, address = await _start(int(address.rpartition(":")[2]))

    async def reopen():
        with suppress(TransportError):
            return await transport.open_stream(address, "Text/Echo")

    stream = await eventually_async(reopen, timeout=allowing(RECONNECT_PAUSE_S + CONNECT_SECONDS))
    await stream.send(b"y")
    assert await stream.receive() == b"y"
    process.kill()
    await process.wait()
    await transport.close()
