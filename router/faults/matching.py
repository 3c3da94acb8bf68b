"""Decides which members of a request a fault affects."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from trizone.cluster.faults.model import Fault
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.throttling import CAUSES, parse_reason
from trizone.dynamo.values import AttributeValue, canonical_value
from trizone.router.access.permissions import asks_of
from trizone.router.catalog import table_name
from trizone.router.partiql.parse import parse
from trizone.router.partiql.statements import Exists, Insert, is_read, source_of

BATCHES: Final = frozenset({"BatchGetItem", "BatchWriteItem", "BatchExecuteStatement"})
TRANSACTIONS: Final = frozenset({"TransactGetItems", "TransactWriteItems", "ExecuteTransaction"})
ITEM_OPERATIONS: Final = (
    BATCHES | TRANSACTIONS | {"GetItem", "PutItem", "UpdateItem", "DeleteItem", "Query", "Scan", "ExecuteStatement"}
)
"""What a fault without an operation affects, so that a test can still create and describe tables."""
OPERATIONS: Final = {
    "unprocessed": BATCHES,
    "conflict": ITEM_OPERATIONS - {"GetItem", "BatchGetItem", "Query", "Scan"},
    "expired-iterator": frozenset({"GetRecords"}),
}
"""The kinds that fit only some operations."""


class RequestMember(NamedTuple):
    """A request, or one member of a batch or transaction. `attributes` include as much of the key as it names."""

    table: str
    attributes: Mapping[str, AttributeValue]
    writes: bool = False
    index_name: str = ""


def may_affect(fault: Fault, operation: str) -> bool:
    """Whether the fault concerns this operation."""
    if fault.operation is not None:
        return fault.operation == operation
    return operation in OPERATIONS.get(fault.kind, ITEM_OPERATIONS)


def affected(fault: Fault, operation: str, members: Sequence[RequestMember]) -> list[int]:
    """The positions of the members that the fault affects."""
    found = [position for position, member in enumerate(members) if _matches(fault, operation, member)]
    if fault.kind != "unprocessed":
        return found
    # DynamoDB processes at least one member of a batch that it does not refuse.
    count = min(fault.items or (len(found) if fault.key else max(1, len(found) // 2)), len(members) - 1)
    return found[-count:] if count else []


def _matches(fault: Fault, operation: str, member: RequestMember) -> bool:
    if fault.table not in (None, member.table) or (not member.table and operation in ITEM_OPERATIONS):
        return False
    if not all(_equals(member.attributes.get(name), str(value)) for name, value in (fault.key or {}).items()):
        return False
    match fault.kind:
        case "conflict":
            return member.writes or operation in TRANSACTIONS
        case "lost-reply":
            return member.writes or fault.operation is not None
        case "throttle":
            if fault.reason is not None and fault.reason not in CAUSES:
                of_index, direction, _ = parse_reason(fault.reason)
                if (direction == "Write") != member.writes or (member.index_name and not of_index):
                    return False
            return member.writes or fault.index in (None, member.index_name)  # a throttled index throttles writes
    return True


def _equals(value: AttributeValue | None, text: str) -> bool:
    try:
        return value is not None and any(
            canonical_value(value) == canonical_value({type_: text}) for type_ in "SNB" if type_ in value
        )
    except ApiError:
        return False


def members_of(operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """The members of a request that has been planned without an error, in order."""
    match operation:
        case "GetItem" | "PutItem" | "UpdateItem" | "DeleteItem":
            return [_item(body["TableName"], body, writes=operation != "GetItem")]
        case "Query" | "Scan":
            compiled = compile_request(operation, body)
            key = dict(_equalities(compiled.key_condition, compiled.values))
            return [RequestMember(table_name(body["TableName"]), key, index_name=body.get("IndexName", ""))]
        case "BatchGetItem":
            parts = body["RequestItems"].items()
            return [RequestMember(table_name(name), key) for name, part in parts for key in part["Keys"]]
        case "BatchWriteItem":
            return [
                _item(name, each.get("PutRequest") or each["DeleteRequest"], writes=True)
                for name, part in body["RequestItems"].items()
                for each in part
            ]
        case "TransactGetItems" | "TransactWriteItems":
            kinds = ("Get",) if operation == "TransactGetItems" else ("Put", "Update", "Delete", "ConditionCheck")
            actions = (each[kind] for each in body["TransactItems"] for kind in kinds if kind in each)
            return [_item(each["TableName"], each, writes=operation != "TransactGetItems") for each in actions]
        case "ExecuteStatement":
            return [_statement(body)]
        case "BatchExecuteStatement":
            return list(map(_statement, body["Statements"]))
        case "ExecuteTransaction":
            return list(map(_statement, body["TransactStatements"]))
    return [RequestMember(next((ask.table for ask in asks_of(operation, body, "")), ""), {})]


def _item(table: str, request: dict[str, Any], *, writes: bool) -> RequestMember:
    return RequestMember(table_name(table), request.get("Item") or request["Key"], writes)


def _statement(request: dict[str, Any]) -> RequestMember:
    try:
        parsed = parse(request["Statement"])
        statement, values = parsed.statement, parsed.fill(request.get("Parameters"))
    except ApiError:
        return RequestMember("", {})  # a batch answers it with its own error
    if isinstance(statement, Insert):
        attributes = values[statement.item].get("M") or {}
    else:
        attributes = dict(_equalities((statement.select if isinstance(statement, Exists) else statement).where, values))
    source = source_of(statement)
    return RequestMember(table_name(source.table), attributes, not is_read(statement), source.index or "")


def _equalities(
    condition: tree.Condition | None, values: Sequence[AttributeValue]
) -> Iterator[tuple[str, AttributeValue]]:
    waiting = [condition]
    while waiting:
        node = waiting.pop()
        if isinstance(node, tree.And):
            waiting += [node.left, node.right]
        elif isinstance(node, tree.Compare) and node.operator == "=":
            for path, value in ((node.left, node.right), (node.right, node.left)):
                if isinstance(path, tree.Path) and isinstance(value, tree.Value):
                    yield str(path.steps[0]), values[value.slot]
