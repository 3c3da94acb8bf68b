"""Writes a request's expressions as text. Without their values, that is the request's shape. Pure.

Operators' tools show these texts. A parsed expression refers to each value by its *slot*, an index into `values`.
"""

import re
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final, NamedTuple

from msgspec.structs import astuple

from trizone.api.members import equalities
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import AttributeValue

NAME_LENGTH_MAX: Final = 255
"""Names are cut, because one expression can mention a name of 64 KB a thousand times."""
_TWO_DIGITS: Final = re.compile(r"\d\D*\d")
_FORMATS: Final[dict[type, str]] = {
    tree.Between: "{} between {} and {}",
    tree.BeginsWith: "{} begins_with {}",
    tree.Size: "size({})",
    tree.AttributeExists: "attribute_exists({})",
    tree.AttributeNotExists: "attribute_not_exists({})",
    tree.AttributeType: "attribute_type({}, {})",
    tree.Contains: "contains({}, {})",
    tree.IfNotExists: "if_not_exists({}, {})",
    tree.ListAppend: "list_append({}, {})",
    tree.Set: "set {} = {}",
    tree.Remove: "remove {}",
    tree.Add: "add {} {}",
    tree.DeleteFrom: "delete {} {}",
}
type _SlotText = Callable[[int], str] | None


class ReadShape(NamedTuple):
    """The conditions of a Query, Scan or SELECT. A scan has no `key_condition`."""

    key_condition: tree.Condition | None
    filter: tree.Condition | None
    values: list[AttributeValue]

    @property
    def text(self) -> str:
        """Such as `id = ? and day between ? and ?, filter size(tags) > ?`."""
        return expressions_text(Compiled(key_condition=self.key_condition, filter=self.filter))

    @property
    def has_range(self) -> bool:
        """Whether the key condition has bounds, rather than only equalities and a prefix."""
        parts = tree.parts_of(self.key_condition, tree.And)
        return any(isinstance(each, tree.Between) or getattr(each, "operator", "=") != "=" for each in parts)

    @property
    def filter_equalities(self) -> list[str]:
        """The attributes that the filter fixes."""
        parts = tree.parts_of(self.filter, tree.And)
        plain = (each for each in parts if isinstance(each, tree.Compare) and not _is_nested(each))
        return sorted({name for each in plain for name, _ in equalities(each, self.values)})


def read_shape(operation: str, body: dict[str, Any], keys: KeySchema) -> ReadShape:
    """Return the conditions of a valid Query, Scan or SELECT on a table or index with these keys."""
    if "Statement" not in body:
        compiled = compile_request(operation, body)
        return ReadShape(compiled.key_condition, compiled.filter, compiled.values)
    from trizone.api.partiql.parse import parse
    from trizone.api.partiql.planning import plan_select
    from trizone.api.partiql.statements import Select

    parsed = parse(body["Statement"])
    assert isinstance(parsed.statement, Select)
    reading = plan_select(parsed.statement, values := parsed.fill(body.get("Parameters")), keys)
    # A SELECT has one key condition for each partition key that it reads. The first stands for all.
    return ReadShape(next(iter(reading.ranges), None), reading.filter, values)


def expressions_text(compiled: Compiled, value: _SlotText = None) -> str:
    """Return all expressions, such as `set n = n + ?, if n < ?`. `value` gives the text of a slot in place of ?."""
    clauses: list[tuple[str, tree.Node | None]]
    clauses = [("", compiled.key_condition), *(("", each) for each in compiled.update or ())]
    clauses += [("filter ", compiled.filter), ("if ", compiled.condition)]
    clauses += (("" if at else "only ", path) for at, path in enumerate(compiled.projection or ()))
    return ", ".join(word + _text(node, value) for word, node in clauses if node)


def appended(update: tree.Update) -> Iterator[str]:
    """Yield the path of each list that the update appends to."""
    for action in update:
        if isinstance(action, tree.Set) and isinstance(operand := action.operand, tree.ListAppend):
            sides = (operand.first, operand.second)
            if action.path in (each.path if isinstance(each, tree.IfNotExists) else each for each in sides):
                yield _text(action.path)


def _is_nested(node: tree.Compare) -> bool:
    return any(isinstance(each, tree.Path) and len(each.steps) > 1 for each in (node.left, node.right))


def _text(node: tree.Node, value: _SlotText = None, *, is_inner: bool = False) -> str:
    """Return the text of an expression. `is_inner` puts an AND or OR in parentheses.

    Without `value`, lists of any length look the same, and so do the keys of a map, which are often values.
    """
    text = partial(_text, value=value)
    match node:
        case tree.Value(slot):
            return value(slot) if value else "?"
        case tree.Path(steps):
            return str(steps[0])[:NAME_LENGTH_MAX] + "".join(_step(each, is_exact=bool(value)) for each in steps[1:])
        case tree.And() | tree.Or():
            parts = dict.fromkeys(text(each, is_inner=True) for each in tree.parts_of(node, type(node)))
            joined = (" and " if isinstance(node, tree.And) else " or ").join(parts)
            return f"({joined})" if is_inner and len(parts) > 1 else joined
        case tree.Not(condition):
            return f"not {text(condition, is_inner=True)}"
        case tree.Compare(operator, left, right) | tree.Arithmetic(operator, left, right):
            return f"{text(left)} {operator} {text(right)}"
        case tree.In(operand, choices):
            return f"{text(operand)} in ({', '.join(map(text, choices)) if value else '?'})"
    operands = [text(each) for each in astuple(node) if isinstance(each, tree.Node)]
    return _FORMATS[type(node)].format(*operands)


def _step(step: str | int, *, is_exact: bool) -> str:
    """Return one step of a path. Unless `is_exact`, list indexes and map keys that look like data become `?`."""
    if isinstance(step, int):
        return f"[{step}]" if is_exact else "[?]"
    looks_like_value = len(step) > NAME_LENGTH_MAX or _TWO_DIGITS.search(step)
    return ".?" if looks_like_value and not is_exact else f".{step[:NAME_LENGTH_MAX]}"
