"""Builds the DynamoDB requests that run a design's access patterns on a cluster.

Expressions refer to the user's names and values only through placeholders.

A design describes an application's tables and requests. An `AccessPlan` says how to serve one of its reads: `target`
is the index to read, or "" for the table, and `fetches` is set if that index lacks some of the wanted attributes.
"""

from typing import Any, Final

from trizone.data_tools.design.model import AccessPattern, Comparisons
from trizone.data_tools.design.reads import AccessPlan
from trizone.data_tools.design.writes import ItemWrite, operation_of
from trizone.dynamo.expressions.placeholders import Placeholders
from trizone.dynamo.keys import key_of
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item

_FORMS: Final = {"between": "{} BETWEEN {} AND {}", "begins_with": "begins_with({}, {})"}
"""The syntax of the operators that are not written as `name operator value`."""


def _condition(placeholders: Placeholders, comparisons: Comparisons) -> str:
    """Return the expression that requires all the comparisons."""
    terms = []
    for name, comparison in comparisons.items():
        form = _FORMS.get(comparison.operator, "{} " + comparison.operator + " {}")
        terms.append(placeholders.fill(form, name, *comparison.values))
    return " AND ".join(terms)


def page_request(plan: AccessPlan, key_condition: Comparisons, start: Item | None) -> dict[str, Any]:
    """Return the Query or Scan request for the page after the key `start`. Empty members are left out."""
    placeholders = Placeholders("#", ":")
    fetches_through_local_index = plan.fetches and not plan.is_global
    request = placeholders.request(
        TableName=plan.table.name,
        IndexName=plan.target,
        KeyConditionExpression=_condition(placeholders, key_condition),
        FilterExpression=_condition(placeholders, plan.filter),
        Select="ALL_ATTRIBUTES" if fetches_through_local_index else None,
        ConsistentRead=plan.pattern.consistent,
        Limit=plan.limit,
        ExclusiveStartKey=start,
    )
    if key_condition and plan.pattern.descending:
        request["ScanIndexForward"] = False
    return request


def get_request(plan: AccessPlan, keys: list[Item]) -> tuple[str, dict[str, Any]]:
    """Return the operation and the request that read the items with these keys."""
    name = plan.table.name
    consistent = plan.pattern.consistent
    if plan.operation == "TransactGetItems":
        return plan.operation, {"TransactItems": [{"Get": {"TableName": name, "Key": key}} for key in keys]}
    if plan.operation == "GetItem":
        return plan.operation, {"TableName": name, "Key": keys[0], "ConsistentRead": consistent}
    return "BatchGetItem", {"RequestItems": {name: {"Keys": keys, "ConsistentRead": consistent}}}


def write_request(pattern: AccessPattern, table: Table, change: ItemWrite) -> tuple[str, dict[str, Any]]:
    """Return the operation and the request that turn the item `change.before` into `change.after`."""
    placeholders = Placeholders("#", ":")
    item = change.subject.item  # the old item, or for a put the new one
    members: dict[str, Any] = {"Item": item} if pattern.action == "put" else {"Key": key_of(table, item)}
    if change.before and change.after:  # an update; a put has no `before`, and a delete no `after`
        new = change.after.item
        written = {
            name: value
            for name, value in new.items()
            if (item.get(name) != value or name in pattern.changes) and name not in table.keys.attributes
        }
        removed = [name for name in item if name not in new]
        if not written and not removed:
            # The changed attribute exists only in the design, as input for others. An UpdateExpression cannot be
            # empty, so remove that attribute, which has no effect.
            removed = [next(iter(pattern.changes), pattern.append)]
        members["UpdateExpression"] = placeholders.update(written, removed)
    request = placeholders.request(TableName=table.name, **members)
    if pattern.transaction:
        request = {"TransactItems": [{pattern.action.title(): request}]}
    return operation_of(pattern), request
