"""A table's schema, tags and time to live as a file: the merged responses of the calls that describe them."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, Final, NamedTuple

from trizone.client.router_client import RouterClient
from trizone.cluster.runtime.text_files import decode_text
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import KeySchema, Table
from trizone.errors import CommandError
from trizone.local.terminal import printable
from trizone.router.shapes.model import shapes
from trizone.router.tables.index_definitions import index_of

SCHEMA_FILE: Final = "table.json"
_INDEXES: Final = ("LocalSecondaryIndexes", "GlobalSecondaryIndexes", "VectorIndexes")
_COPIED: Final = (
    *("TableName", "KeySchema", "AttributeDefinitions", *_INDEXES, "ProvisionedThroughput", "OnDemandThroughput"),
    *("StreamSpecification", "TableClass", "Tags"),
)


class Schema(NamedTuple):
    """A CreateTable request, and the attribute of the time to live."""

    request: dict[str, Any]
    ttl_attribute: str = ""
    specified_ttl: str = ""
    """The attribute in a TimeToLiveSpecification, as CloudFormation has it."""

    @property
    def table(self) -> Table:
        """As much of the table as the validation of an item needs."""
        names = tuple(element["AttributeName"] for element in self.request["KeySchema"])
        types = {each["AttributeName"]: each["AttributeType"] for each in self.request["AttributeDefinitions"]}
        local, global_, vector = (tuple(map(index_of, self.request.get(member, ()))) for member in _INDEXES)
        table = Table(0, "", 0, types, KeySchema(names[:1], names[1:]), 0.0, local_indexes=local)
        return table.with_derived(global_ + vector)


def describe_fully(client: RouterClient, name: str) -> dict[str, Any]:
    """The content of a schema file. Raises ApiError."""
    described = client.call("DescribeTable", TableName=name)
    tags = client.call("ListTagsOfResource", ResourceArn=described["Table"]["TableArn"])
    return described | tags | client.call("DescribeTimeToLive", TableName=name)


def read_schema(path: Path) -> Schema:
    """Raises CommandError and OSError."""
    try:
        content = json.loads(decode_text(path.read_bytes()))
    except (ValueError, RecursionError) as error:
        raise CommandError(f"The schema {path} is not valid: {error}.") from None
    return checked_schema(content, str(path))


def checked_schema(content: Any, place: str) -> Schema:
    """`schema_of` for what a file holds. Raises CommandError."""
    path = printable(place)
    try:
        return schema_of(content)
    except (ValueError, ApiError) as error:
        raise CommandError(f"The schema {path} is not valid: {printable(str(error))}.") from None
    except (LookupError, TypeError, AttributeError, RecursionError):
        raise CommandError(f"{path} is neither the output of DescribeTable nor the input of CreateTable.") from None


def schema_of(content: dict[str, Any]) -> Schema:
    """The schema in a table's description or in a CreateTable request. Raises ApiError and ValueError."""
    given = content | content.get("Table", content.get("TableDescription", {}))
    given |= given.get("BillingModeSummary", {}) | given.get("TableClassSummary", {})
    request = {member: given[member] for member in _COPIED if given.get(member)}
    units = given.get("ProvisionedThroughput", {}).get("ReadCapacityUnits")
    request["BillingMode"] = given.get("BillingMode", "PROVISIONED" if units else "PAY_PER_REQUEST")
    for each in (request, *request.get("GlobalSecondaryIndexes", ())):
        each.pop("WarmThroughput", None)
        ceilings = {name: value for name, value in each.pop("OnDemandThroughput", {}).items() if value > 0}
        if request["BillingMode"] == "PAY_PER_REQUEST":
            each.pop("ProvisionedThroughput", None)
            each.update({"OnDemandThroughput": ceilings} if ceilings else {})
    # AWS adds tags such as aws:cloudformation:stack-id, which no client may set.
    if tags := [tag for tag in request.pop("Tags", ()) if not tag["Key"].startswith("aws:")]:
        request["Tags"] = tags
    for each in (request, *request.get("GlobalSecondaryIndexes", ())):
        for name in ("ReadCapacityUnits", "WriteCapacityUnits"):  # DynamoDB's message would not name it
            if isinstance(each.get("ProvisionedThroughput", {}).get(name), str):
                raise ValueError(f"{name} must be a number, without quotes")
    shapes()["CreateTable"].validate({"TableName": "any", **request})
    ttl = given.get("TimeToLiveDescription", {})
    schema = Schema(request, ttl["AttributeName"] if ttl.get("TimeToLiveStatus") in ("ENABLED", "ENABLING") else "")
    match given.get("TimeToLiveSpecification"):
        case {"AttributeName": str(name), "Enabled": True | "true"} if not schema.ttl_attribute:
            schema = schema._replace(specified_ttl=name)
    table = schema.table
    for names in (table.keys.attributes, *(index.defined_attributes for index in table.indexes)):
        if undefined := set(names) - table.attribute_types.keys():
            raise ValueError(f"AttributeDefinitions lacks the key {min(undefined)!r}")
    return schema


def schema_with_keys(types: dict[str, str]) -> Schema:
    """An on-demand table with this partition key and, if there are two, this sort key."""
    keys = [{"AttributeName": name, "KeyType": role} for name, role in zip(types, ("HASH", "RANGE"), strict=False)]
    definitions = [{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()]
    return schema_of({"KeySchema": keys, "AttributeDefinitions": definitions})


def create_table(client: RouterClient, name: str, schema: Schema) -> None:
    """Create the table and wait for it. Raises ApiError."""
    client.create_and_wait(schema.request | {"TableName": name})
    if schema.ttl_attribute:
        wanted = {"Enabled": True, "AttributeName": schema.ttl_attribute}
        client.call("UpdateTimeToLive", TableName=name, TimeToLiveSpecification=wanted)
