"""Reads the rows of CloudFormation stacks for backups. Routers write them, in `trizone/api/stacks/store.py`.

Stacks are stored in an internal table with the partition key `group` and the sort key `name`. The archive copies each
row's `body` without parsing it.
"""

from base64 import b64decode
from collections.abc import AsyncIterator
from typing import Final

import orjson

from trizone.cluster.archive.stack_copy import StackCopy
from trizone.cluster.internal_rows import PAGE_BYTES, RowCalls
from trizone.cluster.key_range import KeyRange
from trizone.cluster.requests.pages import pages
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.keys import prefix_end, row_key

STACKS: Final = "stacks"
"""Both the label by which the catalog finds the internal table, and the `group` of the rows of undeleted stacks."""
STACK_PREFIX: Final = "stack "
"""A row's name is this and its stack's name."""


async def stack_rows(calls: RowCalls) -> AsyncIterator[StackCopy]:
    """Yield an unencrypted copy of each undeleted stack, by name, reading a page at a time. Raises ApiError."""
    if (table := calls.topology.internal_table(STACKS)) is None:
        return
    start = row_key(table.keys, table.attribute_types, {"group": {"S": STACKS}, "name": {"S": STACK_PREFIX}})
    async for page in pages(calls, lambda: table, KeyRange(start, prefix_end(start)), _query):
        for item in orjson.loads(b"[%b]" % page.reply.query.items):
            yield StackCopy(item["name"]["S"].removeprefix(STACK_PREFIX), b64decode(item["body"]["B"]))


def _query(keys: KeyRange) -> storage_pb2.Query:
    return storage_pb2.Query(start=keys.low, end=keys.high, max_bytes=PAGE_BYTES, consistent=True, unmetered=True)
