"""Reads table schemas, creates tables from them, and detects that a table was recreated under the same name.

A *schema file* holds the merged responses of DescribeTable, ListTagsOfResource and DescribeTimeToLive.
"""

import json
from pathlib import Path
from typing import Any, Final

from trizone.api.shapes.model import shapes
from trizone.cluster.runtime.text_files import decode_text, read_limited
from trizone.dynamo.definition.members import attribute_definitions, key_schema
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.table import KeySchema
from trizone.errors import CommandError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

SCHEMA_FILE: Final = "table.json"


def describe_fully(client: RouterClient, name: str) -> dict[str, Any]:
    """Return the content of a schema file. Raises ApiError."""
    described = client.call("DescribeTable", TableName=name)
    pages = client.pages("ListTagsOfResource", "NextToken", {"ResourceArn": described["Table"].get("TableArn", name)})
    tags = [tag for page in pages for tag in page.get("Tags") or ()]
    return described | {"Tags": tags} | client.call("DescribeTimeToLive", TableName=name)


def identity_of(table: dict[str, Any]) -> str:
    """Return an identity that distinguishes tables of the same name. Some emulators give no TableId."""
    return f"{table.get('TableId', '')} {table.get('CreationDateTime', '')}"


def is_still_table(table: dict[str, Any], identity: str) -> bool:
    """Return whether a described table still has the identity that `identity_of` gave earlier in the same run.

    A TableId decides by itself, because many versions of ScyllaDB report the current time as the time of creation.
    """
    if table.get("TableId"):
        return identity.startswith(f"{table['TableId']} ")
    return identity == identity_of(table)


def table_id(client: RouterClient, name: str) -> str:
    """Return the TableId, which distinguishes a table from another one of the same name. Raises ApiError."""
    return str(client.call("DescribeTable", TableName=name)["Table"].get("TableId", ""))


def check_same_table(client: RouterClient, name: str, expected_id: str) -> None:
    """Raise CommandError if the name now belongs to another table, and ApiError if it belongs to none."""
    if table_id(client, name) != expected_id:
        raise _created_again(name)


def check_identity(client: RouterClient, name: str, identity: str) -> None:
    """Do what `check_same_table` does, by the result of `identity_of`, which also suits a server without TableIds."""
    if not is_still_table(client.call("DescribeTable", TableName=name)["Table"], identity):
        raise _created_again(name)


def _created_again(name: str) -> CommandError:
    return CommandError(f"The table {name} was deleted and created again meanwhile.", code=1)


def read_schema(path: Path) -> TableSpec:
    """Read a schema file. Raises CommandError and OSError."""
    try:
        content = json.loads(decode_text(read_limited(path)))
    except (ValueError, RecursionError) as error:
        raise CommandError(f"The schema {path} is not valid: {error}.") from None
    return checked_schema(content, str(path))


def checked_schema(content: Any, place: str) -> TableSpec:
    """Convert a table's description or a CreateTable request. Raises CommandError, which names its origin `place`."""
    try:
        return schema_of(content)
    except (ValueError, ApiError) as error:
        raise CommandError(f"The schema {place} is not valid: {error}.") from None
    except LookupError, TypeError, AttributeError, RecursionError:
        raise CommandError(f"{place} is neither the output of DescribeTable nor the input of CreateTable.") from None


def schema_of(content: dict[str, Any]) -> TableSpec:
    """Convert a table's description or a CreateTable request. It raises what `TableSpec.from_json` does."""
    return TableSpec.from_json(content, shapes()["CreateTable"].validate)


def schema_with_keys(types: dict[str, str]) -> TableSpec:
    """Return an on-demand table with this partition key and, if there are two, this sort key. Raises ApiError."""
    names = tuple(types)
    keys = key_schema(KeySchema(names[:1], names[1:]))
    return schema_of({"KeySchema": keys, "AttributeDefinitions": attribute_definitions(types)})


def warn_of_omitted(name: str, schema: TableSpec, on_progress: ProgressCallback) -> None:
    """Name the settings in a schema that the new table does not get, if there are any."""
    if schema.omitted:
        text = f"The table {name} does not get these settings of its schema: {', '.join(schema.omitted)}."
        on_progress(ProgressEvent("warning", text))


def create_table(client: RouterClient, name: str, schema: TableSpec) -> None:
    """Create the table, wait for it, and set its time to live. Raises ApiError."""
    if schema.defect:
        raise validation(f"The schema of {name} is not valid: {schema.defect}")
    client.create_and_wait(schema.request | {"TableName": name})
    if schema.ttl_attribute:
        wanted = {"Enabled": True, "AttributeName": schema.ttl_attribute}
        client.call("UpdateTimeToLive", TableName=name, TimeToLiveSpecification=wanted)
