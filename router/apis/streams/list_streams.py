"""ListStreams."""

from bisect import bisect_right
from typing import Any

import orjson

from trizone.api.arns import parse_stream_arn
from trizone.api.tables.attachments import all_stream_owners, stream_owners
from trizone.dynamo.table import Table
from trizone.router.access.permissions import on_streams
from trizone.router.core.api import OperationSpec
from trizone.router.core.catalog import unproven
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.streams.identifiers import readable_streams, stream_arn
from trizone.router.tables.table_lookup import own_table_name

STREAMS_MAX = 100


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """List all streams that can be read, or those of one table name, in the order of `_place`."""
    # The table's name and the stream's label.
    start = parse_stream_arn(body["ExclusiveStartStreamArn"])[2:] if "ExclusiveStartStreamArn" in body else None

    async def run() -> bytes:
        if "TableName" in body:
            name = own_table_name(body["TableName"], context.region, context.account_id)
            await _require_news_of(name, context)
            owners = {name: list(stream_owners(context.catalog.topology, name))}
        else:
            await context.catalog.refresh()
            owners = all_stream_owners(context.catalog.topology)
        first_labels = {name: _first_labels(tables) for name, tables in owners.items()}
        found = {
            _place(first_labels[name], name, stream.label): {
                "StreamArn": stream_arn(table, stream, context.region, context.account_id),
                "TableName": name,
                "StreamLabel": stream.label,
            }
            for name, tables in owners.items()
            for table in tables
            for stream in readable_streams(table, context)
        }
        after = _place(first_labels.get(start[0], []), *start) if start else ()
        left = [found[place] for place in sorted(found) if place > after]
        page = left[: body.get("Limit", STREAMS_MAX)]
        more = {"LastEvaluatedStreamArn": page[-1]["StreamArn"]} if len(page) < len(left) else {}
        return orjson.dumps({"Streams": page, **more})

    return Work(run)


async def _require_news_of(name: str, context: RequestContext) -> None:
    """Return once the catalog shows a stream of this table, or is proven to have none. Raises ApiError otherwise."""
    catalog = context.catalog

    def has_stream() -> bool:
        return any(readable_streams(table, context) for table in stream_owners(catalog.topology, name))

    if not (has_stream() or await catalog.prove() or has_stream()):
        raise unproven()


def _first_labels(owners: list[Table]) -> list[str]:
    """Return the sorted labels of the first stream of each of these tables."""
    return sorted(each.streams[0].label for each in owners if each.streams)


def _place(first_labels: list[str], name: str, label: str) -> tuple[str, int, str]:
    """Return a stream's place in the list: by name as in ARNs, the newest table of a name first, and then by label.

    Labels are times. The order does not depend on whether a table or stream still exists, so pages stay correct.
    """
    newer_tables = len(first_labels) - bisect_right(first_labels, label)
    return f"{name}/", newer_tables, label


SPEC = OperationSpec(plan, on_streams)
