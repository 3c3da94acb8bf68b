"""`python -m bench.messages`: the cost of a round trip between processes, over gRPC and over a Unix socket.

Compare versions of grpcio with it, each in an environment of its own (docs/developing/decisions/0018-grpc-version.md).
"""

import asyncio
import subprocess
import sys
import time
from importlib.metadata import version

import uvloop

from bench.harness.server import cpu_seconds
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import Handlers, Stream

METHOD = "Bench/Echo"
MESSAGE = bytes(1_000)
WARM_UP, MESSAGES = 500, 10_000


async def _echo(stream: Stream) -> None:
    while (message := await stream.receive()) is not None:
        await stream.send(message)


async def serve() -> None:
    """Send every message back, until killed."""
    server = await GrpcTransport().serve("127.0.0.1:0", Handlers(streams={METHOD: _echo}))
    print(server.address, flush=True)
    await asyncio.Event().wait()


async def measure(address: str, pid: int, *, local: bool) -> None:
    """One message after the other; print the time and the CPU of a round trip."""
    transport = GrpcTransport(local_streams=local)
    stream = await transport.open_stream(address, METHOD)

    async def exchange(count: int) -> None:
        for _ in range(count):
            await stream.send(MESSAGE)
            await stream.receive()

    await exchange(WARM_UP)
    cpu, began, server = time.process_time(), time.monotonic(), cpu_seconds([pid])
    await exchange(MESSAGES)
    figures = (time.monotonic() - began, time.process_time() - cpu, cpu_seconds([pid]) - server)
    there_and_back, client, other = (round(1e6 * seconds / MESSAGES) for seconds in figures)
    how = "a local socket" if local else f"grpcio {version('grpcio')}"
    print(f"{how}: {there_and_back} µs there and back; CPU {client} µs here, {other} µs there")
    await transport.close()


def main() -> None:
    """Start the other end, measure, end it."""
    if sys.argv[1:] == ["serve"]:
        uvloop.run(serve())
        return
    command = [sys.executable, "-m", "bench.messages", "serve"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as other:
        try:
            assert other.stdout is not None
            address = other.stdout.readline().strip()
            for local in (False, True):
                uvloop.run(measure(address, other.pid, local=local))
        finally:
            other.kill()


if __name__ == "__main__":
    main()
