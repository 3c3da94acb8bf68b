"""Lists the items that a request reads or writes, so that an injected fault can affect only some of them."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from trizone.api.table_names import table_name
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.values import AttributeValue


class RequestMember(NamedTuple):
    """One access to a table: a whole request, or one entry of a batch or transaction.

    `attributes` include as much of the item's key as the request names.
    """

    table: str
    attributes: Mapping[str, AttributeValue]
    writes: bool = False
    index_name: str = ""


type Members = Callable[[str, dict[str, Any]], list[RequestMember]]
"""A function that lists a request's members in order, given the operation's name and a fully validated request."""


def one_item(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Return the single member of a GetItem, PutItem, UpdateItem or DeleteItem request."""
    return [_item(body["TableName"], body, writes=operation != "GetItem")]


def row_range(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Return the single member of a Query, Scan or SearchVectors request, with the key attributes that it fixes."""
    compiled = compile_request(operation, body)
    key = dict(equalities(compiled.key_condition, compiled.values))
    return [RequestMember(table_name(body["TableName"]), key, index_name=body.get("IndexName", ""))]


def batch_items(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Return a member for each key of a BatchGetItem request, or for each write of a BatchWriteItem request."""
    parts = body["RequestItems"].items()
    if operation == "BatchGetItem":
        return [RequestMember(table_name(name), key) for name, part in parts for key in part["Keys"]]
    return [
        _item(name, each.get("PutRequest") or each["DeleteRequest"], writes=True)
        for name, part in parts
        for each in part
    ]


def transaction_items(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Return a member for each action of a TransactGetItems or TransactWriteItems request."""
    actions = (action for each in body["TransactItems"] for action in each.values())
    return [_item(each["TableName"], each, writes=operation != "TransactGetItems") for each in actions]


def _item(table: str, request: dict[str, Any], *, writes: bool) -> RequestMember:
    return RequestMember(table_name(table), request.get("Item") or request["Key"], writes)


def equalities(
    condition: tree.Condition | None, values: Sequence[AttributeValue]
) -> Iterator[tuple[str, AttributeValue]]:
    """Yield the name and value of each attribute that the condition requires to equal one value.

    The parsed condition refers to each value by its `slot`, an index into `values`.
    """
    waiting = [condition]
    while waiting:
        node = waiting.pop()
        if isinstance(node, tree.And):
            waiting += [node.left, node.right]
        elif isinstance(node, tree.Compare) and node.operator == "=":
            for path, value in ((node.left, node.right), (node.right, node.left)):
                if isinstance(path, tree.Path) and isinstance(value, tree.Value):
                    yield str(path.steps[0]), values[value.slot]
