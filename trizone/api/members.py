"""Lists the items that a request reads or writes, so that a fault can affect some of them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

from trizone.api.table_names import table_name
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.values import AttributeValue


class RequestMember(NamedTuple):
    """A request, or one member of a batch or transaction. `attributes` include as much of the key as it names."""

    table: str
    attributes: Mapping[str, AttributeValue]
    writes: bool = False
    index_name: str = ""


Members: TypeAlias = Callable[[str, dict[str, Any]], list[RequestMember]]
"""From an operation's name and a request that has been planned without an error. The members are in order."""


def one_item(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Of GetItem, PutItem, UpdateItem and DeleteItem."""
    return [_item(body["TableName"], body, writes=operation != "GetItem")]


def row_range(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Of Query, Scan and SearchVectors."""
    compiled = compile_request(operation, body)
    key = dict(equalities(compiled.key_condition, compiled.values))
    return [RequestMember(table_name(body["TableName"]), key, index_name=body.get("IndexName", ""))]


def batch_items(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Of BatchGetItem and BatchWriteItem."""
    parts = body["RequestItems"].items()
    if operation == "BatchGetItem":
        return [RequestMember(table_name(name), key) for name, part in parts for key in part["Keys"]]
    return [
        _item(name, each.get("PutRequest") or each["DeleteRequest"], writes=True)
        for name, part in parts
        for each in part
    ]


def transaction_items(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Of TransactGetItems and TransactWriteItems."""
    actions = (action for each in body["TransactItems"] for action in each.values())
    return [_item(each["TableName"], each, writes=operation != "TransactGetItems") for each in actions]


def _item(table: str, request: dict[str, Any], *, writes: bool) -> RequestMember:
    return RequestMember(table_name(table), request.get("Item") or request["Key"], writes)


def equalities(
    condition: tree.Condition | None, values: Sequence[AttributeValue]
) -> Iterator[tuple[str, AttributeValue]]:
    """The attributes that the condition requires to have one value, with that value."""
    waiting = [condition]
    while waiting:
        node = waiting.pop()
        if isinstance(node, tree.And):
            waiting += [node.left, node.right]
        elif isinstance(node, tree.Compare) and node.operator == "=":
            for path, value in ((node.left, node.right), (node.right, node.left)):
                if isinstance(path, tree.Path) and isinstance(value, tree.Value):
                    yield str(path.steps[0]), values[value.slot]
