"""Gives each SDK call a unique id that its retries share, even if they reach other routers.

An SDK sends one *invocation id* with all attempts of a call, but separate calls can have the same id and body. For a
single write, its partition tells them apart. Transactions, transfers and stacks have no such partition, and use a row
in the *ledger*, the internal table that also records the commits of transactions.
"""

from hashlib import blake2b

from trizone.cluster import ledger
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext


async def with_unique_invocation(context: RequestContext) -> RequestContext:
    """The context with an invocation id that only the attempts of one call share. Raises ApiError.

    A first attempt names its call in the ledger, and a retry takes the latest name. A retry that finds none keeps the
    SDK's id, and so does an unnumbered request. A name is 16 bytes in hexadecimal.
    """
    # Only a first attempt has a nonzero `tag`. A request that is neither that nor a retry is unnumbered.
    if not (context.tag or context.is_retry):
        return context
    table, now_ms = await find_ledger(context), int(context.clock.wall() * 1000)
    # The row's key derives from the SDK's id and the body, so all attempts find the same row.
    key = b"".join(context.operation_id(index).to_bytes(8, "big") for index in range(2))
    name = blake2b(context.request_id.encode(), digest_size=16).digest()
    update = ledger.first_attempt(key, name, now_ms) if context.tag else ledger.later_attempt(key, now_ms)
    # By this operation id, never 0, the ledger applies the update only once, even if the request is replanned.
    once = int.from_bytes(name[:8], "big") or 1
    reply = await context.executor.call(ledger.ledger_call(table, update, once, context.request_id))
    # The row that failed the update's condition, or else the written one. Its `payload` is the call's name.
    row = ledger.conflicting_row(reply) or ledger.row_of(reply.write.attributes)
    return context.with_invocation_id(row.payload.hex()) if row and row.payload else context


async def find_ledger(context: RequestContext) -> Table:
    """The ledger's table; auto-admin makes it when the first request needs it."""
    catalog = context.catalog
    if (table := catalog.topology.internal_table(ledger.PURPOSE)) is None:
        await catalog.refresh()
        table = catalog.topology.internal_table(ledger.PURPOSE)
    return table or await catalog.changes.create_table(ledger.ledger_table(context.clock.wall()))
