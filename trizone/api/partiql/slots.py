"""Assigns a slot to each value of a PartiQL statement, and collects the checks for those slots.

A *slot* is an index into a list of values that is built for each request, so that a parsed statement can be reused with
other parameters. The slot's *template* (`values.py`) says how to build its value from literals and parameters.
"""

import re

from trizone.api.partiql import values
from trizone.api.partiql.faults import malformed, token_position
from trizone.api.partiql.terms import (
    Attribute,
    Collection,
    FunctionCall,
    MissingLiteral,
    Placeholder,
    Scalar,
    Sum,
    Term,
    Tuple,
)
from trizone.dynamo import number
from trizone.dynamo.digits import saturated
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions import types
from trizone.dynamo.expressions.tree import Value
from trizone.dynamo.values import AttributeValue

_SCALE = re.compile(r"[0-9]*(?:\.([0-9]*))?(?:e([+-]?[0-9]+))?", re.IGNORECASE)
_SCALE_MAX = 2**31 - 1
_ROOT = "root"
"""What DynamoDB's messages call the path of a top-level value."""


class Slots:
    """The slots of the statement that is being parsed.

    `templates` fill the slots, in order. `checks` run over the filled slots of each request.

    `late_error` is the first of the errors that DynamoDB reports only if the statement has no other.
    """

    def __init__(self) -> None:
        self.templates: list[values.Template] = []
        self.checks: list[types.Check] = []
        self.late_error = ""

    def value(self, term: Term) -> Value:
        """Add a slot for a value. Raises ValidationException if the term is not a value."""
        self.templates.append(self._template(term, _ROOT))
        return Value(len(self.templates) - 1)

    def item(self, term: Term) -> Value:
        """Add a slot for the item of an INSERT. Each attribute counts as a top-level value."""
        if not isinstance(term, Tuple):
            return self.value(term)
        self.templates.append(values.ItemOf(tuple(self._pairs(term, _ROOT, below=_ROOT))))
        return Value(len(self.templates) - 1)

    def _template(self, term: Term, place: str, *, in_bag: bool = False) -> values.Template:
        """Return the template for a term's value. `place` is its path within the enclosing value.

        Recurses once per level, which the bracket limit bounds. Raises ValidationException.
        """
        match term:
            case Scalar(kind, content, _):
                return values.Constant(_constant(kind, content, place))
            case Placeholder(index, token):
                if in_bag or place != _ROOT:  # DynamoDB allows no `?` inside a list, a map or a bag (PartiQL's set)
                    text = values.BAG_TYPES if in_bag else f"Unsupported data type: Parameter under key {place}"
                    self.late_error = self.late_error or f"{text} at {token_position(token)}"
                return values.Parameter(index)
            case Tuple():
                return values.map_of(self._pairs(term, place))
            case Collection("list", members, _):
                return values.list_of([self._template(each, f"{place}[{i}]") for i, each in enumerate(members)])
            case Collection(_, members, _):
                return values.set_of([self._template(each, place, in_bag=True) for each in members])
        raise validation(f"Unsupported data type: {_name(term)} under key {place} at {token_position(term.token)}")

    def _pairs(self, term: Tuple, place: str, below: str = "") -> list[tuple[str, values.Template]]:
        """Return the name and template of each member of a map. `below`, if given, is the path of every member."""
        names = [name for name, _ in term.members]
        twice = next((name for index, name in enumerate(names) if name in names[:index]), None)
        if twice is not None:
            raise validation(f"Duplicate keys in tuple. Key: {twice} under {place}")
        return [(name, self._template(member, below or f"{place}.{name}")) for name, member in term.members]


def _name(term: Term) -> str:
    """Return what error messages call a term that is not a value."""
    match term:
        case FunctionCall(name, _, _):
            return name
        case Attribute(path, _):
            return str(path.steps[0])
        case Sum(operator, _, _, _):
            return operator
        case MissingLiteral():
            return "missing"
    return "condition"


def _constant(kind: str, content: str | bool, place: str) -> AttributeValue:
    """Return the canonical attribute value for a literal."""
    if kind != "N":
        return {kind: content}
    text = str(content)
    _check_scale(text.removeprefix("-"))
    try:
        return {"N": number.normalise(text)}
    except ApiError as error:
        raise validation(f"{error.message} under {place}") from None


def _check_scale(text: str) -> None:
    """Refuse a number whose exponent or scale overflows 32 bits, because Amazon's parser cannot read it."""
    parts = _SCALE.fullmatch(text)
    if parts is None:
        return
    fraction = parts[1] or ""
    exponent = saturated(parts[2] or "0")
    if abs(exponent) > _SCALE_MAX or len(fraction) - exponent > _SCALE_MAX:
        raise malformed()
