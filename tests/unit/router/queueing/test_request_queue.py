"""The queue between the HTTP parser and the gateway, under virtual time."""

import asyncio
import gzip
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from tests.support.operations import OPERATIONS
from tests.support.simulated.virtual_loop import run_virtual
from trizone.api.http.bodies import encode
from trizone.api.http.buffers import UnsentReplies
from trizone.api.http.messages import NO_REPLY, HttpRequest, HttpResponse
from trizone.cluster.runtime.step_runner import StepRunner
from trizone.router.queueing.fair_queue import FLOW_WEIGHT, WAITING_BYTES_MAX
from trizone.router.queueing.request_queue import CALM_REQUESTS, REQUESTS_MAX, RequestQueue

MIB = 1 << 20


def request(operation="GetItem", table="flood", padding=0, **headers):
    body = b'{"RequestItems":{"%b":0},"TableName":"%b","x":"%b"}' % (table.encode(), table.encode(), b"x" * padding)
    named = {name.replace("_", "-").encode(): value for name, value in headers.items()}
    return HttpRequest(b"POST", b"/", {b"x-amz-target": b"DynamoDB_20120810." + operation.encode(), **named}, body)


class Router:
    """A queue whose requests stay in flight until the test finishes them."""

    def __init__(self):
        self.running, self.refused, self.answers, self.replies = [], [], [], UnsentReplies(MIB)
        clock = SimpleNamespace(boottime=asyncio.get_running_loop().time)
        self.queue = RequestQueue(
            self.handle,
            clock,
            self.running.__len__,
            self.replies,
            weights={f"DynamoDB_20120810.{name}".encode(): each.spec.weight for name, each in OPERATIONS.items()},
            steps=StepRunner(clock),
            wait_seconds=20,
            body_max=16 * MIB,
        )

    def handle(self, received, respond):
        if received.body == b"broken":
            raise ValueError
        if received.is_refused:
            self.refused.append(received)
            respond(HttpResponse(503, b"", ""))
        else:
            self.running.append((received, respond))

    async def send(self, *requests):
        for each in requests:
            self.queue.add(each, self.answers.append)
        await asyncio.sleep(0.001)

    async def finish(self, count, reply_bytes=2):
        for _ in range(count):
            self.running.pop(0)[1](HttpResponse(200, bytes(reply_bytes), ""))
        await asyncio.sleep(0.001)

    def runs(self, wanted):
        return any(each is wanted for each, _ in self.running)


def virtual(test):
    async def main():
        await test(Router())

    return lambda: run_virtual(main())


@virtual
async def test_requests_are_handled_in_order_in_the_next_iteration_even_if_one_fails(router):
    first, broken, last = request(), request(), request()
    broken.body = b"broken"
    for each in (first, broken, last):
        router.queue.add(each, router.answers.append)
    assert not router.running
    await asyncio.sleep(0)
    assert [id(each) for each, _ in router.running] == [id(first), id(last)]
    assert router.answers == [NO_REPLY]


@virtual
async def test_a_full_batch_is_handled_at_once(router):
    for _ in range(REQUESTS_MAX + 1):
        router.queue.add(request(), router.answers.append)
    assert len(router.running) == REQUESTS_MAX


@pytest.mark.parametrize(
    ("operation", "padding"), [("GetItem", 0), ("Scan", 0), ("PutItem", 100_000), ("BatchWriteItem", 100_000)]
)
def test_a_flood_waits_and_other_requests_pass_it(operation, padding):
    async def flood(router):
        await router.send(*(request(operation, padding=padding) for _ in range(450)))
        assert len(router.running) <= CALM_REQUESTS + 256
        assert router.queue.fair.waiting == 450 - len(router.running)
        others = [request(table="other"), request("DeleteItem"), request(operation, "other", padding)]
        await router.send(*others)
        assert all(map(router.runs, others))
        while router.running:
            await router.finish(len(router.running))
        assert [answer.status for answer in router.answers] == [200] * 453

    virtual(flood)()


@virtual
async def test_fewer_run_at_once_when_replies_are_large(router):
    await router.send(request("Scan"))
    await router.finish(1, MIB)
    await router.send(*(request("Scan") for _ in range(100)))
    assert len(router.running) == FLOW_WEIGHT // MIB


@virtual
async def test_a_request_that_has_waited_too_long_is_refused_and_never_starts(router):
    await router.send(*(request("PutItem", padding=MIB) for _ in range(45)))
    await asyncio.sleep(19)
    assert not router.refused
    await router.finish(1)
    started = len(router.running)
    await asyncio.sleep(1.2)
    assert len(router.refused) == 44 - started > 0
    await router.finish(started)
    assert not router.running
    assert router.queue.refused["waited"] == len(router.refused)


@virtual
async def test_a_request_learns_how_long_it_has_waited(router):
    late = request("PutItem", padding=MIB)
    await router.send(request("PutItem", padding=FLOW_WEIGHT))
    await router.send(late)
    await asyncio.sleep(0.3)
    await router.finish(1)
    assert router.runs(late)
    assert late.waited == pytest.approx(0.3, abs=0.01)


@virtual
async def test_past_its_bound_a_flow_is_refused_at_once_and_others_are_not(router):
    body = request("PutItem", padding=MIB).body
    flood = [request("PutItem") for _ in range(WAITING_BYTES_MAX // MIB)]
    for each in flood:
        each.body = body
    await router.send(*flood, other := request("PutItem", "other", MIB))
    assert len(router.refused) == len(flood) // 2 == router.queue.refused["full"]
    assert router.runs(other)


@virtual
async def test_a_waiting_request_whose_client_has_left_never_starts(router):
    gone = request("PutItem", padding=MIB)
    await router.send(request("PutItem", padding=FLOW_WEIGHT))
    await router.send(gone)
    gone.has_left = True
    await asyncio.sleep(0.1)
    await router.finish(1)
    assert not router.running
    assert router.queue.refused["gone"] == 1


@virtual
async def test_requests_stuck_on_one_partition_do_not_hold_up_the_table(router):
    await router.send(*(request() for _ in range(CALM_REQUESTS + 256)), late := request())
    assert not router.runs(late)
    await asyncio.sleep(0.7)
    assert router.runs(late)


@virtual
async def test_heavy_requests_wait_while_clients_do_not_read_their_replies(router):
    router.replies.hold(reader := Mock(unwritten_bytes=int), 2 * MIB, 0)
    await router.send(first := request("Scan"), scan := request("Scan"), get := request())
    assert (router.runs(first), router.runs(scan), router.runs(get)) == (True, False, True)
    router.replies.hold(reader, 0, 0)
    await asyncio.sleep(0.2)
    assert router.runs(scan)


@virtual
async def test_a_compressed_request_weighs_what_it_inflates_to(router):
    plain = request("PutItem", padding=FLOW_WEIGHT).body
    packed = [request("PutItem", content_encoding=b"gzip") for _ in range(3)]
    for each, body in zip(packed, (gzip.compress(plain, 1), gzip.compress(plain, 1), b"no gzip"), strict=True):
        each.body = body
    await router.send(*packed)
    assert [each.body == plain for each, _ in router.running] == [True]
    assert [answer.status for answer in router.answers] == [500]


@virtual
async def test_a_burst_of_compressed_requests_waits_compressed(router):
    packed = gzip.compress(request("PutItem", padding=2 * MIB).body, 1)
    burst = [request("PutItem", content_encoding=b"gzip") for _ in range(40)]
    for each in burst:
        each.body = packed
    await router.send(*burst)
    assert sum(each.sent is not None for each in burst) <= 12
    while router.running:
        await router.finish(len(router.running))
    assert [answer.status for answer in router.answers] == [200] * 40


@virtual
async def test_a_large_reply_is_compressed_once_and_in_later_iterations(router):
    asking = request("BatchGetItem")
    asking.headers[b"accept-encoding"] = b"gzip"
    await router.send(asking)
    body = b"".join(b"%d," % number for number in range(500_000))
    router.running.pop()[1](HttpResponse(200, body, ""))
    assert (router.answers, asking.is_answered) == ([], True)
    await router.send()
    head, sent = encode(router.answers[0], asking.headers, b"", b"")
    assert (head.count(b"content-encoding: gzip"), gzip.decompress(sent) == body) == (1, True)
