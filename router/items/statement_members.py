"""Goes through a request's PartiQL statements: prepares them in steps, and lists their items for faults and feeds."""

from typing import Any

from trizone.api.large_values import sized_item_in_steps
from trizone.api.members import RequestMember, equalities
from trizone.api.partiql.parse import parse, parse_ahead
from trizone.api.partiql.statements import Exists, Insert, is_read, source_of
from trizone.api.table_names import table_name
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.errors import ApiError


def prepare_statements(statements: list[dict[str, Any]]) -> Steps[None]:
    """Parse a large request's statements and make their Parameters canonical, so that its later stages are short."""
    yield from parse_ahead([each["Statement"] for each in statements])
    for each in statements:
        if parameters := each.get("Parameters"):
            each["Parameters"] = yield from canonical_parameters(parameters)


def canonical_parameters(parameters: list[Any]) -> Steps[list[Any]]:
    """Return the parameters in their canonical form. Invalid ones stay, so that `Parsed.fill` reports them."""
    try:
        canonical, _ = yield from sized_item_in_steps({str(index): each for index, each in enumerate(parameters)})
    except ApiError:
        return parameters
    return list(canonical.values())


def statement_items(_operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Return one member for each statement of a batch, a transaction or a single ExecuteStatement."""
    return list(map(_statement, body.get("Statements") or body.get("TransactStatements") or [body]))


def _statement(request: dict[str, Any]) -> RequestMember:
    """Describe a statement by its table, and by the attributes that it inserts or that its WHERE clause fixes."""
    try:
        parsed = parse(request["Statement"])
        statement, values = parsed.statement, parsed.fill(request.get("Parameters"))
    except ApiError:
        return RequestMember("", {})  # a batch answers it with its own error
    if isinstance(statement, Insert):
        attributes = values[statement.item].get("M") or {}
    else:
        attributes = dict(equalities((statement.select if isinstance(statement, Exists) else statement).where, values))
    source = source_of(statement)
    return RequestMember(table_name(source.table), attributes, not is_read(statement), source.index or "")
