"""The API's requests for planned reads and writes. Users' names and values appear only as placeholders."""

from __future__ import annotations

from typing import Any, Final

from trizone.design.model import AccessPattern, Comparisons
from trizone.design.reads import AccessPlan
from trizone.design.writes import ItemWrite, operation_of
from trizone.dynamo.keys import key_of
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, Item

_FORMS: Final = {"between": "{} BETWEEN {} AND {}", "begins_with": "begins_with({}, {})"}


class _Placeholders:
    def __init__(self) -> None:
        self._names: dict[str, str] = {}
        self._values: Item = {}

    def name(self, name: str) -> str:
        self._names[placeholder := f"#{len(self._names)}"] = name
        return placeholder

    def value(self, value: AttributeValue) -> str:
        self._values[placeholder := f":{len(self._values)}"] = value
        return placeholder

    def condition(self, comparisons: Comparisons) -> str:
        return " AND ".join(
            _FORMS.get(each.operator, f"{{}} {each.operator} {{}}").format(
                self.name(name), *map(self.value, each.values)
            )
            for name, each in comparisons.items()
        )

    def request(self, **members: Any) -> dict[str, Any]:
        """Without the members that are empty or false."""
        members |= {"ExpressionAttributeNames": self._names, "ExpressionAttributeValues": self._values}
        return {member: value for member, value in members.items() if value}


def page_request(plan: AccessPlan, key_condition: Comparisons, start: Item | None) -> dict[str, Any]:
    """Of Query or Scan."""
    placeholders = _Placeholders()
    return placeholders.request(
        TableName=plan.table.name,
        IndexName=plan.target,
        KeyConditionExpression=placeholders.condition(key_condition),
        FilterExpression=placeholders.condition(plan.filter),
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
    placeholders, item = _Placeholders(), change.subject.item
    members: dict[str, Any] = {"Item": item} if pattern.action == "put" else {"Key": key_of(table, item)}
    if change.before and change.after:
        new = change.after.item
        written = [
            f"{placeholders.name(name)} = {placeholders.value(value)}"
            for name, value in new.items()
            if (item.get(name) != value or name in pattern.changes) and name not in table.keys.attributes
        ]
        removed = [placeholders.name(name) for name in item if name not in new]
        if not written and not removed:  # only an attribute that is not stored has changed
            removed = [placeholders.name(next(iter(pattern.changes), pattern.append))]
        clauses = {"SET": written, "REMOVE": removed}
        members["UpdateExpression"] = " ".join(f"{verb} {', '.join(each)}" for verb, each in clauses.items() if each)
    request = placeholders.request(TableName=table.name, **members)
    return operation_of(pattern), {
        "TransactItems": [{pattern.action.title(): request}]
    } if pattern.transaction else request
