"""Assigns a slot to each value of a PartiQL statement, and collects the checks for those slots.

A *slot* is an index into a list of values that is built for each request, so that a parsed statement can be reused with
other parameters and literals. The slot's *template* (`values.py`) says how to build its value from them.
"""

from collections.abc import Iterable, Sequence
from typing import Any, cast

from trizone.api.partiql import values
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
from trizone.api.partiql.tokens import Token, token_position
from trizone.dynamo import number
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions import types
from trizone.dynamo.expressions.tree import Value
from trizone.dynamo.values import AttributeValue

_ROOT = "root"
"""What DynamoDB's messages call the path of a top-level value."""


class Slots:
    """The slots of the statement that is being parsed.

    `templates` fill the slots, in order. `checks` run over the filled slots of each request.

    `late_error` is the first of the errors that DynamoDB reports only if the statement has no other.

    `pieces` and their `starts` are those of `literals.py`.
    """

    def __init__(self, pieces: Sequence[str], starts: Sequence[int]) -> None:
        self.templates: list[values.Template] = []
        self.checks: list[types.Check] = []
        self.late_error = ""
        self._pieces = pieces
        self._index_at = {start: index for index, start in enumerate(starts)}
        self._values: set[int] = set()  # the indexes of the pieces that templates read
        self._last_position = 0

    def fixed_pieces(self) -> tuple[int, ...]:
        """Return the indexes of the pieces that another statement must have too, to share this parse."""
        pieces = self._index_at.items()
        return tuple([index for start, index in pieces if index not in self._values or start <= self._last_position])

    def lasting_position(self, token: Token) -> str:
        """Return the token's position for a message that is kept with the parse. It depends on all pieces before."""
        self._last_position = max(self._last_position, token.start)
        return token_position(token)

    def value(self, term: Term) -> Value:
        """Add a slot for a value. Raises ValidationException if the term is not a value."""
        self.templates.append(self._template(term, _ROOT))
        return Value(len(self.templates) - 1)

    def item(self, term: Term) -> Value:
        """Add a slot for the item of an INSERT. Each attribute counts as a top-level value."""
        if not isinstance(term, Tuple):
            return self.value(term)
        self.templates.append(values.ItemOf(tuple(self._members(term, _ROOT, below=_ROOT).items())))
        return Value(len(self.templates) - 1)

    def _template(self, term: Term, place: str, *, in_bag: bool = False) -> values.Written | values.Parameter:
        """Return the template for a term's value. `place` is its path within the enclosing value.

        Recurses once per level, which the bracket limit bounds. Raises ValidationException.
        """
        match term:
            case Scalar():
                return self._scalar(term, place)
            case Placeholder(index, token):
                if in_bag or place != _ROOT:  # DynamoDB allows no `?` inside a list, a map or a bag (PartiQL's set)
                    text = values.BAG_TYPES if in_bag else f"Unsupported data type: Parameter under key {place}"
                    self.late_error = self.late_error or f"{text} at {token_position(token)}"
                return values.Parameter(index)
            case Tuple():
                named = self._members(term, place)
                return _parameter_in(named.values()) or values.map_of(cast(Any, named), self._pieces)
            case Collection("list", members, _):
                listed = [self._template(each, f"{place}[{i}]") for i, each in enumerate(members)]
                return _parameter_in(listed) or values.list_of(cast(Any, listed), self._pieces)
            case Collection(_, members, _):
                listed = [self._template(each, place, in_bag=True) for each in members]
                return _parameter_in(listed) or values.set_of(cast(Any, listed), self._pieces)
        raise validation(f"Unsupported data type: {_name(term)} under key {place} at {token_position(term.token)}")

    def _scalar(self, term: Scalar, place: str) -> values.Written:
        """Return the template that reads the scalar from its piece, or a constant if it is no piece."""
        value = _constant(term.kind, term.content, place)
        if (index := self._index_at.get(term.start)) is None:
            return values.Constant(value)
        self._values.add(index)
        is_negative = term.kind == "N" and str(term.content).startswith("-")
        return values.Literal(index, term.kind, "-" if is_negative else "")

    def _members(self, term: Tuple, place: str, below: str = "") -> dict[str, values.Written | values.Parameter]:
        """Return the template of each member of a map by its name. `below`, if given, is the path of every member."""
        names = set()
        for name, _ in term.members:
            if name in names:
                raise validation(f"Duplicate keys in tuple. Key: {name} under {place}")
            names.add(name)
        return {name: self._template(member, below or f"{place}.{name}") for name, member in term.members}


def _parameter_in(members: Iterable[values.Template]) -> values.Parameter | None:
    """Return a parameter among a collection's members. It stands in for the collection, which gets a `late_error`."""
    return next((each for each in members if isinstance(each, values.Parameter)), None)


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
    values.check_scale(text.removeprefix("-"))
    try:
        return {"N": number.normalise(text)}
    except ApiError as error:
        raise validation(f"{error.message} under {place}") from None
