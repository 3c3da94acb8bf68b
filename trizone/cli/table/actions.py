"""`trizone table describe` and `trizone table delete`, which use DynamoDB's API with the caller's permissions."""

import argparse
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import Any, NoReturn

from trizone.api.http.messages import IGNORE_INDEX_BUILDS_HEADER
from trizone.cli.first_region import first_region
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.destination import server_kind
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import locate
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.tables import print_table
from trizone.toolkit.terminal.text import confirm_loss, printable

INDEX_KINDS = {"GlobalSecondaryIndexes": "global", "LocalSecondaryIndexes": "local", "VectorIndexes": "vector"}


def describe_table(arguments: argparse.Namespace) -> None:
    """Print a table's settings and indexes. The JSON merges DescribeTable, DescribeTimeToLive and the tags."""
    with routers_of(first_region(arguments)).api() as client:
        table = described_table(client, arguments.table)
        described: dict[str, Any] = {"Table": table}
        denied: list[str] = []
        with _optional("time to live", denied):
            described |= client.call("DescribeTimeToLive", TableName=arguments.table)
        with _optional("tags", denied):
            tags = client.listed("ListTagsOfResource", "Tags", "NextToken", ResourceArn=table["TableArn"])
            described["Tags"] = list(tags)
    if arguments.json:
        print_json(described)
    else:
        _print_description(described)
    if denied:
        raise CommandError(f"The description lacks the {' and the '.join(denied)}, because access was denied.", code=1)


@contextmanager
def _optional(part: str, denied: list[str]) -> Iterator[None]:
    """Go on without a part of the description. Each needs its own permission, and a table that is ready."""
    try:
        yield
    except ApiError as error:
        if error.type == "AccessDeniedException":
            denied.append(part)


def _print_description(described: dict[str, Any]) -> None:
    table = described["Table"]
    spec = TableSpec.from_request(table | table.get("BillingModeSummary", {}))
    print_table(("table", printable(spec.name)), _settings(described, spec))
    if spec.indexes:
        print()
        print_table(("index", "kind", "status", "partition key", "sort key", "projection"), _indexes(table, spec))


def delete_table(arguments: argparse.Namespace) -> None:
    """Delete a table of Trizone. If it may have items, ask first, unless --delete-items is given."""
    if arguments.endpoint and server_kind(arguments.endpoint.host, {}) == "aws":
        _refuse(f"{arguments.endpoint} is DynamoDB on AWS")
    cluster = routers_of(locate(arguments))
    name = arguments.table
    with cluster.api() as client:
        if server_kind(client.endpoint.host, cluster.router.headers) != "trizone":
            _refuse(f"The server at {client.endpoint} is not Trizone")
        table = described_table(client, name)
        if table.get("DeletionProtectionEnabled"):
            _refuse(f"The table {name} has deletion protection", " Turn that off with UpdateTable first.")
        others = " Its replicas in other regions stay." if table.get("Replicas") else ""
        if not arguments.delete_items and _may_have_items(client, name):
            confirm_loss(printable(f"This deletes the table {name} at {cluster.endpoint()} with its items.{others}"))
            if described_table(client, name)["TableId"] != table["TableId"]:
                _refuse(f"The table {name} was created again meanwhile")
        client.unsigned_headers = {**client.unsigned_headers, IGNORE_INDEX_BUILDS_HEADER: "1"}
        response = client.call("DeleteTable", TableName=name)
    if arguments.json:
        print_json(response)
    else:
        print(f"The table {name} is deleted.{others}")


def _refuse(reason: str, advice: str = "") -> NoReturn:
    raise CommandError(f"{reason}, so nothing was deleted.{advice}", code=1)


def described_table(client: RouterClient, name: str) -> dict[str, Any]:
    """Return the table's description. If there is no such table, raise CommandError with the closest name."""
    try:
        return dict(client.call("DescribeTable", TableName=name)["Table"])
    except ApiError as error:
        if error.type != "ResourceNotFoundException":
            raise
    meant = None
    with suppress(ApiError):
        meant = closest(name, list(client.listed("ListTables", "TableNames", "TableName")))
    raise CommandError(f"There is no table {name}.{suggestion(meant)}", code=1)


def _may_have_items(client: RouterClient, name: str) -> bool:
    """Look for one item, because ItemCount lags. A table that cannot be read at once may have some."""

    def give_up(error: ApiError) -> NoReturn:
        raise error

    request = {"TableName": name, "Limit": 1, "Select": "COUNT", "ConsistentRead": True}
    try:
        return any(page["Count"] for page in client.pages("Scan", "Key", request, give_up))
    except ApiError:
        return True


def _settings(described: dict[str, Any], spec: TableSpec) -> Iterator[tuple[str, object]]:
    """Yield the label and the value of each setting to print."""
    table = described["Table"]
    ttl = described.get("TimeToLiveDescription")
    tags = described.get("Tags")
    units = f"{spec.throughput.read} read and {spec.throughput.write} write units"
    yield "status", table["TableStatus"]
    yield "partition key", typed_key(spec.key(role="HASH"))
    yield "sort key", typed_key(spec.key(role="RANGE"))
    yield "items", table.get("ItemCount")
    yield "bytes", table.get("TableSizeBytes")
    yield "capacity", units if spec.billing == "PROVISIONED" else "on demand"
    yield "stream", spec.stream_view or "off"
    yield "time to live", ttl.get("AttributeName", "off") if ttl else "unknown"
    yield "deletion protection", "on" if spec.deletion_protection else "off"
    yield "KMS key", table.get("SSEDescription", {}).get("KMSMasterKeyArn")
    yield "replicas", ", ".join(each["RegionName"] for each in table.get("Replicas", ()))
    yield "tags", "unknown" if tags is None else ", ".join(f"{tag['Key']}={tag['Value']}" for tag in tags)
    yield "created", f"{datetime.fromtimestamp(table['CreationDateTime'], UTC):%Y-%m-%d %H:%M:%S} UTC"
    yield "ARN", table["TableArn"]


def _indexes(table: dict[str, Any], spec: TableSpec) -> Iterator[tuple[object, ...]]:
    for member, kind in INDEX_KINDS.items():
        for described in table.get(member, ()):
            index = spec.indexes[described["IndexName"]]
            partition_key = typed_key(spec.key(index.name, "HASH"))
            sort_key = typed_key(spec.key(index.name, "RANGE"))
            projection = f"{index.projection} {', '.join(index.non_key_attributes)}"
            yield index.name, kind, described.get("IndexStatus"), partition_key, sort_key, projection


def typed_key(key: dict[str, Any]) -> str:
    """Return key attributes with their types, such as "PK (S), SK (N)"."""
    return ", ".join(f"{name} ({kind})" for name, kind in key.items())
