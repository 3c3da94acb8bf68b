"""A client in the simulation: it speaks to any router that lives, and retries as an AWS SDK does."""

import asyncio
from itertools import count
from typing import Any

import orjson

from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.keys import REFUSED
from tests.simulation.workloads.client import Reply
from trizone.api.http.messages import HttpRequest, HttpResponse

TRIES = 4
TIMEOUT_RANGE_S = (0.5, 5.0)
"""Seconds that a try waits for its answer: a length between these for each client call."""
PATIENT_S = 3.0
"""A try that waits less may end during an ordinary failover."""
ONCE_SECONDS = 27.0
PAUSE_MAX = 1.0
_STREAMS = "DynamoDBStreams_20120810"
_SERVICES = dict.fromkeys(("ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"), _STREAMS)
_RETRYABLE = frozenset({"InternalServerError", "ServiceUnavailable", "ThrottlingException"})
_SERVICES |= dict.fromkeys(("RegisterScalableTarget", "PutScheduledAction"), "AnyScaleFrontendService")


class _NoAnswer(Exception):  # noqa: N818
    """The connection broke, or time ran out."""


class SimulatedClient:
    """workloads.client.Client. `loss`: the share of connections that break before or after the request arrives."""

    def __init__(self, cluster: SimulatedCluster, name: str) -> None:
        self.name = name
        self.loss = 0.0
        self.waits_for_keys = True
        """Whether it retries when a key is disabled."""
        self.routers = cluster.routers
        """The routers that it chooses from."""
        self._quiet_until = 0.0
        self._cluster = cluster
        self._random = cluster.random(name)
        self._numbers = count(1)

    def be_quiet(self, seconds: float) -> None:
        """Send nothing new for so long."""
        self._quiet_until = asyncio.get_running_loop().time() + seconds

    async def call(self, operation: str, body: dict[str, Any]) -> Reply | None:
        """The reply; None when no try had a clear one."""
        await asyncio.sleep(max(0.0, self._quiet_until - asyncio.get_running_loop().time()))
        invocation, received = self._request(operation, body)
        timeout_s = self._random.uniform(*TIMEOUT_RANGE_S)
        note = self._cluster.trace.note
        doubtful = False
        for number in range(TRIES):
            last_sent = asyncio.get_running_loop().time()
            try:
                answer = await self._try(numbered(received, number + 1), timeout_s)
            except ConnectionRefusedError as error:
                note(f"{invocation} {error}")
            except _NoAnswer as error:
                note(f"{invocation} no answer: {error}")
                doubtful = True
            else:
                note(f"{invocation} {answer.status} {answer.body.decode()}")
                reply = _reply(answer, doubtful=doubtful, last_sent=last_sent)
                if reply.error not in _RETRYABLE and not (self.waits_for_keys and REFUSED.encode() in answer.body):
                    return reply
                self._cluster.server_errors.append(f"{invocation} {operation} failed: {reply.body}")
                doubtful = True
            await asyncio.sleep(self._random.uniform(0, min(PAUSE_MAX, 0.05 * 2**number)))
        return None

    async def call_once(self, operation: str, body: dict[str, Any]) -> Reply | None:
        """The reply to a single try, which may be any error; None when the connection broke."""
        invocation, received = self._request(operation, body)
        try:
            answer = await self._try(numbered(received, 1), ONCE_SECONDS)
        except ConnectionRefusedError:
            return Reply("ServiceUnavailable")
        except _NoAnswer:
            return None
        self._cluster.trace.note(f"{invocation} {answer.status} {answer.body.decode()}")
        return _reply(answer, doubtful=False, last_sent=0.0)

    def _request(self, operation: str, body: dict[str, Any]) -> tuple[str, HttpRequest]:
        invocation = f"{self.name}-{next(self._numbers)}"
        received = HttpRequest(
            b"POST",
            b"/",
            {
                b"x-amz-target": f"{_SERVICES.get(operation, 'DynamoDB_20120810')}.{operation}".encode(),
                b"amz-sdk-invocation-id": invocation.encode(),
                b"host": b"simulated",
            },
            orjson.dumps(body),
        )
        self._cluster.trace.note(f"{invocation} {operation} {received.body.decode()}")
        return invocation, received

    async def _try(self, received: HttpRequest, timeout_s: float) -> HttpResponse:
        """One request and its answer over a connection that may break. Raises _NoAnswer, ConnectionRefusedError."""
        fate = "whole"
        if self.loss and self._random.random() < self.loss:
            fate = self._random.choice(("request lost", "answer lost"))
        router = self._random.choice([router for router in self.routers if router.ready] or self.routers)
        try:
            async with asyncio.timeout(timeout_s):
                await self._travel()
                if fate == "request lost":
                    raise _NoAnswer(fate)
                answer = await router.request(received)
                await self._travel()
        except (TimeoutError, ConnectionResetError) as error:
            self._cluster.on_try(isinstance(error, TimeoutError) and timeout_s >= PATIENT_S)
            raise _NoAnswer(repr(error)) from error
        self._cluster.on_try(answer.status >= 500)
        if fate == "answer lost":
            raise _NoAnswer(fate)
        return answer

    async def _travel(self) -> None:
        await asyncio.sleep(self._random.uniform(0.0002, 0.001))


def numbered(received: HttpRequest, attempt: int) -> HttpRequest:
    """The request as an SDK's attempt with this number."""
    headers = {**received.headers, b"amz-sdk-request": b"attempt=%d" % attempt}
    return HttpRequest(received.method, received.target, headers, received.body)


def _reply(answer: HttpResponse, *, doubtful: bool, last_sent: float) -> Reply:
    body = orjson.loads(answer.body)
    error = body.get("__type", "").rpartition("#")[2] if answer.status != 200 else ""
    return Reply(error, body, doubtful, last_sent)
