"""A server stops while a peer has not finished its HTTP/2 handshake. With grpcio 1.78, that kills the process."""

import subprocess
import sys

import pytest

PROGRAM = """
import asyncio
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import Handlers

async def main():
    for _ in range(200):
        server = await GrpcTransport().serve("127.0.0.1:0", Handlers())
        reader, writer = await asyncio.open_connection(*server.address.split(":"))
        await reader.readexactly(1)
        writer.write({sent!r})
        await server.stop()
        writer.close()

asyncio.run(main())
"""


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("sent", [b"", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"], ids=["nothing", "preface"])
def test_a_stop_during_a_handshake_does_not_crash_the_process(sent):
    ran = subprocess.run([sys.executable, "-c", PROGRAM.format(sent=sent)], capture_output=True, check=False)
    assert ran.returncode == 0, ran.stderr
