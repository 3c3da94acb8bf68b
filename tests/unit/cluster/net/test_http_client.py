"""The HTTP client against a server that answers with given bytes."""

import asyncio
import socket
from contextlib import aclosing, asynccontextmanager, closing, suppress
from urllib.parse import urlsplit

import pytest
import uvloop

from tests.support.garbage import cyclic_garbage
from tests.support.waiting import eventually_async
from trizone.cluster.net import http_client, http_session
from trizone.cluster.net.http_client import HttpClient, HttpError
from trizone.cluster.net.http_proxy import HttpProxy

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nh\r\n"


@asynccontextmanager
async def serving(answer, *, closes=False, received=None):
    """A client, and the server's connections."""
    writers, tasks = [], []

    async def serve(reader, writer):
        writers.append(writer)
        tasks.append(asyncio.current_task())
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError):
            while request := await reader.readuntil(b"\r\n\r\nbody"):
                if received is not None:
                    received.append(request)
                writer.write(answer)
                if closes:
                    return

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        async with aclosing(HttpClient(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")) as client:
            yield client, writers
        await asyncio.gather(*tasks)


async def ask(client, seconds=30):
    return await client.request("POST", "/", {}, b"body", seconds)


@pytest.mark.parametrize(
    ("answer", "closes", "connections"),
    [
        (OK, False, 1),
        (CHUNKED + b"1\r\ni\r\n0\r\n\r\n", False, 1),
        (b"HTTP/1.1 100 Continue\r\n\r\n" + OK, False, 1),
        (OK.replace(b"OK\r\n", b"OK\r\nConnection: close\r\n"), False, 2),
        (b"HTTP/1.0 200 OK\r\n\r\nhi", True, 2),
    ],
)
async def test_answers_are_read_and_connections_kept_where_allowed(answer, closes, connections, monkeypatch):
    monkeypatch.setattr(http_session, "IDLE_S", 60)
    async with serving(answer, closes=closes) as (client, writers):
        for _ in range(2):
            status, _, body = await ask(client)
            assert (status, body) == (200, b"hi")
        assert len(writers) == connections


@pytest.mark.parametrize("answer", [OK, OK[:-1]])
async def test_no_cycle_keeps_an_answer(answer):
    async with serving(answer, closes=True) as (client, _):
        with cyclic_garbage() as garbage, suppress(HttpError):
            await ask(client)
    assert not garbage


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("answer", [b"", OK[:20], OK[:-1], CHUNKED, b"SSH-2.0\r\n"])
def test_an_incomplete_answer_is_an_error(answer, run):
    async def ask_once():
        async with serving(answer, closes=True) as (client, _):
            await ask(client)

    with pytest.raises(HttpError, match="no valid answer") as caught:
        run(ask_once())
    assert not caught.value.past_limit


async def test_an_oversized_answer_is_an_error(monkeypatch):
    monkeypatch.setattr(http_client, "ANSWER_BYTES_MAX", 1)
    async with serving(OK) as (client, _):
        with pytest.raises(HttpError, match="has more than") as caught:
            await ask(client)
    assert caught.value.past_limit


async def test_a_silent_server_times_out_and_a_stopped_one_gets_nothing():
    async with serving(b"") as (client, _):
        with pytest.raises(HttpError, match="did not answer") as caught:
            await ask(client, 0.05)
        assert caught.value.past_limit
    async with aclosing(client):
        with pytest.raises(HttpError, match="cannot be reached") as caught:
            await ask(client)
    assert (caught.value.past_limit, caught.value.was_sent) == (False, False)


@pytest.mark.parametrize("is_closed", [False, True])
async def test_a_stale_connection_is_replaced(is_closed, monkeypatch):
    monkeypatch.setattr(http_session, "IDLE_S", 60 if is_closed else 0.05)
    async with serving(OK, closes=is_closed) as (client, writers):
        await ask(client)
        await writers[0].wait_closed()  # by either side
        idle = client._session._session.connector._conns.values()
        await eventually_async(lambda: not any(each.is_connected() for kept in idle for each, _ in kept))
        assert ((await ask(client)).body, len(writers)) == (b"hi", 2)


@pytest.mark.parametrize("method", ["GET", "PUT", "POST"])
async def test_a_request_without_an_answer_is_not_sent_again(method):
    async with serving(b"", closes=True) as (client, writers):
        with pytest.raises(HttpError, match="closed the connection") as caught:
            await client.request(method, "/", {}, b"body", 30)
        assert (caught.value.was_sent, len(writers)) == (True, 1)


async def test_requests_and_answers_pass_unchanged(monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", "http://127.0.0.1:1")
    fields = b"Location: /other\r\nSet-Cookie: a=b\r\nContent-Encoding: gzip\r\n"
    path, received = "/a/../%7e%2f//b:c?d=%20+%3d&e", []
    async with serving(OK.replace(b"200 OK\r\n", b"307 Moved\r\n" + fields), received=received) as (client, _):
        for _ in range(2):
            status, headers, body = await client.request("PUT", path, {"x-a": "b  c"}, b"body", 30)
            assert (status, headers["location"], body) == (307, "/other", b"hi")
    for request in received:
        line, *fields = request.decode().removesuffix("\r\n\r\nbody").split("\r\n")
        assert line == f"PUT {path} HTTP/1.1"
        assert sorted(map(str.lower, fields)) == ["content-length: 4", f"host: {client.authority}", "x-a: b  c"]
    assert len(received) == 2


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("size", [4, 30_000_000])
def test_a_cancelled_request_resets_its_connection(run, size):
    async def cancel(listener):
        loop = asyncio.get_running_loop()
        async with aclosing(HttpClient(f"http://127.0.0.1:{listener.getsockname()[1]}")) as client:
            asking = asyncio.create_task(client.request("PUT", "/", {}, bytes(size), 30))
            with (await loop.sock_accept(listener))[0] as accepted:
                await loop.sock_recv(accepted, 1)
                asking.cancel()
                await asyncio.wait([asking])
                while await loop.sock_recv(accepted, 1 << 20):
                    pass

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        with pytest.raises(ConnectionResetError):
            run(cancel(listener))


async def test_text_cannot_add_a_header():
    async with serving(OK) as (client, writers):
        with pytest.raises(AssertionError):
            await client.request("POST", "/", {"a": "b\r\nc: d"}, b"body", 30)
        assert not writers


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("proxy", [None, HttpProxy("localhost", 1, False, {})], ids=["direct", "proxy"])
def test_an_address_that_drops_packets_does_not_hide_the_next(run, proxy, monkeypatch):
    monkeypatch.setattr(http_session, "NEXT_ADDRESS_S", 0.01)

    async def ask_by_name(silent):
        async with serving(OK) as (direct, _):

            async def resolve(host, port, **_):
                working = "127.0.0.1", urlsplit(direct.url).port
                addresses = (silent, working) if host == "localhost" else [(host, port)]
                return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", each) for each in addresses]

            monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", resolve)
            async with aclosing(HttpClient("http://localhost:1", proxy=proxy)) as client:
                return (await ask(client)).body

    # Linux drops the packets for a listener whose queue is full.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        assert run(ask_by_name(full.getsockname())) == b"hi"
