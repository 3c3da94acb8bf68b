"""Scan: the rows of a table, or of one segment of it, page by page.

Rows are ordered by the hash of their partition key, and a segment is a range of those hashes. The *target* is the table
or index to read, and `target.rows` the table that stores its rows.
"""

from typing import Any

from trizone.api.members import row_range
from trizone.cluster.key_range import KeyRange
from trizone.dynamo.errors import ApiError, in_current_wording
from trizone.dynamo.expressions.key_rules import check_key_paths
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import Table
from trizone.router.access.permissions import on_rows
from trizone.router.core.api import OperationSpec
from trizone.router.core.consumed import is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.core.request_weight import WEIGHT_MIN, Weight
from trizone.router.items.selection import check_select, wire_query
from trizone.router.items.tables import with_table
from trizone.router.reads.pages import Page, canonical_start_key, check_start_in_segment, segment_hashes, segment_of
from trizone.router.reads.range_reader import read_range
from trizone.router.reads.read_target import find_target


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a Scan request. Raises ApiError."""
    try:
        compiled = compile_request("Scan", body)
        segment, total = segment_of(body)
        start_key = canonical_start_key(body)
    except ApiError as error:
        raise in_current_wording(error) from None
    check_select(body)
    query = wire_query(compiled, body)

    def for_table(table: Table) -> Plan:
        target = find_target(table, body, compiled, context.catalog.topology)
        check_key_paths(compiled, table)
        target.complete(query)
        if start_key is not None:
            query.after = target.start_row(start_key, scan=True)
            check_start_in_segment(query.after, segment, total)
        target.check_selection(body, compiled)
        keys = KeyRange.of_hashes(*segment_hashes(segment, total))
        query.start, query.end = keys.low, keys.high

        async def run() -> bytes:
            page = Page(body.get("Limit", 0), brief=is_brief(body))
            await read_range(context, target.rows, query, page)
            return page.body(body, target)

        return Work(run)

    return with_table(context, body["TableName"], for_table)


# In the router's queue, a Scan weighs at least as much as four small requests.
SPEC = OperationSpec(plan, on_rows, "data", row_range, weight=Weight(minimum=4 * WEIGHT_MIN))
