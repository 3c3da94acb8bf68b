"""`trizone table copy`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from typing import Any, NamedTuple

from trizone.client.endpoint_client import EndpointError
from trizone.client.router_client import RouterClient
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.loading.copy_source import CopySource
from trizone.loading.loading import HasItemsError, check_key_types, existing_schema, load_table
from trizone.loading.schema import Schema, schema_of
from trizone.local.progress import clear_progress, replace_line, warn
from trizone.local.terminal import counted, printable


class _Copy(NamedTuple):
    original: str
    name: str
    schema: Schema
    expected: int


def copy_tables(
    source: CopySource, client: RouterClient, tables: Sequence[str], name: str | None, append: bool
) -> None:
    """Copy these tables or all. Each is checked before the first is written. Raises CommandError and ApiError."""
    if name and len(tables) != 1:
        raise CommandError("--name needs exactly one TABLE.")
    with closing(source):
        originals, copies = list(dict.fromkeys(tables)) or source.names(), []
        if not originals:
            raise CommandError(f"{source.endpoint} has no tables{_whose(source)}", code=1)
        try:
            for number, original in enumerate(originals, 1):
                replace_line(f"Checking table {number} of {len(originals)}")
                copies.append(_planned(source, client, original, name or original, append))
        finally:
            clear_progress()
        if source.read_units:
            warn(f"The copy takes up to {counted(source.read_units, 'read unit')} a second; --read-units changes that.")
        _copy_all(source, client, copies, append)


def _whose(source: CopySource) -> str:
    variables = source.identity()
    return (
        f" for the access key {variables['AWS_ACCESS_KEY_ID']} in {variables['AWS_REGION']}. Emulators keep tables by "
        "key and region; name your application's with --from-key and --from-region."
    )


def _planned(source: CopySource, client: RouterClient, original: str, name: str, append: bool) -> _Copy:
    try:
        described = source.describe(original)
    except EndpointError as error:
        if error.kind != "ResourceNotFoundException":
            raise
        raise CommandError(printable(f"{source.endpoint} has no table {original}{_whose(source)}"), code=1) from None
    _check_is_other(client, original, described["Table"])
    expected = described["Table"].get("ItemCount") or 0
    try:
        schema = schema_of(described)
    except (ApiError, ValueError, LookupError, TypeError, AttributeError) as error:
        raise CommandError(printable(f"The schema of {original} at {source.endpoint} is not valid: {error}.")) from None
    try:
        if existing := existing_schema(client, name, schema, append=append):
            check_key_types(name, existing, schema)
            if lacking := sorted(_indexes(schema) - _indexes(existing)):
                warn(f"The table {name} exists, and does not get these indexes of its source: {', '.join(lacking)}.")
            if schema.ttl_attribute not in ("", _ttl_attribute(client, name)):
                warn(f"The table {name} exists, and keeps its own time to live, not {schema.ttl_attribute}.")
    except HasItemsError:
        raise CommandError(f"The table {name} already has items, so nothing was copied; add --append.") from None
    return _Copy(original, name, schema, expected)


def _ttl_attribute(client: RouterClient, name: str) -> str:
    return str(client.call("DescribeTimeToLive", TableName=name)["TimeToLiveDescription"].get("AttributeName", ""))


def _indexes(schema: Schema) -> set[str]:
    return {index.name for index in schema.table.indexes}


def _check_is_other(client: RouterClient, name: str, table: dict[str, Any]) -> None:
    """One server has many addresses, so this asks whether the destination has the very same table."""
    try:
        own = client.call("DescribeTable", TableName=name)["Table"]
    except ApiError as error:
        if error.type in ("ResourceNotFoundException", "ValidationException"):
            return
        raise
    if all(own.get(member) == table.get(member) for member in ("TableId", "TableArn", "CreationDateTime")):
        raise CommandError("--from names the cluster that the copy would write to; name another with --endpoint.")


def _copy_all(source: CopySource, client: RouterClient, copies: Sequence[_Copy], append: bool) -> None:
    for done, copy in enumerate(copies):
        try:
            items = source.items(copy.original)
            count = load_table(client, copy.name, copy.schema, items, append=append, expected=copy.expected)
        except BaseException:
            warn(
                f"The copy stopped at {copy.name}, after {done} of {counted(len(copies), 'table')}. "
                "The source is unchanged; repeat the command with --append to complete the copy."
            )
            raise
        print(f"Copied {counted(count, 'item')} into {copy.name} ({done + 1} of {len(copies)}).", flush=True)
