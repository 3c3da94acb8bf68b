"""Query: the rows of one partition key, in the order of the sort key.

The key condition becomes a range of *row keys*, the encoded keys by which nodes order rows. The *target* is the table
or index to read, and `target.rows` the table that stores its rows. Usually one call to one partition fills the page.
"""

from functools import partial
from typing import Any

from trizone.api.members import row_range
from trizone.cluster.failures import error_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.capacity import PAGE_BYTES_MAX
from trizone.dynamo.errors import ApiError, in_current_wording, validation
from trizone.dynamo.expressions.key_rules import check_filter_keys, check_key_paths
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import Table
from trizone.router.access.permissions import on_rows
from trizone.router.core.api import OperationSpec
from trizone.router.core.consumed import is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Single, Work
from trizone.router.core.request_weight import FEW_CALLS
from trizone.router.items.selection import check_select, wire_query
from trizone.router.items.tables import with_table
from trizone.router.reads.pages import Page, canonical_start_key
from trizone.router.reads.query_range import QueryRange
from trizone.router.reads.range_reader import first_partition, query_call, read_range
from trizone.router.reads.read_target import ReadTarget, find_target


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a Query request. Raises ApiError."""
    try:
        compiled = compile_request("Query", body)
        start_key = canonical_start_key(body)
    except ApiError as error:
        raise in_current_wording(error) from None
    check_select(body)
    if compiled.key_condition is None:
        raise validation(
            "Either the KeyConditions or KeyConditionExpression parameter must be specified in the request."
        )

    def for_table(table: Table) -> Plan:
        target = find_target(table, body, compiled, context.catalog.topology)
        after = b"" if start_key is None else target.start_row(start_key)
        if target.index is not None:
            target.check_selection(body, compiled)
            target.check_filter(compiled)
        check_key_paths(compiled, table)
        start, end = target.bounds(compiled)
        check_filter_keys(compiled, target.keys)
        query = wire_query(compiled, body)
        query.start, query.end = start, end
        target.complete(query)
        query.reverse = not body.get("ScanIndexForward", True)
        keys = QueryRange(start, end, query.reverse, unique=target.index is None, single=target.has_one_row_per_key)
        query.limit = body.get("Limit", 0)
        query.max_bytes = PAGE_BYTES_MAX
        if after:
            keys.check_start(after)
            query.after = after
        partition = first_partition(context.executor.topology, target.rows, start, end, b"", reverse=False)
        if end > partition.high:
            return Work(partial(_across_partitions, context, query, body, target, keys))
        return Single(
            query_call(context, target.rows, query, partition, brief=is_brief(body)),
            lambda reply: _body(reply, body, target, keys),
        )

    return with_table(context, body["TableName"], for_table)


def _body(reply: storage_pb2.Reply, body: dict[str, Any], target: ReadTarget, keys: QueryRange) -> bytes:
    if reply.HasField("failure"):
        raise error_of(reply.failure)
    # The page needs no limit (0), since the node has applied it.
    page = Page(0)
    page.add(reply.query)
    page.end_in(keys)
    return page.body(body, target)


async def _across_partitions(
    context: RequestContext, query: storage_pb2.Query, body: dict[str, Any], target: ReadTarget, keys: QueryRange
) -> bytes:
    """Read and return a page of a partition key whose rows a split has spread over several partitions."""
    page = Page(query.limit, brief=is_brief(body))
    await read_range(context, target.rows, query, page)
    page.end_in(keys)
    return page.body(body, target)


SPEC = OperationSpec(plan, on_rows, "data", row_range, weight=FEW_CALLS)
