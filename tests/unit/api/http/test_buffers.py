"""Large bodies wait in their sockets, and replies to slow readers are bounded."""

import asyncio
from typing import Any, cast

import pytest

from tests.support.fakes.router_http import Client, FakeTransport, post
from tests.support.simulated.virtual_loop import run_virtual
from trizone.api.http.buffers import SLOW_READER_SECONDS, UnsentReplies
from trizone.api.http.connection import HALF_CLOSED_TIMEOUT_S, HttpConnection
from trizone.api.http.messages import HttpResponse, may_be_retry

MIB = 1 << 20
LARGE = post(bytes(MIB))
FIRST = 16 << 10


def connect(client, data=b""):
    connection, transport = HttpConnection(client.server), FakeTransport()
    connection.connection_made(cast(Any, transport))
    connection.data_received(data)
    return connection, transport


def test_large_bodies_are_read_in_turn_and_smaller_ones_pass():
    client = Client(hold=True, bodies_max=8 * MIB)
    (first, first_socket), (second, second_socket) = connect(client, LARGE[:FIRST]), connect(client, LARGE[:FIRST])
    assert (first_socket.reading, second_socket.reading) == (True, False)
    assert len(first.get_buffer(-1)) > len(client.connection.get_buffer(-1)) == FIRST
    assert connect(client, post(bytes(100_000))[:FIRST])[1].reading
    client.send(post(b"small"))
    first.data_received(LARGE[FIRST:])
    assert not second_socket.reading, "the first request has not started yet"
    client.clock.now += 1.5
    client.received[1].leave_intake()
    assert second_socket.reading
    second.data_received(LARGE[FIRST:])
    assert [(len(each.body), each.waited) for each in client.received] == [(5, 0), (MIB, 0), (MIB, 1.5)]


@pytest.mark.parametrize("failure", ["stalls", "leaves"])
def test_a_client_that_does_not_send_its_body_loses_its_room(failure):
    client = Client(bodies_max=8 * MIB)
    (first, _), (_, waiting) = connect(client, LARGE[:FIRST]), connect(client, LARGE[:FIRST])
    if failure == "leaves":
        first.connection_lost(None)
    else:
        client.pass_time(2)
    assert waiting.reading


def test_a_body_that_has_waited_too_long_is_discarded_and_the_connection_stays():
    client = Client(bodies_max=8 * MIB, wait_seconds=1)
    connect(client, LARGE[:FIRST])
    before = client.server.intake.arriving
    client.send(LARGE[:FIRST])
    client.pass_time(1)
    assert client.transport.reading
    client.send(LARGE[FIRST:-1])
    assert client.server.intake.arriving <= 2 * before
    client.send(LARGE[-1:] + post(b"next"))
    assert [each.is_refused for each in client.received] == [True, False]
    assert client.received[1].body == b"next"


def test_one_new_body_at_a_time_passes_those_that_have_waited_long():
    client = Client(bodies_max=8 * MIB)
    sockets = [connect(client, LARGE[:FIRST])[1] for _ in range(2)]
    client.clock.now += 2
    sockets += [connect(client, LARGE[:FIRST])[1] for _ in range(2)]
    assert [each.reading for each in sockets] == [True, False, True, False]


def test_the_wait_does_not_count_as_the_clients_slowness():
    client = Client(bodies_max=8 * MIB, request_seconds=1)
    connect(client, LARGE[:FIRST])
    client.send(LARGE[:FIRST])
    client.pass_time(2)
    assert (client.transport.reading, client.transport.closed) == (True, False)


def test_a_stall_of_the_router_neither_admits_more_bodies_nor_drops_their_senders():
    client = Client(bodies_max=8 * MIB, request_seconds=5)
    sockets = [connect(client, LARGE[:FIRST])[1] for _ in range(2)]
    client.clock.now += 11
    client.server.tick(stalled_s=10)
    assert [(each.reading, each.closed) for each in sockets] == [(True, False), (False, False)]
    client.pass_time(5)
    assert (sockets[0].aborted, sockets[1].reading) == (True, True)


def test_past_the_bound_a_body_is_refused_at_once():
    client = Client(bodies_max=MIB)
    sockets = [connect(client, LARGE[:FIRST])[1] for _ in range(100)]
    assert client.server.intake.arriving <= MIB // 2
    assert sockets[-1].written.startswith(b"HTTP/1.1 503 ")
    assert b"overloaded; try again. The request was refused" in sockets[-1].written
    assert not sockets[10].written
    client.send(post())
    assert client.answer.status == 200


def test_a_large_chunked_body_waits_too():
    client = Client(bodies_max=8 * MIB)
    connect(client, LARGE[:FIRST])
    client.send(b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n20000\r\n" + bytes(0x20000))
    assert not client.transport.reading


def slow_reader(client, size):
    connection, transport = connect(client, post())
    connection.pause_writing()
    client.responds[-1](HttpResponse(200, bytes(size), ""))
    return connection, transport


def test_slow_readers_are_disconnected_oldest_first_and_only_for_room():
    client = Client(hold=True, replies=UnsentReplies(2 * MIB))
    sockets = [slow_reader(client, MIB)[1] for _ in range(2)]
    client.pass_time(SLOW_READER_SECONDS)
    assert not any(each.aborted for each in sockets)
    last, last_socket = slow_reader(client, MIB)
    client.pass_time(1)
    assert [each.aborted for each in (*sockets, last_socket)] == [True, False, False]
    last.resume_writing()
    assert client.server.replies.size == MIB


def test_a_client_that_keeps_reading_is_not_disconnected():
    client = Client(hold=True, replies=UnsentReplies(MIB))
    (_, reading), (_, stalled) = slow_reader(client, MIB), slow_reader(client, 2 * MIB)
    for left in range(10, 0, -1):
        reading.unwritten = left
        client.pass_time(1)
    assert (reading.aborted, stalled.aborted) == (False, True)


def test_replies_never_take_more_than_their_hard_bound():
    client = Client(hold=True, replies=UnsentReplies(MIB))
    sockets = [slow_reader(client, MIB)[1] for _ in range(10)]
    assert [each.aborted for each in sockets] == [True] * 7 + [False] * 3


def test_replies_behind_an_unanswered_request_count():
    client = Client(hold=True)
    client.send(post() * 2)
    client.respond(1, bytes(MIB))
    assert client.server.replies.size == MIB
    client.respond(0, b"{}")
    assert client.server.replies.size == 0


@pytest.mark.parametrize("end", ["reset", "closed"])
def test_only_the_unanswered_requests_of_a_client_that_has_gone_are_abandoned(end):
    async def main():
        client = Client(hold=True)
        client.send(post(b"1") + post(b"2"))
        client.respond(1, b"{}")
        if end == "reset":
            client.connection.connection_lost(ConnectionResetError())
        else:
            client.connection.eof_received()
            await asyncio.sleep(HALF_CLOSED_TIMEOUT_S / 2)
            assert not client.abandoned, "it may only have stopped sending"
            await asyncio.sleep(HALF_CLOSED_TIMEOUT_S)
        assert [(each.body, each.has_left) for each in client.abandoned] == [(b"1", True)]

    run_virtual(main())


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ({}, False),
        ({b"amz-sdk-invocation-id": b"a", b"amz-sdk-request": b"attempt=1"}, False),
        ({b"amz-sdk-invocation-id": b"a", b"amz-sdk-request": b"ttl=20261225T000000Z; attempt=1; max=3"}, False),
        ({b"amz-sdk-invocation-id": b"a", b"amz-sdk-request": b"attempt=10; max=10"}, True),
        ({b"amz-sdk-invocation-id": b"a"}, True),
        ({b"aws-sdk-invocation-id": b"a", b"aws-sdk-retry": b"0/0"}, False),
        ({b"aws-sdk-invocation-id": b"a", b"aws-sdk-retry": b"10/250"}, True),
        ({b"aws-sdk-invocation-id": b"a", b"aws-sdk-retry": b"unknown"}, True),
        ({b"aws-sdk-invocation-id": b"a"}, True),
    ],
)
def test_an_sdks_later_attempts_are_recognised(headers, expected):
    assert may_be_retry(headers) is expected


@pytest.mark.parametrize(("is_router_stalled", "is_dropped"), [(True, False), (False, True)])
def test_a_router_notices_its_own_stall(is_router_stalled, is_dropped):
    async def run():
        loop, client = asyncio.get_running_loop(), Client(request_seconds=5)
        client.clock.boottime = loop.time
        client.server.tick()
        client.server()  # starts the timer
        _, socket = connect(client, LARGE[:FIRST])
        if is_router_stalled:
            loop._now += 10
        else:
            await asyncio.sleep(10)
        await asyncio.sleep(2)
        return socket.aborted

    assert run_virtual(run()) == is_dropped
