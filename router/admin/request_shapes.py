"""The shape of a Query, a Scan or an update: its expressions without their values. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import AttributeValue
from trizone.router.items.members import equalities
from trizone.router.partiql.parse import parse
from trizone.router.partiql.planning import parts_of, plan_select
from trizone.router.partiql.statements import Select

_FUNCTIONS: Final[dict[type, str]] = {
    tree.Size: "size",
    tree.AttributeExists: "attribute_exists",
    tree.AttributeNotExists: "attribute_not_exists",
    tree.AttributeType: "attribute_type",
    tree.Contains: "contains",
}


class ReadShape(NamedTuple):
    """A Scan has no `key_condition`."""

    key_condition: tree.Condition | None
    filter: tree.Condition | None
    values: list[AttributeValue]

    @property
    def text(self) -> str:
        """Such as `id = ? and day between ? and ?, filter size(tags) > ?`."""
        filter_ = f"filter {_text(self.filter)}" if self.filter else ""
        return ", ".join(filter(None, (_text(self.key_condition) if self.key_condition else "", filter_)))

    @property
    def has_range(self) -> bool:
        """Whether the key condition has bounds, rather than only equalities and a prefix."""
        parts = parts_of(self.key_condition, tree.And)
        return any(isinstance(each, tree.Between) or getattr(each, "operator", "=") != "=" for each in parts)

    @property
    def filter_equalities(self) -> list[str]:
        """The attributes that the filter fixes."""
        parts = parts_of(self.filter, tree.And)
        plain = (each for each in parts if isinstance(each, tree.Compare) and not _is_nested(each))
        return sorted({name for each in plain for name, _ in equalities(each, self.values)})


def read_shape(operation: str, body: dict[str, Any], keys: KeySchema) -> ReadShape:
    """Of a valid Query, Scan or SELECT on a table or index with these keys."""
    if "Statement" not in body:
        compiled = compile_request(operation, body)
        return ReadShape(compiled.key_condition, compiled.filter, compiled.values)
    parsed = parse(body["Statement"])
    assert isinstance(parsed.statement, Select)
    reading = plan_select(parsed.statement, values := parsed.fill(body.get("Parameters")), keys)
    return ReadShape(next(iter(reading.ranges), None), reading.filter, values)


def appended(update: tree.Update) -> Iterator[str]:
    """The lists that the update makes longer."""
    for action in update:
        if isinstance(action, tree.Set) and isinstance(operand := action.operand, tree.ListAppend):
            sides = (operand.first, operand.second)
            if action.path in (each.path if isinstance(each, tree.IfNotExists) else each for each in sides):
                yield _text(action.path)


def _is_nested(node: tree.Compare) -> bool:
    return any(isinstance(each, tree.Path) and len(each.steps) > 1 for each in (node.left, node.right))


def _text(node: tree.Node, *, is_inner: bool = False) -> str:
    """Lists of any length look the same, and so do the keys of a map, which are often values."""
    match node:
        case tree.Path(steps):
            return str(steps[0]) + "".join("[?]" if isinstance(each, int) else _member(each) for each in steps[1:])
        case tree.And() | tree.Or():
            parts = dict.fromkeys(_text(each, is_inner=True) for each in parts_of(node, type(node)))
            text = (" and " if isinstance(node, tree.And) else " or ").join(parts)
            return f"({text})" if is_inner and len(parts) > 1 else text
        case tree.Not(condition):
            return f"not {_text(condition, is_inner=True)}"
        case tree.Compare(operator, left, right):
            return f"{_text(left)} {operator} {_text(right)}"
        case tree.Between(operand, low, high):
            return f"{_text(operand)} between {_text(low)} and {_text(high)}"
        case tree.In(operand, _):
            return f"{_text(operand)} in (?)"
        case tree.BeginsWith(operand, prefix):
            return f"{_text(operand)} begins_with {_text(prefix)}"
    if name := _FUNCTIONS.get(type(node)):
        return f"{name}({', '.join(_text(getattr(node, field)) for field in node.__struct_fields__)})"
    return "?"


def _member(name: str) -> str:
    return ".?" if sum(map(str.isdigit, name)) > 1 else f".{name}"
