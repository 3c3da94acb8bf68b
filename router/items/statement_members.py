"""Lists the items that PartiQL statements read or write, for fault injection and for the display of requests."""

from typing import Any

from trizone.api.members import RequestMember, equalities
from trizone.api.partiql.parse import parse
from trizone.api.partiql.statements import Exists, Insert, is_read, source_of
from trizone.api.table_names import table_name
from trizone.dynamo.errors import ApiError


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
