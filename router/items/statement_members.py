"""Goes through a request's PartiQL statements: parses them ahead, and lists their items for faults and displays."""

from typing import Any

from trizone.api.members import RequestMember, equalities
from trizone.api.partiql.parse import parse, parse_ahead
from trizone.api.partiql.statements import Exists, Insert, is_read, source_of
from trizone.api.table_names import table_name
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.errors import ApiError


def parse_statements(body: dict[str, Any]) -> Steps[None]:
    """Parse a large request's statements in steps, so that its later stages find them cached."""
    return parse_ahead([each["Statement"] for each in _statements(body)])


def statement_items(_operation: str, body: dict[str, Any]) -> list[RequestMember]:
    """Return one member for each statement of a batch, a transaction or a single ExecuteStatement."""
    return list(map(_statement, _statements(body)))


def _statements(body: dict[str, Any]) -> list[dict[str, Any]]:
    return body.get("Statements") or body.get("TransactStatements") or [body]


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
