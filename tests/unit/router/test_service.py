"""A router over real sockets and an in-memory cluster: when it serves, where, what it counts, and how it ends."""

import asyncio
import json
from typing import Any

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from tests.support.fakes.router import CLUSTER
from tests.support.simulated.machine import SeededRandom
from tests.support.waiting import eventually_async
from tests.unit.router.empty_admin import EmptyAutoAdmin
from trizone.cluster.clients.survey import Survey
from trizone.cluster.net.listener import bind
from trizone.cluster.net.memory_transport import MemoryTransport
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2
from trizone.router.collector import RouterMetrics
from trizone.router.queueing import gathering
from trizone.router.service import ListenError, Router
from trizone.toolkit.client.status_model import status_of

LIST = b"POST / HTTP/1.1\r\nHost: h\r\nX-Amz-Target: DynamoDB_20120810.ListTables\r\nContent-Length: 2\r\n\r\n{}"


@pytest.fixture
async def auto_admin() -> EmptyAutoAdmin:
    return EmptyAutoAdmin()


def router_of(auto_admin: EmptyAutoAdmin, **settings: Any) -> Router:
    """A router that has not started."""
    own = RouterSettings(
        **{"cluster_id": CLUSTER, "listen": "127.0.0.1:0", "auto_admins": (auto_admin.address,), **settings}
    )
    return Router(own, MemoryTransport(auto_admin.network), SystemClock(), SeededRandom(1))


async def connect(address: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    host, _, port = address.rpartition(":")
    return await asyncio.open_connection(host, int(port))


async def ask(address: str, request: bytes = LIST) -> bytes:
    """The whole answer to a request on a connection of its own."""
    reader, writer = await connect(address)
    writer.write(request.replace(b"Host: h", b"Host: h\r\nConnection: close"))
    answer = await asyncio.wait_for(reader.read(), 5)
    writer.close()
    return answer


async def test_it_serves_once_it_has_a_catalog(auto_admin: EmptyAutoAdmin) -> None:
    router = router_of(auto_admin)
    starting = asyncio.create_task(router.start(shared=False))
    await eventually_async(lambda: bool(auto_admin.watchers))
    assert auto_admin.watchers == [router.address]
    with pytest.raises(ConnectionRefusedError):
        await connect(router.address)
    assert not router.ready
    auto_admin.open.set()
    await starting
    assert router.ready
    answer = await ask(router.address)
    assert answer.startswith(b"HTTP/1.1 200 OK\r\n")
    assert json.loads(answer.partition(b"\r\n\r\n")[2]) == {"TableNames": []}
    await router.stop()


@pytest.mark.parametrize(("seconds", "most"), [(0.004, 10), (0.0, 0)])
async def test_windows_are_planned_by_the_unanswered_requests(auto_admin, monkeypatch, seconds, most) -> None:
    def plan(crowds, *_):
        counted.extend(crowds)
        return gathering.WindowPlan()

    counted = []
    monkeypatch.setattr(gathering, "plan_windows", plan)
    monkeypatch.setattr(gathering, "PERIOD_S", -1)
    auto_admin.open.set()
    router = router_of(auto_admin, gather_seconds_max=seconds)
    await router.start(shared=False)
    assert (await ask(router.address, b"GET / HTTP/1.1\r\n\r\n" * 9 + LIST)).count(b"HTTP/1.1 200 OK") == 10
    await router.stop()
    assert max(counted, default=0) == most


async def test_two_routers_share_a_port_and_have_one_each(auto_admin: EmptyAutoAdmin) -> None:
    auto_admin.open.set()
    first = router_of(auto_admin)
    await first.start()
    shared = f"127.0.0.1:{first._listeners[1].port}"
    second = router_of(auto_admin, listen=shared)
    await second.start()
    for address in (first.address, second.address, shared):
        assert b"TableNames" in await ask(address)
    await first.stop()
    for _ in range(10):  # whoever is left has the port
        assert b"TableNames" in await ask(shared)
    await second.stop()


@pytest.mark.parametrize(
    ("settings", "allowed"),
    [
        ({}, b""),
        ({"page_origins": ("https://app.example",)}, b"https://app.example"),
        ({"auth": "warn", "key_file": "k"}, b""),
        ({"auth": "enforce", "key_file": "k"}, b"*"),
    ],
)
async def test_pages_may_call_if_settings_say_so(
    auto_admin: EmptyAutoAdmin, settings: dict[str, Any], allowed: bytes
) -> None:
    auto_admin.open.set()
    router = router_of(auto_admin, **settings)
    await router.start(shared=False)
    answer = await ask(router.address, LIST.replace(b"Host: h", b"Host: h\r\nOrigin: https://app.example"))
    assert answer.partition(b"access-control-allow-origin: ")[2].partition(b"\r\n")[0] == allowed
    assert answer.startswith(b"HTTP/1.1 403") == (not allowed)
    await router.stop()


async def test_a_taken_port_is_told_before_there_is_a_catalog(auto_admin: EmptyAutoAdmin) -> None:
    auto_admin.open.set()
    first = router_of(auto_admin)
    await first.start(shared=False)
    auto_admin.open.clear()
    second = router_of(auto_admin, own_listen=first.address)
    with pytest.raises(OSError, match="in use"):
        await second.start(shared=False)
    await first.stop()


@pytest.mark.parametrize("listen", ["0.0.0.0:1", "192.0.2.1:1", "example.com:1"])
async def test_only_loopback_is_served(auto_admin: EmptyAutoAdmin, listen: str) -> None:
    with pytest.raises(ListenError, match="loopback"):
        await router_of(auto_admin, listen=listen).start()


async def test_stop_finishes_what_is_under_way(auto_admin: EmptyAutoAdmin) -> None:
    auto_admin.open.set()
    router = router_of(auto_admin)
    await router.start(shared=False)
    describe = LIST.replace(b"ListTables", b"DescribeTable").replace(b"Content-Length: 2", b"Content-Length: 19")
    reader, writer = await connect(router.address)
    writer.write(describe[:-2] + b'{"TableName":"abc"}')  # which has to ask auto-admin, who knows no such call
    idle_reader, idle_writer = await connect(router.address)
    await eventually_async(lambda: router.connections == 2 and bool(router._gateway._tasks))
    await router.stop()
    answer = await reader.read()
    assert b"cannot tell whether the requested resource exists" in answer
    assert b"connection: close\r\n" in answer
    assert await idle_reader.read() == b""
    with pytest.raises(ConnectionRefusedError):
        await connect(router.address)
    for each in (writer, idle_writer):
        each.close()


async def test_requests_are_counted_in_the_metrics(auto_admin: EmptyAutoAdmin) -> None:
    auto_admin.open.set()
    router = router_of(auto_admin)
    registry = CollectorRegistry()
    registry.register(RouterMetrics(router))
    await router.start(shared=False)
    await ask(router.address)
    await ask(router.address, LIST.replace(b"{}", b"[]"))
    page = generate_latest(registry).decode()
    assert 'trizone_router_requests_total{error="",operation="ListTables",status="200"} 1.0' in page
    assert 'error="SerializationException",operation="ListTables",status="400"} 1.0' in page
    assert 'trizone_router_request_seconds_count{operation="ListTables"} 2.0' in page
    assert "trizone_router_catalog_version 1.0" in page
    assert 'trizone_router_info{region="us-east-1"} 1.0' in page
    assert 'error="ServiceUnavailable",operation="PutItem",status="503"} 0.0' in page
    assert 'error="InternalServerError",operation="PutItem",status="500"} 0.0' in page
    await router.stop()


@pytest.mark.parametrize(
    ("setting", "requests", "expected"),
    [
        ({"max_headers": 1_000}, [LIST.replace(b"Host: h", b"Host: h\r\nX: " + b"x" * 2_000)], b"HTTP/1.1 400"),
        ({"requests_per_address_per_second": 1}, [LIST] * 3, b"ThrottlingException"),
        ({"console_url": "http://c:1"}, [b"GET / HTTP/1.1\r\nHost: h\r\nAccept: text/html\r\n\r\n"], b"http://c:1"),
    ],
)
async def test_settings_reach_the_http_server(auto_admin, setting, requests, expected) -> None:
    auto_admin.open.set()
    for settings in ({}, setting):
        router = router_of(auto_admin, **settings)
        await router.start(shared=False)
        answers = b"".join([await ask(router.address, each) for each in requests])
        await router.stop()
        assert (expected in answers) == bool(settings)


@pytest.mark.parametrize("setting", ["connections_max", "connections_per_address_max"])
async def test_a_connection_above_the_limit_is_closed(auto_admin, setting) -> None:
    auto_admin.open.set()
    router = router_of(auto_admin, **{setting: 1})
    await router.start(shared=False)
    _, first = await connect(router.address)
    await eventually_async(lambda: router.connections == 1)
    reader, second = await connect(router.address)
    assert (await asyncio.wait_for(reader.read(), 5), router.connections) == (b"", 1)
    first.close()
    second.close()
    await router.stop()


@pytest.mark.parametrize(
    ("own", "shared", "shown"),
    [
        ("127.0.0.1", "127.0.0.1", "127.0.0.1:{0}"),
        ("127.0.0.1", "0.0.0.0", "server:{1}"),
        ("localhost", "[::]", "server:{1}"),
        ("127.0.0.1", "named", "named:{1}"),
        ("0.0.0.0", "named", "server:{0}"),
    ],
)
async def test_status_shows_where_other_machines_reach_it(
    auto_admin: EmptyAutoAdmin, monkeypatch: pytest.MonkeyPatch, own: str, shared: str, shown: str
) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: "server")
    monkeypatch.setattr("trizone.router.service.bind", lambda _, shared: bind("127.0.0.1:0", shared=shared))
    auto_admin.open.set()
    router = router_of(auto_admin, own_listen=f"{own}:0", listen=f"{shared}:0", auth="enforce", key_file="k")
    await router.start()
    ports = [each.port for each in router._listeners]
    await router.stop()
    reply = admin_pb2.StatusReply(routers=[router._record]).SerializeToString()
    status = status_of("", Survey("us-east-1", b"", [], {"a:1": reply}))
    assert status.processes[-1].address == shown.format(*ports)
    assert status.own_addresses == (f"{own}:{ports[0]}",)
