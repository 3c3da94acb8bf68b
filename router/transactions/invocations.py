"""Tells apart SDK calls with equal invocation ids and bodies, for requests that no single partition decides."""

from __future__ import annotations

from hashlib import blake2b

from trizone.cluster import ledger
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext


async def with_unique_invocation(context: RequestContext) -> RequestContext:
    """The context with an invocation id that only the attempts of one call share. Raises ApiError.

    A first attempt names its call in the ledger, and a retry takes the latest name. A retry that finds none keeps the
    SDK's id, which its first attempt may have used on an older router. Unnumbered requests keep it too. A name is 16
    bytes in hexadecimal.
    """
    if not (context.tag or context.is_retry):
        return context
    table, now_ms = await find_ledger(context), int(context.clock.wall() * 1000)
    key = b"".join(context.operation_id(index).to_bytes(8, "big") for index in range(2))
    name = blake2b(context.request_id.encode(), digest_size=16).digest()
    update = ledger.first_attempt(key, name, now_ms) if context.tag else ledger.later_attempt(key, now_ms)
    once = int.from_bytes(name[:8], "big") or 1  # also when the request is planned again
    reply = await context.executor.call(ledger.ledger_call(table, update, once, context.request_id))
    row = ledger.conflicting_row(reply) or ledger.row_of(reply.write.attributes)
    return context.with_invocation_id(row.payload.hex()) if row and row.payload else context


async def find_ledger(context: RequestContext) -> Table:
    """The ledger's table; auto-admin makes it when the first request needs it."""
    catalog = context.catalog
    if (table := catalog.topology.internal_table(ledger.PURPOSE)) is None:
        await catalog.refresh()
        table = catalog.topology.internal_table(ledger.PURPOSE)
    return table or await catalog.changes.create_table(ledger.ledger_table(context.clock.wall()))
