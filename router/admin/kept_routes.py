"""Serves a router's recent slow and failed requests and its audit records, and lists the cluster's routers.

Each router keeps only its own records, so a tool gets the list of routers and then collects from each.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress

import msgspec

from trizone.api.http.messages import HttpRequest
from trizone.cluster.clients.survey import TIMEOUT_S, connected_routers
from trizone.cluster.monitoring.audit import AuditLog
from trizone.cluster.monitoring.kept_requests import (
    AUDIT_PATH,
    REQUESTS_PATH,
    ROUTERS_PATH,
    KeptPage,
    KeptQuery,
    KeptRequests,
    RouterIdentity,
)
from trizone.cluster.monitoring.request_feed import WATCH_ACTION
from trizone.cluster.net.transport import Transport
from trizone.cluster.security.sigv4 import Request
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire.common_pb2 import RouterRecord
from trizone.router.access.guard import Guard
from trizone.router.admin.routes import AdminRoute


def kept_routes(
    settings: RouterSettings,
    transport: Transport,
    own: RouterRecord,
    guard: Guard | None,
    kept: KeptRequests,
    audit: AuditLog,
) -> list[AdminRoute]:
    """Return the routes. `own` is this router's record, whose addresses are set once it listens."""

    def page(received: HttpRequest, select: Callable[[KeptQuery], Sequence[object]]) -> bytes:
        query, router = KeptQuery.from_target(received.target), _identity(own)
        # `seen` lists the tags, that is the ids, of the routers whose records the client already has.
        records = [] if router.tag in query.seen.split(",") else list(select(query))
        return msgspec.json.encode(KeptPage(router, records))

    async def routers(_received: HttpRequest) -> bytes:
        records = await _listed_routers(transport, settings)
        return msgspec.json.encode(None if records is None else list(map(_identity, records)))

    async def requests(received: HttpRequest) -> bytes:
        request = Request(received.method, received.target, received.headers, received.body)
        # A test of whether the sender may read a table's data; None if it may read all.
        may_read = guard.table_filter(request, received.address, received.secure) if guard else None
        return page(received, lambda query: kept.select(query, may_read))

    async def changes(received: HttpRequest) -> bytes:
        return page(received, lambda _: audit.records())

    return [
        AdminRoute(AUDIT_PATH, changes, is_prefix=True),
        AdminRoute(ROUTERS_PATH, routers, action=WATCH_ACTION),
        AdminRoute(REQUESTS_PATH, requests, is_prefix=True, action=WATCH_ACTION),
    ]


async def _listed_routers(transport: Transport, settings: RouterSettings) -> list[RouterRecord] | None:
    """Return the routers that auto-admin's leader lists, or None.

    No member gets more than `TIMEOUT_S`, whatever the `timer_scale`, because commands wait only a little longer.
    """

    async def ask(member: str) -> list[RouterRecord] | None:
        with suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                return await connected_routers(transport, settings.cluster_id, [member])
        return None

    answers = await asyncio.gather(*map(ask, settings.auto_admins))
    return next((each for each in answers if each is not None), None)


def _identity(record: RouterRecord) -> RouterIdentity:
    return RouterIdentity(record.name, record.address, record.advertised, record.pid)
