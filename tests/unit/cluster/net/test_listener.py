"""Binding sockets and accepting connections, on the event loop that the services use."""

import asyncio
import errno
import socket
import ssl
from contextlib import ExitStack, closing

import pytest
import uvloop

from tests.support.certificates import Authority
from trizone.cluster.net.listener import Listener, bind
from trizone.cluster.security.https import HANDSHAKE_SECONDS, HttpsContext


class Greeter(asyncio.Protocol):
    def connection_made(self, transport):
        assert transport.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
        transport.write(b"hello")
        transport.close()


@pytest.fixture
def files(tmp_path):
    return Authority(tmp_path).files("https", hosts=["127.0.0.1"])


@pytest.fixture
def https(files):
    return HttpsContext(files.certificate, files.key)


async def received(port, send=b"", **options):
    reader, writer = await asyncio.open_connection("127.0.0.1", port, **options)
    with closing(writer):
        writer.write(send)
        return await reader.read()


@pytest.mark.parametrize("secure", [False, True], ids=["http", "https"])
def test_waiting_connections_are_accepted_in_a_few_turns(secure, https):
    accepted = []

    def protocol():
        accepted.append(Greeter())
        return accepted[-1]

    async def count_turns():
        listener = Listener(await bind("127.0.0.1:0"), protocol, https if secure else None)
        with closing(listener), ExitStack() as clients:
            for _ in range(200):
                clients.enter_context(socket.create_connection(("127.0.0.1", listener.port)))
            turns = 0
            while len(accepted) < 200:
                await asyncio.sleep(0)
                turns += 1
            return turns

    assert uvloop.run(count_turns()) < 20  # uvloop's own server needs 200


def test_a_failed_handshake_affects_only_its_own_connection(https, files, caplog):
    async def connect():
        with closing(Listener(await bind("127.0.0.1:0"), Greeter, https)) as listener:
            assert b"hello" not in await received(listener.port, b"GET / HTTP/1.1\r\n\r\n")
            return await received(listener.port, ssl=ssl.create_default_context(cafile=files.authorities))

    assert uvloop.run(connect()) == b"hello"
    assert not caplog.records


def test_closing_ends_unfinished_handshakes(https):
    def protocol(listener):
        listener.close()
        return Greeter()

    async def connect():
        listener = Listener(await bind("127.0.0.1:0"), lambda: protocol(listener), https)
        async with asyncio.timeout(HANDSHAKE_SECONDS - 1):  # that timeout would end it too
            return await received(listener.port)

    assert uvloop.run(connect()) == b""


def test_accepting_resumes_after_a_shortage_of_descriptors(monkeypatch, caplog):
    failures, accept = [errno.EMFILE, errno.EMFILE, errno.ECONNABORTED], socket.socket.accept

    def failing(self):
        if failures:
            raise OSError(failures.pop(0), "injected")
        return accept(self)

    async def connect():
        with closing(Listener(await bind("127.0.0.1:0"), Greeter)) as listener:
            return await received(listener.port)

    monkeypatch.setattr(socket.socket, "accept", failing)
    assert uvloop.run(connect()) == b"hello"
    assert caplog.messages == ["cannot accept connections: injected"]


async def test_a_name_that_does_not_resolve_is_an_unavailable_address(monkeypatch):
    def unresolved(*_):
        raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure")

    monkeypatch.setattr(socket, "getaddrinfo", unresolved)
    with pytest.raises(OSError, match="node-1:7000: the name does not resolve") as caught:
        await bind("node-1:7000")
    assert caught.value.errno == errno.EADDRNOTAVAIL
