"""A process with TLS stops without waiting for a timeout. Here those last an hour, so that a wait hangs the test."""

import asyncio
import os
import socket
import ssl
import subprocess
import sys
from contextlib import closing, suppress
from functools import partial

import pytest
import uvloop

from tests.support.certificates import Authority
from trizone.cluster.net.listener import Listener, bind
from trizone.cluster.net.tls_transport import PacedTlsTransport
from trizone.cluster.security.https import HttpsContext

HOUR_S = 3600
SERVICE = """
import pathlib, sys
import grpc
from trizone.cluster.process import run_service, settle_garbage
from trizone.cluster.settings import AutoAdminSettings

async def serve(settings, stop):
    pair = [pathlib.Path(name).read_bytes() for name in sys.argv[1:]]
    server = grpc.aio.server()
    server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
    server.cycle = server
    await server.start()
    settle_garbage()
    await server.stop(0)

sys.exit(run_service("autoadmin", AutoAdminSettings, serve, []))
"""


@pytest.fixture
def files(tmp_path):
    return Authority(tmp_path).files("https", hosts=["127.0.0.1"])


def test_a_service_exits_without_waiting_for_grpc_objects_to_be_freed(files, tmp_path):
    variables = {"grpc.openssl_cleanup_timeout": str(HOUR_S), "TRIZONE_CLUSTER_ID": "c", "TRIZONE_DATA": str(tmp_path)}
    subprocess.run(
        [sys.executable, "-c", SERVICE, files.key, files.certificate], env=os.environ | variables, check=True
    )


class Sender(asyncio.Protocol):
    def __init__(self, data):
        self.data, self.connected, self.closed = data, asyncio.Event(), asyncio.Event()

    def connection_made(self, transport):
        self.transport = PacedTlsTransport(transport)
        self.transport.write(self.data)
        self.transport.close()
        self.connected.set()

    async def idle(self):
        """Return when the loop has had the turns to do all that it can without the client."""
        await self.connected.wait()
        for _ in range(100):
            await asyncio.sleep(0)

    def resume_writing(self):
        self.transport.feed()

    def connection_lost(self, _error):
        self.closed.set()


@pytest.mark.parametrize("size", [1, 150_000, 1 << 20, 8 << 20])
@pytest.mark.parametrize("sends", [b"", b"a pipelined request"])
def test_closing_sends_everything_and_does_not_wait_for_an_idle_client(files, size, sends):
    def read(client, port, wait_for_the_server):
        client.connect(("127.0.0.1", port))
        wait_for_the_server()
        with suppress(OSError):
            client.sendall(sends)
        with client.makefile("rb") as stream:
            return len(stream.read(size))

    async def serve(client):
        loop, sender = asyncio.get_running_loop(), Sender(bytes(size))
        loop.connect_accepted_socket = partial(loop.connect_accepted_socket, ssl_shutdown_timeout=HOUR_S)
        https = HttpsContext(files.certificate, files.key)
        with closing(Listener(await bind("127.0.0.1:0"), lambda: sender, https)) as listener:
            assert (
                await asyncio.to_thread(
                    read, client, listener.port, lambda: asyncio.run_coroutine_threadsafe(sender.idle(), loop).result()
                )
                == size
            )
            await asyncio.wait_for(sender.closed.wait(), 60)

    context = ssl.create_default_context(cafile=files.authorities)
    with context.wrap_socket(socket.socket(), server_hostname="127.0.0.1") as client:
        uvloop.run(serve(client))
