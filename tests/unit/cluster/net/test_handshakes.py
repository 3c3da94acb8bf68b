"""Real clients that fail to connect are counted by cause, and logged at a bounded rate."""

import asyncio
import logging
import socket
import ssl
from contextlib import asynccontextmanager, closing, suppress
from datetime import timedelta

import pytest
import uvloop

from tests.support.certificates import Authority, now
from tests.support.waiting import eventually_async
from trizone.api.http.bodies import needs_https
from trizone.api.http.messages import HttpResponse
from trizone.api.http.server import HttpServer
from trizone.cluster.net import listener
from trizone.cluster.net.handshakes import LOG_INTERVAL_S, FailedHandshakes, HandshakeCause
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.security.https import HttpsContext
from trizone.errors import NoRouterError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import Endpoint

REQUEST = b"GET / HTTP/1.1\r\nconnection: close\r\n\r\n"


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module")
def files(authority):
    return authority.files("https", hosts=["localhost"])


@asynccontextmanager
async def serving(files):
    http = HttpServer(lambda _, respond: respond(HttpResponse(200, b"served", "id")), SystemClock())
    https = files and HttpsContext(files.certificate, files.key)
    with closing(
        listener.Listener(await listener.bind("127.0.0.1:0"), http, https, http.handshakes, needs_https())
    ) as own:
        yield own.port, http.handshakes.counts
    await http.close(1)


def causes(files, client, *, fails=True):
    """Run a blocking client, and return its result and the causes that were counted."""

    async def main():
        async with serving(files) as (port, counts):
            result = await asyncio.to_thread(client, port)
            if fails:
                await eventually_async(lambda: any(counts.values()), "a failure is counted")
            else:  # a later client is handled after this one
                await asyncio.to_thread(tls(files.authorities) if files else plain(REQUEST), port)
            return result, {cause.value: count for cause, count in counts.items() if count}

    return uvloop.run(main())


def plain(data):
    def client(port):
        with socket.create_connection(("127.0.0.1", port)) as connection:
            connection.sendall(data)
            return connection.makefile("rb").read() if data else b""

    return client


def tls(trusted, name="localhost", send=REQUEST, ciphers=""):
    def client(port):
        context = ssl.create_default_context(cafile=trusted)
        if ciphers:
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(ciphers)
        connection = socket.create_connection(("127.0.0.1", port))
        with suppress(ssl.SSLError), connection, context.wrap_socket(connection, server_hostname=name) as secure:
            secure.sendall(send)
            return secure.makefile("rb").read() if send else b""

    return client


def hello():
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(incoming, outgoing, server_hostname="localhost").do_handshake()
    return outgoing.read()


def leaves_after_hello(port):
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(hello())
        connection.recv(1)


@pytest.fixture(scope="module")
def clients(files, tmp_path_factory):
    own, other = files.authorities, Authority(tmp_path_factory.mktemp("other")).files("router").authorities
    return {
        "no authority": tls(None),
        "another authority of the same name": tls(other),
        "another host": tls(own, "db.example.com"),
        "checks afterwards": tls(own, send=b""),
        "leaves without an alert": leaves_after_hello,
        "no shared cipher": tls(own, ciphers="AES128-SHA"),
        "stalls": plain(hello()[:20]),
        "garbage": plain(b"\x16\x03\x01\x00\x04\x63\x00\x00\x00"),
    }


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("no authority", "untrusted"),
        ("another authority of the same name", "untrusted"),
        ("another host", "untrusted"),
        ("checks afterwards", "closed"),
        ("leaves without an alert", "closed"),
        ("no shared cipher", "protocol"),
        ("stalls", "timeout"),
        ("garbage", "other"),
    ],
)
def test_each_failure_is_counted_and_logged_with_its_cause(name, cause, files, clients, monkeypatch, caplog):
    if cause == "timeout":
        monkeypatch.setattr(listener, "HANDSHAKE_SECONDS", 0.3)
    assert causes(files, clients[name])[1] == {cause: 1}
    assert [(each.cause, "127.0.0.1" in each.message) for each in caplog.records] == [(cause, True)]


def test_an_expired_certificate_is_told_from_an_unknown_one(authority):
    files = authority.files("https", name="old", hosts=["localhost"], made=now() - timedelta(days=2), days=1)
    assert causes(files, tls(files.authorities))[1] == {"expired": 1}


@pytest.mark.parametrize("size", [0, 1 << 20])
def test_plain_http_at_a_port_with_tls_gets_the_remedy(files, size):
    answer, counted = causes(files, plain(b"POST / HTTP/1.1\r\ncontent-length: %d\r\n\r\n" % size + bytes(size)))
    assert answer.startswith(b"HTTP/1.1 400")
    assert b"begin the endpoint with https://" in answer
    assert counted == {"plaintext": 1}


def test_tls_at_a_plain_port_is_logged_with_the_remedy(caplog):
    assert causes(None, tls(None))[1] == {"unexpected-tls": 1}
    assert "Begin its endpoint with http://" in caplog.text


def test_health_checks_and_served_clients_are_no_failures(files):
    assert causes(files, plain(b""), fails=False)[1] == {}
    answer, counted = causes(files, tls(files.authorities), fails=False)
    assert (answer.endswith(b"served"), counted) == (True, {})


def test_a_command_that_tries_both_schemes_is_no_failure():
    def command(port):
        with closing(RouterClient(Endpoint("", "127.0.0.1", port), {})) as client:
            return client.probe().scheme

    assert causes(None, command, fails=False) == ("http", {})


@pytest.mark.parametrize("any_status", [False, True])
def test_a_command_with_the_wrong_scheme_finds_no_router_and_gets_the_remedy(files, any_status):
    def command(port):
        client = RouterClient(Endpoint("http", "127.0.0.1", port), {})
        with closing(client), pytest.raises(NoRouterError) as failure:
            client.probe(any_status=any_status)
        return str(failure.value)

    assert causes(files, command)[0].endswith("begin the endpoint with https://.")


def test_each_cause_is_logged_once_in_an_interval_with_the_number_left_out(caplog):
    now = 0.0
    failures = FailedHandshakes(lambda: now)
    with caplog.at_level(logging.WARNING):
        for step in range(1_001):
            now = step * LOG_INTERVAL_S / 1_000
            failures.add(HandshakeCause.UNTRUSTED, f"10.0.0.{step % 200}")
        failures.add(HandshakeCause.EXPIRED, "10.0.0.1")
    lines = [(each.cause, getattr(each, "omitted", 0)) for each in caplog.records]
    assert lines == [("untrusted", 0), ("untrusted", 999), ("expired", 0)]
