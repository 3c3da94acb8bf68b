"""The routes by which a router runs operators' commands for a client that has only the endpoint."""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

import msgspec

from trizone.api.http.messages import HttpRequest
from trizone.cluster.catalog.splits import SPLIT_METHOD
from trizone.cluster.clients.command_route import PATH
from trizone.cluster.clients.commands import (
    AcknowledgeEvents,
    AdminCommand,
    AdminConnection,
    ChangeUpgrade,
    DetachTable,
    DiscardStreams,
    ManageNodes,
    ReadJob,
    ReportDamage,
    RetireProcesses,
    SplitPartition,
    ThrottleTable,
    Throttling,
)
from trizone.cluster.security.access import ROUTER, may_call
from trizone.cluster.security.sigv4 import Request
from trizone.dynamo.errors import ApiError, validation
from trizone.router.access.guard import Guard
from trizone.router.admin.changes import command_change
from trizone.router.admin.routes import AdminRoute, refuse_web_pages

RELAYED: Final[tuple[type[AdminCommand[Any]], ...]] = (
    Throttling,
    ThrottleTable,
    SplitPartition,
    ReadJob,
    ManageNodes,
    DetachTable,
    ChangeUpgrade,
    AcknowledgeEvents,
    DiscardStreams,
    ReportDamage,
    RetireProcesses,
)
"""None of them reads or changes users."""
_INSTEAD: Final = "name the cluster with --config or --data"
SPLIT_NEEDS_OPERATOR: Final = "mutual TLS a split needs the operator's certificate"


def may_order_splits(*, has_role: bool) -> bool:
    """Return whether auto-admin takes a split from this router, which calls it under its own certificate."""
    return not has_role or may_call(ROUTER, SPLIT_METHOD)


def command_routes(connect: Callable[[], AdminConnection], guard: Guard | None, *, has_role: bool) -> list[AdminRoute]:
    """One route for each command. `has_role`: a certificate limits this process to the calls of a router."""

    async def serve(kind: type[AdminCommand[Any]], request: HttpRequest) -> bytes:
        refuse_web_pages(request, "run commands")
        if kind is ManageNodes:
            _require_signature(guard, request, "Managing nodes")
        if kind is ChangeUpgrade and guard is not None:
            _require_signature(guard, request, "Holding or finishing an upgrade")
        if kind is AcknowledgeEvents and guard is not None:
            _require_signature(guard, request, "Acknowledging a warning")
        if kind is RetireProcesses and guard is not None:
            _require_signature(guard, request, "Retiring a process")
        if kind is SplitPartition and not may_order_splits(has_role=has_role):
            raise validation(f"With {SPLIT_NEEDS_OPERATOR}; {_INSTEAD}")
        try:
            command = msgspec.json.decode(request.body, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise validation(f"The command is not valid: {error}") from None
        if isinstance(command, DetachTable) and command.unsafe and guard is not None:
            _require_signature(guard, request, "Detaching a table")
        try:
            return msgspec.json.encode(await connect().run(command))
        except ApiError as error:  # as one type, which the client does not take for a refusal of its credentials
            raise error if error.status >= 500 else validation(error.message) from None

    def route_of(kind: type[AdminCommand[Any]]) -> AdminRoute:
        change_of = partial(command_change, kind.__name__)
        return AdminRoute(PATH + kind.__name__, partial(serve, kind), methods=(b"PUT",), change_of=change_of)

    return list(map(route_of, RELAYED))


def _require_signature(guard: Guard | None, received: HttpRequest, action: str) -> None:
    """Raise ApiError unless an admin has signed the request. `guard` is None if auth is off.

    The gateway's check is not enough: under auth = off and warn it lets everybody pass.
    """
    if guard is None:
        raise validation(f'With auth = "off" a router cannot recognize an admin, so it manages no nodes; {_INSTEAD}')
    request = Request(received.method, received.target, received.headers, received.body)
    account = guard.authenticate(request, received.address, received.secure).account
    if account is None or not account.admin:
        raise ApiError("AccessDeniedException", f"{action} needs an admin's signature")
