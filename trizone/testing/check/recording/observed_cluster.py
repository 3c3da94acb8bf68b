"""Lets the monitor of a check read a cluster's items and set its faults, through public routes alone.

The monitor (`monitor.py`) records the requests of an application's tests, and injects faults into some. The cluster is
either a tenant, which runs in the test server, or a `trizone.Cluster` that a test has started in its own process.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Any, Final

import msgspec
import orjson

from trizone.api.http.messages import JSON, NO_REPLY, HttpRequest, HttpResponse
from trizone.api.members import RequestMember
from trizone.api.shapes.model import DYNAMODB_TARGET
from trizone.cluster.faults.model import PATH, Fault, FaultStatus
from trizone.cluster.net.http_client import HttpClient, HttpError
from trizone.dynamo.values import Item
from trizone.testing.server.tenant import Tenant

RELAY_TIMEOUT_S: Final = 900.0
"""Longer than any delay that a fault can add. The client has its own timeout."""
type Send = Callable[[HttpRequest], Awaitable[HttpResponse]]


async def send_to_tenant(tenant: Tenant, request: HttpRequest) -> HttpResponse:
    """Send the request to a cluster of this server, and return its response."""
    answer = asyncio.Future[HttpResponse]()
    tenant.handle(request, lambda response: None if answer.done() else answer.set_result(response))
    return await answer


async def relay(client: HttpClient, request: HttpRequest) -> HttpResponse:
    """Send the request to a test's own `Cluster`. If that fails, return NO_REPLY, which closes the connection."""
    headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in request.headers.items()}
    headers = {name: value for name, value in headers.items() if value.isascii() and value.isprintable()}
    headers.pop("content-length", None)
    headers["host"] = client.authority  # the client has signed this one
    try:
        answer = await client.request(
            request.method.decode(), request.target.decode(), headers, request.body, RELAY_TIMEOUT_S
        )
    except HttpError:
        return NO_REPLY
    return HttpResponse(answer.status, answer.body, answer.headers.get("x-amzn-requestid", ""))


class ObservedCluster:
    """The monitor's view of one cluster. `send` passes a request on."""

    def __init__(self, send: Send) -> None:
        self.send = send
        self._admission = asyncio.Lock()
        self._running = 0
        self._is_idle = asyncio.Event()
        self.key_names: dict[str, list[str]] = {}
        """By table, the names of its key attributes. Each global index has an empty entry under "table/index"."""
        self.lasting: dict[str, int] = {}
        """The ids of the faults that outlast a request, by kind."""
        self.has_other_faults = False
        """Whether the tests have set faults, which the monitor's own requests would use up."""

    @asynccontextmanager
    async def turn(self, *, is_alone: bool) -> AsyncIterator[None]:
        """Hold a lock for one request: an exclusive one if it `is_alone`, and else a shared one.

        A request with a fault runs alone, because the fault hits whichever request comes next.
        """
        async with self._admission:
            if is_alone:
                if self._running:
                    await self._is_idle.wait()
                yield
                return
            self._running += 1
            self._is_idle.clear()
        try:
            yield
        finally:
            self._running -= 1
            if not self._running:
                self._is_idle.set()

    async def describe(self, tables: Iterable[str]) -> bool:
        """Add the tables to `key_names`, and return whether all exist."""
        for name in set(tables).difference(self.key_names):
            reply = await self._call("DescribeTable", {"TableName": name})
            table = reply.get("Table")
            if table is None:
                return False
            self.key_names[name] = [each["AttributeName"] for each in table["KeySchema"]]
            self.key_names |= {f"{name}/{each['IndexName']}": [] for each in table.get("GlobalSecondaryIndexes", ())}
        return True

    async def read_items(self, members: Iterable[RequestMember]) -> list[Item]:
        """Return the stored items, with an empty one for each that is missing. Its table may have been deleted."""
        requests = [self._addressing(each) | {"ConsistentRead": True} for each in members]
        replies = await asyncio.gather(*(self._call("GetItem", each) for each in requests))
        return [each.get("Item", {}) for each in replies]

    async def store(self, member: RequestMember, item: Item) -> None:
        """Replace the member's item, or delete it if `item` is empty."""
        if item:
            await self._call("PutItem", {"TableName": member.table, "Item": item})
        else:
            await self._call("DeleteItem", self._addressing(member))

    def _addressing(self, member: RequestMember) -> dict[str, Any]:
        key = {name: member.attributes.get(name) for name in self.key_names.get(member.table, ())}
        return {"TableName": member.table, "Key": key}

    async def add_fault(self, fault: Fault) -> int:
        """Set a fault, and return its id, or 0 if the cluster refuses it."""
        statuses = await self._faults(b"PUT", "", msgspec.json.encode(fault))
        return statuses[0].id if statuses else 0

    async def clear_fault(self, id_: int) -> bool:
        """End a fault, and return whether it has affected a request."""
        return bool(id_) and any(each.hits for each in await self._faults(b"DELETE", f"/{id_}"))

    async def end_lasting(self, *kinds: str) -> None:
        """End the lasting faults of these kinds."""
        for kind in kinds:
            await self.clear_fault(self.lasting.pop(kind, 0))

    async def _faults(self, method: bytes, suffix: str, body: bytes = b"") -> list[FaultStatus]:
        answer = await self.send(HttpRequest(method, (PATH + suffix).encode(), {}, body))
        return msgspec.json.decode(answer.body, type=list[FaultStatus]) if answer.status == 200 else []

    async def _call(self, operation: str, body: dict[str, Any]) -> dict[str, Any]:
        headers = {b"x-amz-target": f"{DYNAMODB_TARGET}.{operation}".encode(), b"content-type": JSON}
        answer = await self.send(HttpRequest(b"POST", b"/", headers, orjson.dumps(body)))
        return dict(orjson.loads(answer.body)) if answer.status == 200 else {}
