"""Stands between the test server's port and its clusters during a check: it records requests, and disturbs some.

A check reruns an application's tests in trials, each with a fault at one call site. The monitor records each request
with its reply as an `Exchange`. It asks the trial's `Script` whether to disturb the request, which it does by setting
an ordinary fault just for it.

A tenant is a cluster inside the test server. An `Origin` is a header that names the test and the line of a request.
The script answers with a `Step`: a `fault` for this request alone, a `lasting` fault that stays set afterwards, or
`is_stale` for the one read that should miss a write. An empty `Step()` asks for nothing. A lag is a lasting fault that
makes reads stale, and `Exchange.lag` names the lag that can affect a request, or is "".
"""

import dataclasses
import logging
import time
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any, Final

import msgspec
import orjson
from msgspec.structs import replace

from trizone.api.http.messages import HttpRequest, HttpResponse, Respond
from trizone.api.members import RequestMember
from trizone.cluster.catalog.mappings import HOST_PATH
from trizone.cluster.faults.model import PATH as FAULTS_PATH
from trizone.cluster.net.http_client import HttpClient
from trizone.cluster.runtime.tasks import Tasks
from trizone.dynamo.errors import internal
from trizone.testing.check.model import ONLY_ITEM, STUCK_BATCH, Exchange, Origin, Values
from trizone.testing.check.recording.effects import EffectRecorder
from trizone.testing.check.recording.exchanges import (
    consistent,
    exchange_of,
    items_in_request,
    members_of,
    note_reply,
    values_of,
)
from trizone.testing.check.recording.made_up import page_with_a_copy, unprocessed_reply
from trizone.testing.check.recording.observed_cluster import ObservedCluster, relay, send_to_tenant
from trizone.testing.check.recording.script import Script, Step
from trizone.testing.check.request_shapes import ShapeNames
from trizone.testing.check.search import Plan
from trizone.testing.redirect import ORIGIN_HEADER
from trizone.testing.server.tenant import Tenant, error_response

KEYS_MAX: Final = 200_000
"""How many keys one run may name. Its later requests are served, but neither recorded nor disturbed."""
LAGS: Final = ("stale-reads", "stale-index")
_MAPPING_PATHS: Final = (HOST_PATH.encode(), b"/2015-03-31/event-source-mappings")
_TABLE_CHANGES: Final = ("CreateTable", "UpdateTable", "DeleteTable")

_log = logging.getLogger("trizone.single_process.monitor")  # its released name in JSON logs


class Monitor:
    """A recording proxy for the server's clusters. Call `begin` before each run of the tests, and `end` after it.

    For pytest, a request without an `Origin` is the test's own, and one with a port is relayed to that port.
    """

    def __init__(self, *, is_for_pytest: bool) -> None:
        self.shapes = ShapeNames()
        """Names the sites that have no line."""
        self._is_for_pytest = is_for_pytest
        self._tasks = Tasks()
        self._clusters: dict[Tenant | int, ObservedCluster] = {}  # a test's own cluster is under its port
        self._clients: list[HttpClient] = []
        self._exchanges: list[Exchange] | None = None  # None between runs
        self._scripts: dict[str, Script] = {}  # by test
        self._reads_items = False
        self._effects: EffectRecorder | None = None
        self._has_mappings = False  # whether this run has used Lambda's event source mappings
        self._keys = 0

    def begin(self, plan: Plan, *, reads_items: bool, reads_effects: bool = False) -> None:
        """Start to record. A trial for the test "" concerns all requests.

        With `reads_items`, the monitor also records the written items, and reads them back if necessary. That is
        optional because such a read could use up a fault that a test has set in its own cluster. With
        `reads_effects`, it records the `ItemEffect`s of the application's writes.
        """
        self._scripts = {test: Script(trial) for test, trial in plan.items() if trial is not None}
        self._exchanges = []
        self._reads_items = reads_items
        self._effects = EffectRecorder(is_sample=not self._scripts) if reads_effects else None
        self._has_mappings = False
        self._keys = 0
        self._clusters = {}

    async def end(self) -> list[Exchange]:
        """End the faults, and return the exchanges in the order of their replies."""
        exchanges = self._exchanges or []
        self._exchanges = None
        self._scripts = {}
        for cluster in list(self._clusters.values()):
            await cluster.end_lasting(*cluster.lasting)
        while self._clients:
            await self._clients.pop().aclose()
        self._clusters = {}
        return exchanges

    def handle(self, tenant: Tenant, request: HttpRequest, respond: Respond) -> None:
        """Answer a request for the tenant, at once or later.

        The intake is the server's memory budget for request bodies. A large body counts against it until the tenant
        starts the request, or a relayed one is answered. That cannot deadlock, because the monitor's own requests
        bypass the intake.
        """
        self._tasks.essential(self._serve(tenant, request, respond))

    async def _serve(self, tenant: Tenant, request: HttpRequest, respond: Respond) -> None:
        try:
            respond(await self._answer(tenant, request))
        except Exception:
            _log.exception("request failed")
            respond(error_response(internal()))
        finally:
            request.leave_intake()

    async def _answer(self, tenant: Tenant, request: HttpRequest) -> HttpResponse:
        """Pass the request to its cluster. If it reads or writes items, record it and apply the trial's script."""
        origin = Origin() if self._is_for_pytest else None
        with suppress(KeyError, msgspec.DecodeError):
            origin = msgspec.json.decode(request.headers[ORIGIN_HEADER.encode()], type=Origin)
        if origin is None and b"aws-sdk-js/3" in request.headers.get(b"user-agent", b""):
            origin = Origin(is_unknown=True)  # the hook for Node.js has missed it
        cluster = self._cluster(tenant, origin.port if origin and self._is_for_pytest else 0)
        self._has_mappings |= request.target.startswith(_MAPPING_PATHS)
        if request.target.startswith(FAULTS_PATH.encode()) and request.method != b"GET":
            # While a test has set faults itself, its requests are passed on unrecorded.
            cluster.has_other_faults = request.method == b"PUT"
        service, _, operation = request.headers.get(b"x-amz-target", b"").decode("latin-1").partition(".")
        if operation in _TABLE_CHANGES:
            cluster.key_names = {}
        recorded = self._exchanges
        if recorded is None or cluster.has_other_faults or self._keys >= KEYS_MAX or "Streams" in service:
            return await cluster.send(request)
        body, members = members_of(operation, request.body)
        if not members or not await cluster.describe(each.table for each in members):
            return await cluster.send(request)
        names = cluster.key_names
        exchange = exchange_of(operation, body, members, names, origin)
        exchange.site = exchange.site and self.shapes.name_of(exchange.site)
        if self._has_mappings and not self._is_for_pytest and not exchange.origin.test:
            # A request that belongs to no test is taken for that of a stream's handler.
            exchange.origin = dataclasses.replace(exchange.origin, trigger="mapping")
        self._keys += len(members)
        script = self._scripts.get(exchange.origin.test) or self._scripts.get("")
        step = script.step(exchange, time.monotonic()) if script else Step()
        effects = self._effects
        async with cluster.turn(is_alone=step != Step()):
            if effects and step.rival:
                await effects.write_as_rival(cluster, request, exchange, members, step.rival)
            async with effects.recording(cluster, body, exchange, members) if effects else nullcontext():
                answer = await _disturbed(cluster, request, body, exchange, step)
                note_reply(exchange, answer.status, answer.body, names)
            if self._reads_items and exchange.writes and not exchange.error:
                exchange.after = await _written_items(cluster, exchange, members)
            if script is not None:
                script.answered(exchange)
            recorded.append(exchange)
        return answer

    def _cluster(self, tenant: Tenant, port: int) -> ObservedCluster:
        """Return the test's own cluster at `port`, or the tenant's if the port is 0."""
        cluster = self._clusters.get(port or tenant)
        if cluster is None:
            if port:
                client = HttpClient(f"http://127.0.0.1:{port}")
                self._clients.append(client)
                cluster = ObservedCluster(partial(relay, client))
            else:
                cluster = ObservedCluster(partial(send_to_tenant, tenant))
            self._clusters[port or tenant] = cluster
        return cluster


async def _written_items(
    cluster: ObservedCluster, exchange: Exchange, members: list[RequestMember]
) -> dict[str, Values]:
    """Return the items of a write by key. They are read back unless the request has them whole."""
    if exchange.operation in ("PutItem", "DeleteItem", "BatchWriteItem"):
        return items_in_request(exchange, members)
    written = {key: member for key, member in zip(exchange.keys, members, strict=True) if member.writes}
    items = await cluster.read_items(written.values())
    return dict(zip(written, map(values_of, items), strict=True))


async def _after_only_item(
    cluster: ObservedCluster, request: HttpRequest, body: dict[str, Any], exchange: Exchange
) -> HttpResponse:
    """Serve a page that ends after its first item and a copy of that, or the usual page if it has no such item."""
    answer = await cluster.send(replace(request, body=orjson.dumps(body | {"Limit": 1}), sent=None))
    page = page_with_a_copy(answer.body, cluster.key_names.get(exchange.table, [])) if answer.status == 200 else None
    if page is None:
        return await cluster.send(request)
    exchange.fault = ONLY_ITEM
    return HttpResponse(200, page, answer.request_id)


async def _disturbed(
    cluster: ObservedCluster, request: HttpRequest, body: dict[str, Any], exchange: Exchange, step: Step
) -> HttpResponse:
    """Serve the request as the step demands, and note in the exchange whether a fault has changed the answer."""
    if step.own_reply == ONLY_ITEM:
        return await _after_only_item(cluster, request, body, exchange)
    if step.own_reply == STUCK_BATCH:
        exchange.fault = STUCK_BATCH
        return HttpResponse(200, unprocessed_reply(exchange.operation, body), "")
    if step.lasting is not None:
        if step.lasting.kind in LAGS:
            await cluster.end_lasting(*LAGS)
        if step.lasting.kind not in cluster.lasting:
            cluster.lasting[step.lasting.kind] = await cluster.add_fault(step.lasting)
    if step.fault is not None:
        id_ = await cluster.add_fault(step.fault)
        answer = await cluster.send(request)
        was_hit = await cluster.clear_fault(id_)
        exchange.fault = step.fault.kind if was_hit else ""
        return answer
    if exchange.lag not in cluster.lasting:
        return await cluster.send(request)
    # A lag is in effect, and is meant for one read. Other reads become consistent if they can, and otherwise end it.
    if step.is_stale:
        # Read with and without the lag, to learn whether it has changed the answer.
        answer = await cluster.send(request)
        await cluster.end_lasting(exchange.lag)
        fresh_answer = await cluster.send(request)
        exchange.fault = exchange.lag if fresh_answer.body != answer.body else ""
        return answer
    if exchange.lag == "stale-index":
        await cluster.end_lasting(exchange.lag)
        return await cluster.send(request)
    return await cluster.send(replace(request, body=orjson.dumps(consistent(exchange.operation, body)), sent=None))
