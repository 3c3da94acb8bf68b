"""ListTables."""

from bisect import bisect_right
from collections.abc import Sequence
from typing import Any

import orjson

from trizone.router.access.permissions import on_all_tables
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Immediate, Plan

LIMIT_MAX = 100


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """A page of names from the local catalog."""
    return Immediate(page_of(context.catalog.topology.table_names(), body))


def page_of(names: Sequence[str], body: dict[str, Any]) -> bytes:
    """Return the response with the requested part of the sorted names."""
    after = body.get("ExclusiveStartTableName")
    start = bisect_right(names, after) if after is not None else 0
    page = names[start : start + body.get("Limit", LIMIT_MAX)]
    answer: dict[str, Any] = {"TableNames": page}
    if page and start + len(page) < len(names):
        answer["LastEvaluatedTableName"] = page[-1]
    return orjson.dumps(answer)


SPEC = OperationSpec(plan, on_all_tables)
