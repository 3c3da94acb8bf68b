"""Describes what a request asks of each table, for the request feed. Pure.

Every text has a bounded length, and none refers to the request's body, so even a large request has a small record.

The feed is what `trizone requests` shows. A *member* is one read or write in a request: PutItem has one, and a batch
has many. A *part* sums up the members on one table. Its *shape* is their expressions with `?` for each value.
`accesses` supply the capacity units, if the request's calls were recorded.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from typing import Any, Final

from trizone.api.members import RequestMember
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.monitoring.request_feed import RequestPart
from trizone.cluster.monitoring.usage_feed import TableAccess
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import Table
from trizone.formats.plain_json import brief_text
from trizone.router.admin.request_records import TEXT_MAX, shortened
from trizone.router.admin.request_shapes import expressions_text
from trizone.router.core.api import Operation

MEMBERS_SHOWN: Final = 5
"""So many of a table's members in a batch or transaction are described. The others are only counted."""
COMPILED_LENGTH_MAX: Final = 16 << 10
"""No further table's members are compiled after this many characters of expressions, which take up to 50 ms."""
VALUE_LENGTH_MAX: Final = 100
_OPERATION_OF: Final = {"Get": "GetItem", "Put": "PutItem", "Update": "UpdateItem"}
type _Action = tuple[str, Mapping[str, Any]]
"""A member's verb, such as Put, and its parameters. The verb is empty if the operation or statement tells it."""


def parts_of_request(
    operation: Operation, body: dict[str, Any], accesses: Iterable[TableAccess], topology: Topology, *, values: bool
) -> Iterator[RequestPart]:
    """Yield a part for each table, with keys and values only if `values`. A malformed request may raise anything."""
    assert operation.spec.members is not None
    if statements := body.get("Statements") or body.get("TransactStatements"):
        from trizone.api.partiql.parse import check_total_tokens  # other requests must not load the parser

        check_total_tokens(each["Statement"] for each in statements)  # before any of them is parsed
    by_table = defaultdict(list)
    for member, action in zip(operation.spec.members(operation.name, body), _actions(body), strict=True):
        by_table[member.table].append((member, action))
    by_id = {each.table: each for each in accesses}
    room = COMPILED_LENGTH_MAX
    for name, members in by_table.items():
        table = topology.table_named(name)
        part = RequestPart(shortened(name), table.id if table else 0, shortened(members[0][0].index_name), len(members))
        shown = members[:MEMBERS_SHOWN]
        if room > 0:
            room -= sum(_text_length(parameters) for _, (_, parameters) in shown)
            with suppress(ApiError):  # the request's own error says what is wrong with an expression
                part.shape, part.expression = _texts(operation.name, shown, values=values)
        if values and table:
            part.keys = tuple(filter(None, (_key_text(table, member) for member, _ in shown)))
        if access := by_id.get(part.table_id):
            units = sum(access.units.values())
            part.read_units, part.write_units = (0.0, units) if access.kind == "write" else (units, 0.0)
            part.read, part.returned, part.is_scan = access.read, access.returned, access.kind == "scan"
        yield part


def _text_length(parameters: Mapping[str, Any]) -> int:
    return sum(len(text) for name, text in parameters.items() if name.endswith("Expression"))


def _actions(body: dict[str, Any]) -> Iterator[_Action]:
    """Yield an action for each member of the request, in the members' order."""
    if "RequestItems" in body:
        for part in body["RequestItems"].values():
            # BatchGetItem has an object for each table, and BatchWriteItem a list.
            if isinstance(part, dict):
                yield from [("Get", part)] * len(part["Keys"])
            else:
                yield from (("Put" if each.get("PutRequest") else "Delete", {}) for each in part)
    elif "TransactItems" in body:
        yield from (action for each in body["TransactItems"] for action in each.items())
    else:
        yield from (("", each) for each in body.get("Statements") or body.get("TransactStatements") or [body])


def _texts(operation: str, members: Sequence[tuple[RequestMember, _Action]], *, values: bool) -> tuple[str, str]:
    """Return the members' distinct expressions without values, and with them. Raises ApiError."""
    shapes, expressions = set(), []
    for member, action in members[:1] if operation == "BatchGetItem" else members:  # its keys share one projection
        verb, compiled = _compiled(operation, *action)
        shapes.add(_labelled(verb, expressions_text(compiled)))
        if values:
            is_put = verb in ("Put", "Insert") or operation == "PutItem"
            item = brief_text({"M": member.attributes}, TEXT_MAX) if is_put else ""
            expressions.append(_labelled(verb, ", ".join(filter(None, (_with_values(compiled), item)))))
    return shortened("; ".join(sorted(shapes))), shortened("; ".join(dict.fromkeys(expressions)))


def _with_values(compiled: Compiled) -> str:
    return expressions_text(compiled, cache(lambda slot: brief_text(compiled.values[slot], VALUE_LENGTH_MAX)))


def _labelled(verb: str, text: str) -> str:
    return ": ".join(filter(None, (verb, text)))


def _compiled(operation: str, verb: str, request: Mapping[str, Any]) -> tuple[str, Compiled]:
    """Return a member's verb and expressions. A statement's literals become slots, like its parameters."""
    if "Execute" not in operation:
        # The remaining verbs, Delete and ConditionCheck, both have the expressions of a DeleteItem.
        return verb, compile_request(_OPERATION_OF.get(verb, "DeleteItem") if verb else operation, request)
    from trizone.api.partiql.parse import parse
    from trizone.api.partiql.statements import Exists

    parsed = parse(request["Statement"])
    statement = parsed.statement.select if isinstance(parsed.statement, Exists) else parsed.statement
    return type(parsed.statement).__name__, Compiled(
        values=parsed.fill(request.get("Parameters")),
        key_condition=getattr(statement, "where", None),
        update=getattr(statement, "update", None),
        projection=getattr(statement, "projection", None),
    )


def _key_text(table: Table, member: RequestMember) -> str:
    """Return as much of the key as the member names, such as `PK = "a", SK = 7`."""
    keys = next((each.keys for each in table.indexes if each.name == member.index_name), table.keys)
    named = (name for name in keys.attributes if name in member.attributes)
    return shortened(", ".join(f"{name} = {brief_text(member.attributes[name], VALUE_LENGTH_MAX)}" for name in named))
