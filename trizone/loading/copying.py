"""Copies tables, with their schemas, from another DynamoDB endpoint."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from trizone.client.endpoint_client import EndpointError
from trizone.client.router_client import RouterClient
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError, suppress_api_errors
from trizone.errors import CommandError
from trizone.loading.copy_source import CopySource
from trizone.loading.loading import (
    ROUND_WRITES,
    BatchedWrite,
    HasItemsError,
    check_key_types,
    existing_schema,
    write_items,
)
from trizone.loading.schema import create_table, schema_of
from trizone.local.progress import NO_STATUS, ProgressCallback, ProgressEvent
from trizone.local.terminal import counted
from trizone.router.jobs.bulk_writes import put_of


class CopyOptions(NamedTuple):
    """No `tables` stands for all of the source's. `name` renames the copy of a single table."""

    tables: Sequence[str] = ()
    name: str | None = None
    append: bool = False


class _TablePlan(NamedTuple):
    original: str
    name: str
    schema: TableSpec
    expected_items: int


def copy_tables(
    source: CopySource, client: RouterClient, options: CopyOptions, on_progress: ProgressCallback
) -> dict[str, int]:
    """Check all tables, copy them, and return the number of items by copy. Raises CommandError and ApiError."""
    if options.name and len(options.tables) != 1:
        raise CommandError("--name needs exactly one TABLE.")
    if not (originals := list(dict.fromkeys(options.tables)) or source.names()):
        raise CommandError(f"{source.endpoint} has no tables{_whose(source)}", code=1)
    plans, copied = list[_TablePlan](), dict[str, int]()
    try:
        for number, original in enumerate(originals, 1):
            on_progress(ProgressEvent("status", f"Checking table {number} of {len(originals)}"))
            plans.append(_plan(source, client, original, options, on_progress))
    finally:
        on_progress(NO_STATUS)
    if source.read_units:
        rate = counted(source.read_units, "read unit")
        on_progress(ProgressEvent("warning", f"The copy takes up to {rate} a second; --read-units changes that."))
    for plan in plans:
        try:
            copied[plan.name] = _copy_table(source, client, plan, options, on_progress)
        except BaseException:
            stopped = f"The copy stopped at {plan.name}, after {len(copied)} of {counted(len(plans), 'table')}."
            advice = "The source is unchanged; repeat the command with --append to complete the copy."
            on_progress(ProgressEvent("warning", f"{stopped} {advice}"))
            raise
        items = counted(copied[plan.name], "item")
        on_progress(ProgressEvent("step", f"Copied {items} into {plan.name} ({len(copied)} of {len(plans)})."))
    return copied


def _whose(source: CopySource) -> str:
    variables = source.identity()
    return (
        f" for the access key {variables['AWS_ACCESS_KEY_ID']} in {variables['AWS_REGION']}. Emulators keep tables by "
        "key and region; name your application's with --from-key and --from-region."
    )


def _plan(
    source: CopySource, client: RouterClient, original: str, options: CopyOptions, on_progress: ProgressCallback
) -> _TablePlan:
    """Read a table's schema from the source, and check that its copy may be written."""
    name = options.name or original
    try:
        described = source.describe(original)
    except EndpointError as error:
        if error.kind != "ResourceNotFoundException":
            raise
        raise CommandError(f"{source.endpoint} has no table {original}{_whose(source)}", code=1) from None
    _check_is_other(client, original, described["Table"])
    try:
        schema = schema_of(described)
    except (ApiError, ValueError, LookupError, TypeError, AttributeError) as error:
        raise CommandError(f"The schema of {original} at {source.endpoint} is not valid: {error}.") from None
    try:
        existing = existing_schema(client, name, schema, append=options.append)
    except HasItemsError:
        raise CommandError(f"The table {name} already has items, so nothing was copied; add --append.") from None
    if existing:
        check_key_types(name, existing, schema)
        if lacking := ", ".join(sorted(schema.indexes.keys() - existing.indexes.keys())):
            warning = f"The table {name} exists, and does not get these indexes of its source: {lacking}."
            on_progress(ProgressEvent("warning", warning))
        if schema.ttl_attribute not in ("", _ttl_attribute(client, name)):
            warning = f"The table {name} exists, and keeps its own time to live, not {schema.ttl_attribute}."
            on_progress(ProgressEvent("warning", warning))
    return _TablePlan(original, name, schema, described["Table"].get("ItemCount") or 0)


def _ttl_attribute(client: RouterClient, name: str) -> str:
    return str(client.call("DescribeTimeToLive", TableName=name)["TimeToLiveDescription"].get("AttributeName", ""))


def _check_is_other(client: RouterClient, name: str, table: dict[str, Any]) -> None:
    """Refuse to copy a table onto itself. A server has many addresses, so this compares the tables' identities."""
    with suppress_api_errors("ResourceNotFoundException", "ValidationException"):
        own = client.call("DescribeTable", TableName=name)["Table"]
        if all(own.get(member) == table.get(member) for member in ("TableId", "TableArn", "CreationDateTime")):
            raise CommandError("--from names the cluster that the copy would write to; name another with --endpoint.")


def _copy_table(
    source: CopySource, client: RouterClient, plan: _TablePlan, options: CopyOptions, on_progress: ProgressCallback
) -> int:
    """Create the table if necessary, put the source's items, and return their number."""
    # Earlier tables may have taken hours, so the checks are repeated.
    if existing := existing_schema(client, plan.name, plan.schema, append=options.append):
        check_key_types(plan.name, existing, plan.schema)
    else:
        create_table(client, plan.name, plan.schema)
    table, count = (existing or plan.schema).table, 0

    def puts() -> Iterator[BatchedWrite]:
        nonlocal count
        for count, item in enumerate(source.items(plan.original), 1):
            if count < ROUND_WRITES or count % ROUND_WRITES == 0:  # a limited copy may read one item a minute
                on_progress(ProgressEvent("status", f"{count:,} items", count / max(1, plan.expected_items)))
            yield BatchedWrite(plan.name, put_of(table, item))

    write_items(client, [plan.name], puts(), on_progress)
    return count
