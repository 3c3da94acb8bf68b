"""Lists the permissions that a request needs: IAM actions, resources and condition keys.

Each operation registers one of the `on_*` functions, which yields its `AccessRequest`s for `authorization.py` to check.
A permission's *details* are a function that computes its condition keys, and is called only if a policy has conditions.
It gets the table, or None if that does not exist, and the names of the `wanted` keys. Without an Allow the request is
refused, except that `Need.OPTIONAL` matters only to a Deny.

Source: "Actions, resources, and condition keys for Amazon DynamoDB" in AWS's service authorization reference.
"""

import re
from collections.abc import Iterator, Mapping
from collections.abc import Set as AbstractSet
from functools import partial
from typing import Any

from trizone.api.arns import Arns
from trizone.api.table_names import table_name
from trizone.api.tables.attachments import stream_label
from trizone.dynamo.access.condition_keys import KINESIS_ACTIONS, REQUEST_TAG, TAG_KEYS, tag_context
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import KeySchema, Table
from trizone.dynamo.values import AttributeValue, canonical_value
from trizone.formats.manifests import under
from trizone.router.access.key_permissions import on_bucket_key
from trizone.router.core.access_request import AccessRequest, Details, Need, given
from trizone.router.streams.identifiers import decode_iterator

LEADING_KEYS = "dynamodb:leadingkeys"
PARTITION_KEYS = tuple(f"dynamodb:{place}partitionkeyvalues" for place in ("first", "second", "third", "fourth"))
ATTRIBUTES = "dynamodb:attributes"
SELECT = "dynamodb:select"
RETURN_VALUES = "dynamodb:returnvalues"
RETURN_CONSUMED_CAPACITY = "dynamodb:returnconsumedcapacity"
ENCLOSING_OPERATION = "dynamodb:enclosingoperation"
FULL_TABLE_SCAN = "dynamodb:fulltablescan"
SEARCH_ACTION = "dynamodb:SearchVectors"
FINE_GRAINED_KEYS = frozenset({LEADING_KEYS, *PARTITION_KEYS, ATTRIBUTES, SELECT})
"""A statement with a condition on one of these allows no search (AWS's agent toolkit, on vector search)."""


# --- single items, queries and scans ---


def on_item(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permission for an operation on one item."""
    name = body["TableName"]
    details = partial(_item_details, operation, body)
    yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name), details)


def _item_details(
    operation: str, body: Mapping[str, Any], table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    item = body["Item"] if "Item" in body else body["Key"]
    details: dict[str, tuple[str, ...]] = {}
    if ATTRIBUTES in wanted:
        # A condition check has the same expressions as a DeleteItem.
        compiled = compile_request("DeleteItem" if operation == "ConditionCheckItem" else operation, body)
        trees = (compiled.condition, compiled.update, compiled.projection)
        details[ATTRIBUTES] = in_order({*item, *tree.attributes_of(*trees)})
    if table is not None:
        details |= key_values([item], table.keys, wanted)
    if operation == "GetItem":
        details[SELECT] = (_selected(body),)
    elif operation != "ConditionCheckItem" or "ReturnValuesOnConditionCheckFailure" in body:
        details[RETURN_VALUES] = return_values(body)
    return _with_capacity(details, body)


def return_values(body: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the values of the condition key dynamodb:ReturnValues.

    A failed condition can also return the whole item, so that option counts as a value of ReturnValues.
    """
    wanted = {body.get("ReturnValues") or "NONE"}
    shown = body.get("ReturnValuesOnConditionCheckFailure")
    return in_order(wanted | {shown} if shown and shown != "NONE" else wanted)


def on_rows(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """A Query or Scan of a table or index."""
    name = body["TableName"]
    resource = arns.index(name, body.get("IndexName"))
    yield AccessRequest(f"dynamodb:{operation}", resource, table_name(name), partial(_row_details, operation, body))


def _row_details(
    operation: str, body: dict[str, Any], table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    compiled = compile_request(operation, body)
    names = tree.attributes_of(compiled.key_condition, compiled.filter, compiled.projection)
    details = {ATTRIBUTES: in_order(names), SELECT: (_selected(body),)}
    if compiled.key_condition is not None and table is not None:
        keys = keys_of(table, body.get("IndexName"))
        details |= key_values(equated(compiled.key_condition, compiled.values, keys), keys, wanted)
    return _with_capacity(details, body)


def on_search(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """A search of a vector index. It has none of the `FINE_GRAINED_KEYS`."""
    name = body["TableName"]
    resource = arns.index(name, body["IndexName"])
    access = AccessRequest(f"dynamodb:{operation}", resource, table_name(name), lambda *_: _with_capacity({}, body))
    yield access
    yield access._replace(resource=arns.table(name), need=Need.OPTIONAL)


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
    body: Mapping[str, Any], request: Mapping[str, Any], table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    keys = request["Keys"]
    names = {name for key in keys for name in key} | tree.attributes_of(compile_request("GetItem", request).projection)
    details = {ATTRIBUTES: in_order(names), SELECT: (_selected(request),)}
    if table is not None:
        details |= key_values(keys, table.keys, wanted)
    return _with_capacity(details, body)


def on_batch_write(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """One permission per table."""
    for name, requests in body["RequestItems"].items():
        details = partial(_batch_write_details, body, requests)
        yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name), details)


def _batch_write_details(
    body: Mapping[str, Any], requests: list[dict[str, Any]], table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    items = [
        request["PutRequest"]["Item"] if request.get("PutRequest") else request["DeleteRequest"]["Key"]
        for request in requests
        if request.get("PutRequest") or request.get("DeleteRequest")
    ]
    details = {ATTRIBUTES: in_order({name for item in items for name in item})}
    if table is not None:
        details |= key_values(items, table.keys, wanted)
    return _with_capacity(details, body)


_ACTIONS = {"Put": "PutItem", "Update": "UpdateItem", "Delete": "DeleteItem", "ConditionCheck": "ConditionCheckItem"}


def on_transaction(enclosing: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield, for each action of a transaction, the permission of the equivalent single operation."""
    for member in body["TransactItems"]:
        for kind, request in member.items():
            operation = _ACTIONS.get(kind, "GetItem")
            for ask in on_item(operation, request, arns):
                yield ask._replace(details=partial(within, enclosing, body, ask.details))


def within(
    enclosing: str, body: Mapping[str, Any], details: Details, table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    """The condition keys of a transaction's member. `body` is the transaction's."""
    found = {**details(table, wanted), ENCLOSING_OPERATION: (enclosing,)}
    return _with_capacity(found, body) if RETURN_CONSUMED_CAPACITY in found else found


# --- tables and streams ---


def on_table(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on the table that it names, if any."""
    name = body.get("TableName") or body.get("ResourceArn") or body.get("TableArn") or body.get("GlobalTableName")
    resource, table = (arns.table(name), table_name(name)) if isinstance(name, str) else ("*", "")
    yield AccessRequest(f"dynamodb:{operation}", resource, table)


def on_kinesis_destination(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permissions on the table and on the Kinesis stream.

    Routers reach the stream by its name alone, so its ARN is rebuilt with the cluster's region and account.
    """
    yield from on_table(operation, body, arns)
    stream = f"arn:aws:kinesis:{arns.region}:{arns.account_id}:stream/{body['StreamArn'].rpartition('/')[2]}"
    for action in KINESIS_ACTIONS:
        yield AccessRequest(action, stream)


def on_resource(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on the table or stream in ResourceArn."""
    arn = body["ResourceArn"]
    resource = arns.stream(arn) if stream_label(arn) else arns.table(arn)
    yield AccessRequest(f"dynamodb:{operation}", resource, table_name(arn), request_tags(body))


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
    yield on_objects("PutObject", body, under(body.get("S3Prefix"), "AWSDynamoDB/"))
    yield from on_bucket_key(body, arns)


def on_bulk_put(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The table, and the objects to read and write."""
    name, source, output = body["TableName"], body["InputS3Configuration"], body["OutputS3Configuration"]
    yield AccessRequest(f"dynamodb:{operation}", arns.table(name), table_name(name))
    yield on_objects("GetObject", source, source.get("S3KeyPrefix", ""))
    if "S3Bucket" in output:
        yield on_objects("PutObject", output, under(output.get("S3KeyPrefix"), "AWSDynamoDB/"))
        yield from on_bucket_key(output, arns)


def on_objects(action: str, members: Mapping[str, Any], prefix: str) -> AccessRequest:
    """The objects with a key prefix."""
    return AccessRequest(f"s3:{action}", f"arn:aws:s3:::{members['S3Bucket']}/{prefix}*")


def on_arn(operation: str, body: dict[str, Any], _arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permission on the job or backup that the request names.

    It is found only by its exact ARN, so no other spelling needs a check. The member's name is the operation's without
    its verb: DescribeExport has an ExportArn.
    """
    yield AccessRequest(f"dynamodb:{operation}", body[re.sub("^[A-Z][a-z]+", "", operation) + "Arn"])


def on_backups(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """The operation on the backups of one table or of all."""
    yield AccessRequest(f"dynamodb:{operation}", f"{arns.table(body.get('TableName') or '*')}/backup/*")


# --- parts ---


def keys_of(table: Table, index: str | None) -> KeySchema:
    """The named index's keys, otherwise the table's. The operation itself rejects an unknown index."""
    several = (*table.local_indexes, *table.global_indexes)
    return next((each.keys for each in several if index and each.name == index), table.keys)


def request_tags(body: Mapping[str, Any], values: Mapping[str, str] | None = None) -> Details:
    """Return the details that are the request's Tags and TagKeys, in any API's form, and the other `values`."""

    def details(table: Table | None, wanted: AbstractSet[str]) -> dict[str, tuple[str, ...]]:
        tags = body.get("Tags") or {}
        pairs = (
            tags.items() if isinstance(tags, dict) else [(each.get("Key", ""), each.get("Value", "")) for each in tags]
        )
        keys = (*(key for key, _ in pairs), *body.get("TagKeys", ()))
        return {**given(values or {})(table, wanted), **tag_context(REQUEST_TAG, pairs), TAG_KEYS: keys}

    return details


def key_values(
    items: list[dict[str, AttributeValue]], keys: KeySchema, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    """Return the items' partition key values as condition keys: all together, and by attribute if that is wanted."""
    found = {LEADING_KEYS: _values_of(items, keys.hash)}
    if not wanted.isdisjoint(PARTITION_KEYS):
        found |= {key: _values_of(items, (name,)) for key, name in zip(PARTITION_KEYS, keys.hash, strict=False)}
    return found


def _values_of(items: list[dict[str, AttributeValue]], names: tuple[str, ...]) -> tuple[str, ...]:
    return in_order({_text(canonical_value(item[name])) for item in items for name in names if name in item})


def equated(
    condition: tree.Condition, values: list[AttributeValue], keys: KeySchema
) -> list[dict[str, AttributeValue]]:
    """The partition key attributes that the condition's conjuncts set equal to a value, each as an item."""
    found = []
    waiting: list[tree.Condition] = [condition]
    while waiting:
        node = waiting.pop()
        if isinstance(node, tree.And):
            waiting += [node.left, node.right]
        elif isinstance(node, tree.Compare) and node.operator == "=":
            for one, other in ((node.left, node.right), (node.right, node.left)):
                if isinstance(one, tree.Path) and one.steps[0] in keys.hash and isinstance(other, tree.Value):
                    found.append({str(one.steps[0]): values[other.slot]})
    return found


def _text(value: AttributeValue) -> str:
    """A key's value as policies write it: numbers in canonical form, binary in base64."""
    return str(next(iter(value.values())))


def in_order(texts: set[str]) -> tuple[str, ...]:
    """The values of a condition key."""
    return tuple(sorted(texts))


def _with_capacity(details: dict[str, tuple[str, ...]], body: Mapping[str, Any]) -> dict[str, tuple[str, ...]]:
    details[RETURN_CONSUMED_CAPACITY] = (body.get("ReturnConsumedCapacity") or "NONE",)
    return details
