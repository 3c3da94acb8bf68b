"""Finds or creates the mapping for a function that runs outside the routers. All requests raise ApiError."""

from __future__ import annotations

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


def members_of(options: MappingOptions) -> dict[str, Any]:
    """Every member that an update can change, with Lambda's default where there is no option."""
    filters = options.get("filters", ())
    filters = [filters] if isinstance(filters, str | Mapping) else filters
    patterns = [each if isinstance(each, str) else json.dumps(each) for each in filters]
    return {
        **{member: options.get(name, default) for name, (member, default) in _MEMBERS.items()},
        "FunctionResponseTypes": ["ReportBatchItemFailures"] if options.get("report_item_failures") else [],
        "FilterCriteria": {"Filters": [{"Pattern": each} for each in patterns]} if patterns else {},
    }


def create(router: RouterClient, stream: str, function: str, options: MappingOptions) -> dict[str, Any]:
    """A new mapping that routers leave alone."""
    position = options.get("starting_position", "LATEST")
    return MappingClient(router).create(
        EventSourceArn=stream, FunctionName=function, StartingPosition=position, Local=True, **members_of(options)
    )


def find(router: RouterClient, stream: str, function: str) -> dict[str, Any] | None:
    """The mapping from this stream to this function."""
    return next(MappingClient(router).listed(EventSourceArn=stream, FunctionName=function), None)


def stream_of(router: RouterClient, table: str, *, enable: bool = False, if_new: bool = False) -> str:
    """The ARN of the table's enabled stream, or "". With `enable`, a table without one gets one with both images.

    `if_new` spares a table whose stream somebody has disabled.
    """
    described = router.call("DescribeTable", TableName=table)["Table"]
    if not described.get("StreamSpecification", {}).get("StreamEnabled"):
        if not enable or (if_new and "LatestStreamArn" in described):
            return ""
        wanted = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
        described = router.call("UpdateTable", TableName=table, StreamSpecification=wanted)["TableDescription"]
    return str(described["LatestStreamArn"])


def table_of(mapping: Mapping[str, Any]) -> str:
    """The name of the table that has or had the mapping's stream."""
    return str(mapping["EventSourceArn"].split("/")[1])


def function_of(mapping: Mapping[str, Any]) -> str:
    """With its version or alias."""
    return str(mapping["FunctionArn"].split(":", 6)[-1])


def function_name_for(text: str) -> str:
    """A valid name, such as app-handler for app.handler. A checksum stands for what a name cannot hold."""
    is_plain = re.fullmatch(r"[A-Za-z0-9_./<>]{1,48}", text)
    name = re.sub(r"[^A-Za-z0-9_]+", "-", text)[-48:].strip("-") or "handler"
    return name if is_plain else f"{name}-{zlib.crc32(text.encode(errors='surrogatepass')):08x}"


def this_process() -> str:
    """How an owner's name begins."""
    return f"{socket.gethostname()}:{os.getpid()}/"


def new_owner() -> str:
    """A name for a lease that was never used."""
    return this_process() + secrets.token_hex(6)
