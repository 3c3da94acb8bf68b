"""Lists the IAM permissions that PartiQL statements need, as `permissions.py` does for other requests.

A permission's *details* are a function that computes its condition keys if a policy has conditions. It gets the table,
or None if that does not exist, and the names of the `wanted` keys.
"""

from collections.abc import Iterator, Mapping
from collections.abc import Set as AbstractSet
from functools import partial
from typing import Any

from trizone.api.arns import Arns
from trizone.api.partiql.parse import Parsed, check_total_tokens, parse
from trizone.api.partiql.planning import item_key, plan_select
from trizone.api.partiql.statements import Delete, Exists, Insert, Select, Update, source_of
from trizone.api.table_names import table_name
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions import tree
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue
from trizone.router.access.permissions import (
    ATTRIBUTES,
    FULL_TABLE_SCAN,
    RETURN_VALUES,
    SELECT,
    equated,
    in_order,
    key_values,
    keys_of,
    return_values,
    within,
)
from trizone.router.core.access_request import AccessRequest

PARTIQL_ACTIONS = ("PartiQLSelect", "PartiQLInsert", "PartiQLUpdate", "PartiQLDelete")


def on_statement(_operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permission for an ExecuteStatement request."""
    yield _asked_by(body["Statement"], body, arns)


def on_statements(operation: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield one permission for each statement of a batch or transaction."""
    member = "TransactStatements" if operation == "ExecuteTransaction" else "Statements"
    check_total_tokens(each["Statement"] for each in body[member])
    for each in body[member]:
        try:
            ask = _asked_by(each["Statement"], each, arns)
        except ApiError:
            if member == "TransactStatements":
                raise
            continue  # the statement only gets an error and is not executed
        if member == "TransactStatements":
            ask = ask._replace(details=partial(within, "ExecuteTransaction", body, ask.details))
        yield ask


def _asked_by(text: str, body: dict[str, Any], arns: Arns) -> AccessRequest:
    """Return the permission that a statement needs. Each kind has its own action, and EXISTS counts as SELECT."""
    parsed = parse(text)
    source = source_of(parsed.statement)
    kind = "Select" if isinstance(parsed.statement, Exists) else type(parsed.statement).__name__
    resource = arns.index(source.table, source.index)
    details = partial(_statement_details, parsed, body)
    return AccessRequest(f"dynamodb:PartiQL{kind}", resource, table_name(source.table), details)


def _statement_details(
    parsed: Parsed, body: Mapping[str, Any], table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    values = parsed.fill(body.get("Parameters"))
    statement = parsed.statement
    if isinstance(statement, Exists):
        statement = statement.select
    match statement:
        case Select():
            return _select_details(statement, values, table, wanted)
        case Insert():
            item = values[statement.item].get("M") or {}
            details = {ATTRIBUTES: in_order(set(item)), RETURN_VALUES: return_values(body)}
            if table is not None:
                details |= key_values([item], table.keys, wanted)
            return details
        case Update() | Delete():
            names = tree.attributes_of(statement.where, statement.update if isinstance(statement, Update) else None)
            shown = {"ReturnValues": statement.returning, **_shown_on_failure(body)}
            details = {ATTRIBUTES: in_order(names), RETURN_VALUES: return_values(shown)}
            # `item_key` splits the WHERE clause into the item's key and the remaining condition.
            if table is not None and (found := item_key(statement.where, values, table.keys)) is not None:
                details |= key_values([found[0]], table.keys, wanted)
            return details


def _shown_on_failure(body: Mapping[str, Any]) -> dict[str, Any]:
    name = "ReturnValuesOnConditionCheckFailure"
    return {name: body[name]} if name in body else {}


def _select_details(
    statement: Select, values: list[AttributeValue], table: Table | None, wanted: AbstractSet[str]
) -> dict[str, tuple[str, ...]]:
    names = tree.attributes_of(statement.where, statement.projection)
    selected = "ALL_ATTRIBUTES" if statement.projection is None else "SPECIFIC_ATTRIBUTES"
    details = {ATTRIBUTES: in_order(names), SELECT: (selected,)}
    if table is not None:
        keys = keys_of(table, statement.source.index)
        # There is one key condition for each partition key that is read, and none for a scan.
        ranges = plan_select(statement, values, keys).ranges
        details[FULL_TABLE_SCAN] = ("false" if ranges else "true",)
        if ranges:
            details |= key_values([item for each in ranges for item in equated(each, values, keys)], keys, wanted)
    return details
