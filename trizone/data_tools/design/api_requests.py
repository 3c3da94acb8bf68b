"""The API's requests for planned reads and writes. Users' names and values appear only as placeholders."""

from __future__ import annotations

from typing import Any, Final

from trizone.data_tools.design.model import AccessPattern, Comparisons
from trizone.data_tools.design.reads import AccessPlan
from trizone.data_tools.design.writes import ItemWrite, operation_of
from trizone.dynamo.expressions.placeholders import Placeholders
from trizone.dynamo.keys import key_of
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item

_FORMS: Final = {"between": "{} BETWEEN {} AND {}", "begins_with": "begins_with({}, {})"}


def _condition(placeholders: Placeholders, comparisons: Comparisons) -> str:
    return " AND ".join(
        placeholders.fill(_FORMS.get(each.operator, f"{{}} {each.operator} {{}}"), name, *each.values)
        for name, each in comparisons.items()
    )


def page_request(plan: AccessPlan, key_condition: Comparisons, start: Item | None) -> dict[str, Any]:
    """Of Query or Scan."""
    placeholders = Placeholders("#", ":")
    return placeholders.request(
        TableName=plan.table.name,
        IndexName=plan.target,
        KeyConditionExpression=_condition(placeholders, key_condition),
        FilterExpression=_condition(placeholders, plan.filter),
        Select=plan.fetches and not plan.is_global and "ALL_ATTRIBUTES",
        ConsistentRead=plan.pattern.consistent,
        Limit=plan.limit,
        ExclusiveStartKey=start,
    ) | ({"ScanIndexForward": False} if key_condition and plan.pattern.descending else {})


def get_request(plan: AccessPlan, keys: list[Item]) -> tuple[str, dict[str, Any]]:
    """The operation and its request."""
    name, consistent = plan.table.name, plan.pattern.consistent
    if plan.operation == "TransactGetItems":
        return plan.operation, {"TransactItems": [{"Get": {"TableName": name, "Key": key}} for key in keys]}
    if plan.operation == "GetItem":
        return plan.operation, {"TableName": name, "Key": keys[0], "ConsistentRead": consistent}
    return "BatchGetItem", {"RequestItems": {name: {"Keys": keys, "ConsistentRead": consistent}}}


def write_request(pattern: AccessPattern, table: Table, change: ItemWrite) -> tuple[str, dict[str, Any]]:
    """The operation and its request."""
    placeholders, item = Placeholders("#", ":"), change.subject.item
    members: dict[str, Any] = {"Item": item} if pattern.action == "put" else {"Key": key_of(table, item)}
    if change.before and change.after:
        new = change.after.item
        written = {
            name: value
            for name, value in new.items()
            if (item.get(name) != value or name in pattern.changes) and name not in table.keys.attributes
        }
        removed = [name for name in item if name not in new]
        if not written and not removed:  # only an attribute that is not stored has changed
            removed = [next(iter(pattern.changes), pattern.append)]
        members["UpdateExpression"] = placeholders.update(written, removed)
    request = placeholders.request(TableName=table.name, **members)
    if pattern.transaction:
        request = {"TransactItems": [{pattern.action.title(): request}]}
    return operation_of(pattern), request
