"""Runs `trizone trigger list`, `failures` and `delete`.

A *mapping* is Lambda's event source mapping, which connects a table's stream to a function. Its *owner* is the process
that currently delivers its records.
"""

import argparse
import json
import time
from typing import Any

from trizone.cli.first_region import first_region
from trizone.dynamo.errors import suppress_api_errors
from trizone.errors import CommandError
from trizone.testing.handlers.attachment import function_of, table_of
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.target import locate
from trizone.toolkit.terminal.tables import RED, YELLOW, Styled, print_table


def list_mappings(arguments: argparse.Namespace) -> None:
    """Print all mappings. With --json, each has Lambda's members and those of its status."""
    with routers_of(first_region(arguments)).api() as router:
        client = MappingClient(router)
        found = []
        for mapping in _selected(client):
            with suppress_api_errors("ResourceNotFoundException"):  # it may be deleted meanwhile
                found.append(mapping | client.status(mapping["UUID"]))
    if arguments.json:
        print(json.dumps(found, indent=2))
    else:
        columns = ("table", "function", "state", "lag", "handled", "dropped", "owner", "uuid", "last error")
        print_table(columns, map(_row, found), if_empty="There is no trigger.")


def list_failures(arguments: argparse.Namespace) -> None:
    """Print the records that mappings have dropped. With --json, they are as Lambda sends them to a destination."""
    with routers_of(first_region(arguments)).api() as router:
        client = MappingClient(router)
        mappings = _selected(client, arguments.name, arguments.function)
        found = [(mapping, failure) for mapping in mappings for failure in client.failures(mapping["UUID"])]
    found.sort(key=lambda each: each[1]["timestamp"], reverse=True)
    if arguments.json:
        print(json.dumps([failure for _, failure in found], indent=2))
    else:
        columns = ("time", "table", "function", "records", "calls", "reason", "shard", "first record", "error")
        print_table(columns, (_failure_row(*each) for each in found), if_empty="No record was dropped.")


def delete_mapping(arguments: argparse.Namespace) -> None:
    """Delete the one mapping that the options name."""
    with routers_of(locate(arguments)).api() as router:
        client = MappingClient(router)
        found = _selected(client, arguments.name, arguments.function)
        mapping, *others = found
        if others:
            names = ", ".join(f"{each['UUID']} ({function_of(each)})" for each in found)
            raise CommandError(f"The table has several mappings; name one by --function or by its UUID: {names}.")
        client.delete(mapping["UUID"])
    print(f"Deleted the mapping from {table_of(mapping)} to {function_of(mapping)}.")


def _selected(client: MappingClient, name: str | None = None, function: str | None = None) -> list[dict[str, Any]]:
    """Return the mappings that match `name` (a table or a UUID) and `function`.

    Raises CommandError if either is given and no mapping matches.
    """
    found = [
        each
        for each in client.listed()
        if name in (None, each["UUID"], table_of(each)) and function in (None, function_of(each))
    ]
    if not found and (name, function) != (None, None):
        wanted = " and ".join(repr(each) for each in (name, function) if each is not None)
        raise CommandError(f"No mapping fits {wanted}; see trizone trigger list.", code=1)
    return sorted(found, key=lambda each: (table_of(each), function_of(each), each["EventSourceArn"]))


def _row(each: dict[str, Any]) -> tuple[object, ...]:
    lag = each["LagSeconds"]
    error = each["LastError"]
    if error and each["LastErrorTime"]:
        error = f"{time.strftime('%Y-%m-%d %H:%M:%S', time.localtime(each['LastErrorTime']))} {error}"
    if each["State"] == "Enabled" and not each["OwnerIsAlive"]:
        if each["Owner"]:
            error = "Its owner saves no checkpoints: it has died, or the disks are full"
        elif "lambda_endpoint" in each["LastProcessingResult"]:
            error = each["LastProcessingResult"].removeprefix("PROBLEM: ")
    return (
        table_of(each),
        function_of(each),
        _state(each),
        "unknown" if lag is None else f"{lag:.1f} s",
        each["RecordsHandled"],
        each["RecordsDropped"],
        each["Owner"].partition("/")[0] if each["OwnerIsAlive"] else "",
        each["UUID"],
        error,
    )


def _state(each: dict[str, Any]) -> Styled:
    if each["State"] != "Enabled":
        return Styled(each["State"].lower(), YELLOW)
    if not each["OwnerIsAlive"]:
        return Styled("not running", YELLOW)
    return Styled("failing", RED) if each["LastProcessingResult"].startswith("PROBLEM") else Styled("running", "")


def _failure_row(mapping: dict[str, Any], failure: dict[str, Any]) -> tuple[object, ...]:
    request = failure["requestContext"]
    batch = failure["DDBStreamBatchInfo"]
    return (
        failure["timestamp"],
        table_of(mapping),
        function_of(mapping),
        batch["batchSize"],
        request["approximateInvokeCount"],
        request["condition"],
        batch["shardId"],
        batch["startSequenceNumber"],
        failure["error"],
    )
