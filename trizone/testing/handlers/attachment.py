"""Finds or creates the event source mapping for a function that runs on the user's machine.

As in Lambda, a mapping connects a table's stream to a function. Routers deliver the batches of ordinary mappings. Those
of a `Local` one are delivered by its owner, the process that holds its lease. All requests raise ApiError.
"""

import json
import os
import re
import secrets
import socket
import zlib
from collections.abc import Mapping, Sequence
from typing import Any, Final, Literal, TypedDict

from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient


class MappingOptions(TypedDict, total=False):
    """The options of Lambda's CreateEventSourceMapping. Times are whole seconds, and -1 means no limit."""

    starting_position: Literal["LATEST", "TRIM_HORIZON"]
    batch_size: int
    batching_window: int
    filters: Sequence[str | Mapping[str, Any]]
    retries: int
    record_age: int
    bisect: bool
    report_item_failures: bool
    parallelization: int
    tumbling_window: int


_MEMBERS: Final = {
    "batch_size": ("BatchSize", 100),
    "batching_window": ("MaximumBatchingWindowInSeconds", 0),
    "retries": ("MaximumRetryAttempts", -1),
    "record_age": ("MaximumRecordAgeInSeconds", -1),
    "bisect": ("BisectBatchOnFunctionError", False),
    "parallelization": ("ParallelizationFactor", 1),
    "tumbling_window": ("TumblingWindowInSeconds", 0),
}
"""For each simple option: its member in Lambda's request, and Lambda's default."""


def members_of(options: MappingOptions) -> dict[str, Any]:
    """Return every request member that an update can change, with Lambda's default where there is no option."""
    filters = options.get("filters", ())
    filters = [filters] if isinstance(filters, str | Mapping) else filters
    patterns = [each if isinstance(each, str) else json.dumps(each) for each in filters]
    return {
        **{member: options.get(name, default) for name, (member, default) in _MEMBERS.items()},
        "FunctionResponseTypes": ["ReportBatchItemFailures"] if options.get("report_item_failures") else [],
        "FilterCriteria": {"Filters": [{"Pattern": each} for each in patterns]} if patterns else {},
    }


def create(router: RouterClient, stream: str, function: str, options: MappingOptions) -> dict[str, Any]:
    """Create a `Local` mapping, which routers do not serve, and return its description."""
    position = options.get("starting_position", "LATEST")
    return MappingClient(router).create(
        EventSourceArn=stream, FunctionName=function, StartingPosition=position, Local=True, **members_of(options)
    )


def find(router: RouterClient, stream: str, function: str) -> dict[str, Any] | None:
    """Return the mapping from this stream to this function, or None."""
    return next(MappingClient(router).listed(EventSourceArn=stream, FunctionName=function), None)


def stream_of(router: RouterClient, table: str, *, enable: bool = False, if_new: bool = False) -> str:
    """Return the ARN of the table's enabled stream, or "".

    With `enable`, a table without one gets one with both images. `if_new` limits that to tables that never had one.
    """
    described = router.call("DescribeTable", TableName=table)["Table"]
    if not described.get("StreamSpecification", {}).get("StreamEnabled"):
        if not enable or (if_new and "LatestStreamArn" in described):
            return ""
        wanted = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
        described = router.call("UpdateTable", TableName=table, StreamSpecification=wanted)["TableDescription"]
    return str(described["LatestStreamArn"])


def table_of(mapping: Mapping[str, Any]) -> str:
    """Return the name of the table that has or had the mapping's stream."""
    return str(mapping["EventSourceArn"].split("/")[1])


def function_of(mapping: Mapping[str, Any]) -> str:
    """Return the name of the mapping's function, with its version or alias."""
    return str(mapping["FunctionArn"].split(":", 6)[-1])


def function_name_for(text: str) -> str:
    """Return a valid function name, such as app-handler for app.handler. A long or unusual text adds a checksum."""
    is_plain = re.fullmatch(r"[A-Za-z0-9_./<>]{1,48}", text)
    name = re.sub(r"[^A-Za-z0-9_]+", "-", text)[-48:].strip("-") or "handler"
    return name if is_plain else f"{name}-{zlib.crc32(text.encode(errors='surrogatepass')):08x}"


def this_process() -> str:
    """Return the prefix of all owner names of this process."""
    return f"{socket.gethostname()}:{os.getpid()}/"


def new_owner() -> str:
    """Return a unique name under which this process can hold a mapping's lease."""
    return this_process() + secrets.token_hex(6)
