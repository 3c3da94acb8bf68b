"""Looks at each table definition that a cluster has refused, and notes its corrections for the run's summary.

A lenient server also sends the corrected definition, and answers with that result. So a request that the cluster
accepts is never changed, and the rules are not even imported before the first refusal.
"""

import asyncio
import hashlib
import re
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import unquote

import orjson
from msgspec.structs import replace

from trizone.api.http.messages import HttpRequest, HttpResponse, Respond
from trizone.dynamo.errors import ApiError
from trizone.dynamo.reasons import REASON_HEADER, Reason
from trizone.testing.redirect import SITE_HEADER
from trizone.testing.server.tenant import Tenant

if TYPE_CHECKING:
    from trizone.testing.server.repair_rules import Repair

OPERATIONS: Final = (b".CreateTable", b".UpdateTable")
KEPT_MAX: Final = 200
TEXT_MAX: Final = 2_000
BODY_BYTES_MAX: Final = 1 << 20
_REFUSED: Final = re.compile(rb'"__type": ?"[^"]*#(?:Validation|LimitExceeded)Exception"')
_BUSY: Final = f"{REASON_HEADER}: {Reason.BUSY}\r\n".encode()
type _Send = Callable[[Tenant, HttpRequest, Respond], None]


class LaxDefinitions:
    """The definitions that moto accepts and DynamoDB refuses. With `repairs`, it has `send` pass on corrected ones.

    `lines` has a line for each. Its key leaves out the table's name, which fixtures often draw anew for each test.
    """

    def __init__(self, send: _Send, *, repairs: bool) -> None:
        self.repairs = repairs
        self.lines: dict[str, str] = {}
        self._send = send

    async def reconsider(self, tenant: Tenant, request: HttpRequest, refusal: HttpResponse) -> HttpResponse:
        """Return the answer to a refused CreateTable or UpdateTable."""
        if not _REFUSED.search(refusal.body) or len(request.body) > BODY_BYTES_MAX:
            return refusal
        with suppress(ApiError, orjson.JSONDecodeError, orjson.JSONEncodeError):
            body = orjson.loads(request.body)
            if repair := await _repair_of(tenant, request, body, refusal):
                answer = await self._apply(tenant, request, repair) if self.repairs else refusal
                if answer.status == 200 or not self.repairs:
                    self._note(request, body, repair)
                return answer
        return refusal

    async def _apply(self, tenant: Tenant, refused: HttpRequest, repair: Repair) -> HttpResponse:
        """Send the repair's requests until one fails, and return the last answer. Raises ApiError."""
        from trizone.testing.server.repaired_indexes import set_projections, show_projections, wait_for_indexes

        name = _table_name(repair.requests[0])
        if not _is_create(refused):
            await wait_for_indexes(tenant, name)
        for body in repair.requests:
            answered: asyncio.Future[HttpResponse] = asyncio.get_running_loop().create_future()
            request = replace(refused, body=orjson.dumps(body), sent=None, release=None, is_answered=False)
            self._send(tenant, request, answered.set_result)
            answer = await asyncio.shield(answered)
            if answer.status != 200:
                return answer
            if not _is_create(refused):
                await wait_for_indexes(tenant, name)  # in moto they are ready at once, and the next change needs that
        if repair.projections:
            await set_projections(tenant, name, repair.projections, is_new=_is_create(refused))
            if not answer.is_compressed:
                answer.body = show_projections(answer.body, repair.projections)
        return answer

    def _note(self, request: HttpRequest, body: dict[str, Any], repair: Repair) -> None:
        site, _, fixture = unquote(request.headers.get(SITE_HEADER.encode(), b"").decode("latin-1")).partition("\n")
        identity = orjson.dumps([site, body.get("KeySchema"), body.get("AttributeDefinitions"), repair.corrections])
        place = f"{site} (from {fixture})" if fixture else site
        subject = ", ".join(filter(None, (place, f"table {_table_name(body)}")))
        if len(self.lines) < KEPT_MAX:
            line = f"{subject}: {'; '.join(repair.corrections)}."
            self.lines.setdefault(hashlib.sha256(identity).hexdigest(), line[:TEXT_MAX])


async def _repair_of(tenant: Tenant, request: HttpRequest, body: object, refusal: HttpResponse) -> Repair | None:
    """Return the repair of the request's body, if there is one. Raises ApiError if it updates a missing table."""
    from trizone.testing.server.repair_rules import repaired

    if not isinstance(body, dict) or not isinstance(body.get("TableName"), str):
        return None
    if _is_create(request):
        return repaired(body)
    table = (await tenant.services()).router.catalog.table(_table_name(body))
    return repaired(body, table, was_busy=_BUSY in refusal.lines)


def _is_create(request: HttpRequest) -> bool:
    return request.headers[b"x-amz-target"].endswith(b".CreateTable")


def _table_name(body: dict[str, Any]) -> str:
    """Return the name of a request's table, which it may give as an ARN."""
    return str(body["TableName"]).rpartition(":table/")[2]
