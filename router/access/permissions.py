"""The permissions that a request needs: IAM actions, resources and condition keys.

Source: "Actions, resources, and condition keys for Amazon DynamoDB" in AWS's service authorization reference.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from functools import partial
from typing import Any, NamedTuple

from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import KeySchema, Table
from trizone.dynamo.values import AttributeValue, canonical_value
from trizone.formats.manifests import under
from trizone.router.catalog import table_name
from trizone.router.partiql.parse import Parsed, check_together, parse
from trizone.router.partiql.planning import item_key, plan_select
from trizone.router.partiql.statements import Delete, Exists, Insert, Select, Update, source_of
from trizone.router.streams.identifiers import decode_iterator
from trizone.router.tables.attachments import stream_label

Details = Callable[[Table | None, AbstractSet[str]], dict[str, tuple[str, ...]]]
"""Computes the dynamodb:… condition keys, which need the table's key schema (the table may not exist). The second
argument names the required keys; the result may have more.
"""

LEADING_KEYS = "dynamodb:leadingkeys"
ATTRIBUTES = "dynamodb:attributes"
SELECT = "dynamodb:select"
RETURN_VALUES = "dynamodb:returnvalues"
RETURN_CONSUMED_CAPACITY = "dynamodb:returnconsumedcapacity"
ENCLOSING_OPERATION = "dynamodb:enclosingoperation"
FULL_TABLE_SCAN = "dynamodb:fulltablescan"
PARTIQL_ACTIONS = ("PartiQLSelect", "PartiQLInsert", "PartiQLUpdate", "PartiQLDelete")


class AccessRequest(NamedTuple):
    """An `action` such as "dynamodb:GetItem" on the ARN `resource`. `table` names the resource's table, or is "".
    `exists` is False if the request creates that table.
    """

    action: str
    resource: str
    table: str = ""
    details: Details = lambda _table, _wanted: {}
    exists: bool = True


class Arns:
    """Builds one region's ARNs from their parts, so that no alternative spelling bypasses a policy."""

    def __init__(self, region: str, account_id: str) -> None:
        self.region, self.account_id = region, account_id
        self._prefix = f"arn:aws:dynamodb:{region}:{account_id}:table/"

    def table(self, name: str) -> str:
        return self._prefix + table_name(name)

    def index(self, name: str, index: str | None) -> str:
        return f"{self.table(name)}/index/{index}" if index else self.table(name)

    def stream(self, arn: str) -> str:
        return f"{self.table(arn)}/stream/{stream_label(arn)}"


Permissions = Callable[[str, dict[str, Any], Arns], Iterator[AccessRequest]]
"""From an operation's name and a request of its shape. Raises ApiError if the request is malformed."""


# --- single items, queries and scans ---


def on_item(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on one item."""
    name = body["TableName"]
    details = partial(_item_details, operation, body)
    yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name), details)


def _item_details(
    operation: str, body: Mapping[str, Any], table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    item = body["Item"] if "Item" in body else body["Key"]
    details: dict[str, tuple[str, ...]] = {}
    if ATTRIBUTES in wanted:
        compiled = compile_request("DeleteItem" if operation == "ConditionCheckItem" else operation, body)
        trees = (compiled.condition, compiled.update, compiled.projection)
        details[ATTRIBUTES] = _sorted({*item, *tree.attributes_of(*trees)})
    if table is not None:
        details[LEADING_KEYS] = _leading([item], table.keys)
    if operation == "GetItem":
        details[SELECT] = (_selected(body),)
    elif operation != "ConditionCheckItem":
        details[RETURN_VALUES] = _return_values(body)
    return _with_capacity(details, body)


def _return_values(body: Mapping[str, Any]) -> tuple[str, ...]:
    """A failed condition can also return the whole item, so that option counts as a value of ReturnValues."""
    wanted = {body.get("ReturnValues") or "NONE"}
    shown = body.get("ReturnValuesOnConditionCheckFailure")
    return _sorted(wanted | {shown} if shown and shown != "NONE" else wanted)


def on_rows(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """A Query or Scan of a table or index."""
    name = body["TableName"]
    resource = arns.index(name, body.get("IndexName"))
    yield AccessRequest(f"dynamodb:{operation}", resource, table_name(name), partial(_row_details, operation, body))


def _row_details(
    operation: str, body: dict[str, Any], table: Table | None, _wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    compiled = compile_request(operation, body)
    names = tree.attributes_of(compiled.key_condition, compiled.filter, compiled.projection)
    details = {ATTRIBUTES: _sorted(names), SELECT: (_selected(body),)}
    if compiled.key_condition is not None and table is not None:
        keys = _keys(table, body.get("IndexName"))
        details[LEADING_KEYS] = _sorted(_equated(compiled.key_condition, compiled.values, keys))
    return _with_capacity(details, body)


def _selected(body: Mapping[str, Any]) -> str:
    """The explicit or implied Select of a read."""
    given = body.get("Select")
    if given:
        return str(given)
    if body.get("ProjectionExpression") or body.get("AttributesToGet"):
        return "SPECIFIC_ATTRIBUTES"
    return "ALL_PROJECTED_ATTRIBUTES" if body.get("IndexName") else "ALL_ATTRIBUTES"


# --- batches and transactions: authorized per table and per item ---


def on_batch_get(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """One permission per table."""
    for name, request in body["RequestItems"].items():
        details = partial(_batch_get_details, body, request)
        yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name), details)


def _batch_get_details(
    body: Mapping[str, Any], request: Mapping[str, Any], table: Table | None, _wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    keys = request["Keys"]
    names = {name for key in keys for name in key} | tree.attributes_of(compile_request("GetItem", request).projection)
    details = {ATTRIBUTES: _sorted(names), SELECT: (_selected(request),)}
    if table is not None:
        details[LEADING_KEYS] = _leading(keys, table.keys)
    return _with_capacity(details, body)


def on_batch_write(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """One permission per table."""
    for name, requests in body["RequestItems"].items():
        details = partial(_batch_write_details, body, requests)
        yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name), details)


def _batch_write_details(
    body: Mapping[str, Any], requests: list[dict[str, Any]], table: Table | None, _wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    items = [
        request["PutRequest"]["Item"] if request.get("PutRequest") else request["DeleteRequest"]["Key"]
        for request in requests
        if request.get("PutRequest") or request.get("DeleteRequest")
    ]
    details = {ATTRIBUTES: _sorted({name for item in items for name in item})}
    if table is not None:
        details[LEADING_KEYS] = _leading(items, table.keys)
    return _with_capacity(details, body)


_ACTIONS = {"Put": "PutItem", "Update": "UpdateItem", "Delete": "DeleteItem", "ConditionCheck": "ConditionCheckItem"}


def on_transaction(enclosing: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Each action needs the permission of its single operation."""
    for member in body["TransactItems"]:
        for kind, request in member.items():
            operation = _ACTIONS.get(kind, "GetItem")
            for ask in on_item(operation, request, arns):
                yield ask._replace(details=partial(_within, enclosing, ask.details))


def _within(
    enclosing: str, details: Details, table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    return {**details(table, wanted), ENCLOSING_OPERATION: (enclosing,)}


# --- PartiQL ---


def on_statement(_operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """PartiQL has an action for each kind of statement."""
    yield _asked_by(body["Statement"], body, arns)


def on_statements(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """One permission per statement."""
    member = "TransactStatements" if operation == "ExecuteTransaction" else "Statements"
    check_together(each["Statement"] for each in body[member])
    for each in body[member]:
        try:
            ask = _asked_by(each["Statement"], each, arns)
        except ApiError:
            if member == "TransactStatements":
                raise
            continue  # the statement only gets an error and is not executed
        if member == "TransactStatements":
            ask = ask._replace(details=partial(_within, "ExecuteTransaction", ask.details))
        yield ask


def _asked_by(text: str, body: dict[str, Any], arns: Arns) -> AccessRequest:
    parsed = parse(text)
    source = source_of(parsed.statement)
    kind = "Select" if isinstance(parsed.statement, Exists) else type(parsed.statement).__name__
    resource = arns.index(source.table, source.index)
    details = partial(_statement_details, parsed, body)
    return AccessRequest(f"dynamodb:PartiQL{kind}", resource, table_name(source.table), details)


def _statement_details(
    parsed: Parsed, body: Mapping[str, Any], table: Table | None, _wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    values = parsed.fill(body.get("Parameters"))
    statement = parsed.statement
    if isinstance(statement, Exists):
        statement = statement.select
    match statement:
        case Select():
            return _select_details(statement, values, table)
        case Insert():
            item = values[statement.item].get("M") or {}
            details = {ATTRIBUTES: _sorted(set(item)), RETURN_VALUES: _return_values(body)}
            if table is not None:
                details[LEADING_KEYS] = _leading([item], table.keys)
            return details
        case Update() | Delete():
            names = tree.attributes_of(statement.where, statement.update if isinstance(statement, Update) else None)
            shown = {"ReturnValues": statement.returning, **_shown_on_failure(body)}
            details = {ATTRIBUTES: _sorted(names), RETURN_VALUES: _return_values(shown)}
            if table is not None and (found := item_key(statement.where, values, table.keys)) is not None:
                details[LEADING_KEYS] = _leading([found[0]], table.keys)
            return details


def _shown_on_failure(body: Mapping[str, Any]) -> dict[str, Any]:
    name = "ReturnValuesOnConditionCheckFailure"
    return {name: body[name]} if name in body else {}


def _select_details(statement: Select, values: list[AttributeValue], table: Table | None) -> dict[str, tuple[str, ...]]:
    names = tree.attributes_of(statement.where, statement.projection)
    selected = "ALL_ATTRIBUTES" if statement.projection is None else "SPECIFIC_ATTRIBUTES"
    details = {ATTRIBUTES: _sorted(names), SELECT: (selected,)}
    if table is not None:
        keys = _keys(table, statement.source.index)
        ranges = plan_select(statement, values, keys).ranges
        details[FULL_TABLE_SCAN] = ("false" if ranges else "true",)
        if ranges:
            found = {text for each in ranges for text in _equated(each, values, keys)}
            details[LEADING_KEYS] = _sorted(found)
    return details


# --- tables and streams ---


def on_table(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on the table that it names, if any."""
    name = body.get("TableName") or body.get("ResourceArn") or body.get("TableArn") or body.get("GlobalTableName")
    resource, table = (arns.table(name), table_name(name)) if isinstance(name, str) else ("*", "")
    yield AccessRequest(f"dynamodb:{operation}", resource, table)


def on_resource(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on the table or stream in ResourceArn."""
    arn = body["ResourceArn"]
    yield AccessRequest(
        f"dynamodb:{operation}", arns.stream(arn) if stream_label(arn) else arns.table(arn), table_name(arn)
    )


def on_new_table(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Tags and a policy need their own permissions."""
    name = body["TableName"]
    wanted = [operation]
    wanted += ["TagResource"] if body.get("Tags") else []
    wanted += ["PutResourcePolicy"] if body.get("ResourcePolicy") else []
    for action in wanted:
        yield AccessRequest(f"dynamodb:{action}", arns.table(name), table_name(name), exists=False)


def on_insights(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on a table or index."""
    name = body["TableName"]
    yield AccessRequest(f"dynamodb:{operation}", arns.index(name, body.get("IndexName")), table_name(name))


def on_all_tables(operation: str, _body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on `table/*`."""
    yield AccessRequest(f"dynamodb:{operation}", arns.table("*"))


def on_stream(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on one stream."""
    arn = decode_iterator(body["ShardIterator"])[0] if operation == "GetRecords" else body["StreamArn"]
    yield AccessRequest(f"dynamodb:{operation}", arns.stream(arn), table_name(arn))


def on_streams(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on the streams of one table or of all."""
    name = body.get("TableName")
    yield AccessRequest(
        f"dynamodb:{operation}", arns.stream(f"{arns.table(name or '*')}/stream/*"), table_name(name or "")
    )


# --- exports and imports: routers use their own S3 credentials, so the user needs permission for the objects too ---


def on_export(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The table, and the objects to write."""
    yield AccessRequest(f"dynamodb:{operation}", arns.table(body["TableArn"]), table_name(body["TableArn"]))
    yield _on_objects("PutObject", body, under(body.get("S3Prefix"), "AWSDynamoDB/"))


def on_import(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The new table, and the objects to read."""
    name, source = body["TableCreationParameters"]["TableName"], body["S3BucketSource"]
    yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name), exists=False)
    yield _on_objects("GetObject", source, source.get("S3KeyPrefix", ""))


def on_bulk_put(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The table, and the objects to read and write."""
    name, source, output = body["TableName"], body["InputS3Configuration"], body["OutputS3Configuration"]
    yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name))
    yield _on_objects("GetObject", source, source.get("S3KeyPrefix", ""))
    if "S3Bucket" in output:
        yield _on_objects("PutObject", output, under(output.get("S3KeyPrefix"), "AWSDynamoDB/"))


def _on_objects(action: str, members: Mapping[str, Any], prefix: str) -> AccessRequest:
    return AccessRequest(f"s3:{action}", f"arn:aws:s3:::{members['S3Bucket']}/{prefix}*")


def on_arn(operation: str, body: dict[str, Any], _arns: Arns) -> Iterator[AccessRequest]:
    """A job or a backup is found by its exact ARN, so that has no other spelling. DescribeExport has an ExportArn."""
    yield AccessRequest(f"dynamodb:{operation}", body[re.sub("^[A-Z][a-z]+", "", operation) + "Arn"])


def on_restore(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Like DynamoDB, a restore also needs permission to read and write the new table."""
    if operation == "RestoreTableFromBackup":
        yield AccessRequest(f"dynamodb:{operation}", body["BackupArn"])
    else:
        for name in filter(None, (body.get("SourceTableArn"), body.get("SourceTableName"))):
            if name.startswith("arn:") and name.split(":")[3:4] != arns.table(name).split(":")[3:4]:  # another region's
                yield AccessRequest(f"dynamodb:{operation}", f"{name.partition(':table/')[0]}:table/{table_name(name)}")
            else:
                yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name))
    target = body["TargetTableName"]
    for action in ("Scan", "Query", "GetItem", "PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem"):
        yield AccessRequest(f"dynamodb:{action}", arns.table(target), target, exists=False)


def on_backups(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on the backups of one table or of all."""
    yield AccessRequest(f"dynamodb:{operation}", f"{arns.table(body.get('TableName') or '*')}/backup/*")


# --- parts ---


def _keys(table: Table, index: str | None) -> KeySchema:
    """The named index's keys, otherwise the table's. The operation itself rejects an unknown index."""
    several = (*table.local_indexes, *table.global_indexes)
    return next((each.keys for each in several if index and each.name == index), table.keys)


def _leading(items: list[dict[str, AttributeValue]], keys: KeySchema) -> tuple[str, ...]:
    return _sorted({_text(canonical_value(item[name])) for item in items for name in keys.hash if name in item})


def _equated(condition: tree.Condition, values: list[AttributeValue], keys: KeySchema) -> set[str]:
    """The values that the condition's conjuncts set partition keys equal to."""
    found: set[str] = set()
    waiting: list[tree.Condition] = [condition]
    while waiting:
        node = waiting.pop()
        if isinstance(node, tree.And):
            waiting += [node.left, node.right]
        elif isinstance(node, tree.Compare) and node.operator == "=":
            for one, other in ((node.left, node.right), (node.right, node.left)):
                if isinstance(one, tree.Path) and one.steps[0] in keys.hash and isinstance(other, tree.Value):
                    found.add(_text(canonical_value(values[other.slot])))
    return found


def _text(value: AttributeValue) -> str:
    """A key's value as policies write it: numbers in canonical form, binary in base64."""
    return str(next(iter(value.values())))


def _sorted(texts: set[str]) -> tuple[str, ...]:
    return tuple(sorted(texts))


def _with_capacity(details: dict[str, tuple[str, ...]], body: Mapping[str, Any]) -> dict[str, tuple[str, ...]]:
    details[RETURN_CONSUMED_CAPACITY] = (body.get("ReturnConsumedCapacity") or "NONE",)
    return details
