"""Ends a page of Query, Scan or SELECT early, for the faults short-page and empty-page.

Both give a key to continue from, so a client that follows the keys still gets every item once.
"""

from base64 import b64decode, b64encode
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from decimal import Context, Decimal
from typing import Any, Final

import orjson

from trizone.api.table_names import table_name
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.values import Item, canonical_item
from trizone.router.core.context import RequestContext
from trizone.router.reads.read_target import find_target

NEARBY_VALUES: Final = 1_000
"""How many values of a partition key are tried for one whose hash lies just before a row's."""
_NUMBERS: Final = Context(prec=38, Emin=-93, Emax=125)

type Execute = Callable[[dict[str, Any]], Awaitable[bytes]]
"""Runs a request as if there were no faults. Raises ApiError."""


async def short_page(body: dict[str, Any], response: bytes, rows: int | None, execute: Execute) -> bytes | None:
    """Return the page with only its first `rows` rows, or half of them. None if it has fewer than two."""
    page = orjson.loads(response)
    read = page.get("ScannedCount", len(page.get("Items", ())))
    return await execute(body | {"Limit": min(rows or read // 2, read - 1)}) if read > 1 else None


async def empty_page(body: dict[str, Any], context: RequestContext, execute: Execute) -> bytes | None:
    """Return a page without items whose key lies before the first match. None if there is no row, or no such key.

    The page reads as if the filter had removed one row. Unless it has really removed the first, the key is invented.
    """
    page = orjson.loads(await execute(body | {"Limit": 1}))
    if "LastEvaluatedKey" not in page:
        return None
    if page["Count"]:
        if (key := await _key_before(page["LastEvaluatedKey"], body, context, execute)) is None:
            return None
        page |= {"Count": 0, "LastEvaluatedKey": key} | ({"Items": []} if "Items" in page else {})
    return orjson.dumps(page)


async def _key_before(first: Item, body: dict[str, Any], context: RequestContext, execute: Execute) -> Item | None:
    """Invent a start key from which the request's next row is `first`. Return None if none is found.

    It varies each attribute of `first`, takes the closest variant that is read earlier, and verifies it with a real
    read. The request's own start key is ruled out, since the client would make no progress.
    """
    table = context.catalog.table(table_name(body["TableName"]))
    target = find_target(table, body, compile_request(context.operation, body), context.catalog.topology)
    keys: dict[bytes, Item] = {}
    for name, value in first.items():
        for nearby in _nearby(value):
            with suppress(ApiError):  # too long, or beyond the range of numbers
                key = canonical_item(first | {name: nearby})
                keys[target.start_row(key)] = key
    row, is_forward = target.start_row(first), body.get("ScanIndexForward", True)
    earlier = [each for each in keys if each != row and (each < row) == is_forward]
    if not earlier:
        return None
    key = keys[max(earlier) if is_forward else min(earlier)]
    if key == canonical_item(body.get("ExclusiveStartKey") or {}):
        return None
    with suppress(ApiError):  # the key lies outside the request's key condition or segment
        if orjson.loads(await execute(body | {"Limit": 1, "ExclusiveStartKey": key})).get("LastEvaluatedKey") == first:
            return key
    return None


def _nearby(value: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield values just below and just above a key attribute's, and then others, for keys that are ordered by hash."""
    ((type_, text),), others = value.items(), NEARBY_VALUES
    if type_ == "N":
        steps = (Decimal("-1e-9"), Decimal("1e-9"), *map(Decimal, range(1, others + 1)))
        yield from ({"N": str(_NUMBERS.add(Decimal(text), step))} for step in steps)
    elif type_ == "S":
        # Lower the last character and append a high one. If it cannot be lowered safely, drop it.
        below = chr(ord(text[-1]) - 1) + "~" if " " < text[-1] < "\ud800" else ""
        yield from ({"S": each} for each in (text[:-1] + below, f"{text} ", *(f"{text}{n}" for n in range(others))))
    else:
        data = b64decode(text)
        lower = data[:-1] + (bytes((data[-1] - 1, 255)) if data[-1] else b"")
        for each in (lower, data + b"\0", *(data + b"%d" % n for n in range(others))):
            yield {"B": b64encode(each).decode()}
