"""Defines the *templates* for the values in a PartiQL statement: literals, `?` parameters, and collections.

Templates are built once for all statements of one shape. `bind` gives them the literals of one statement, which are
among its *pieces* (`literals.py`). `fill` then makes attribute values of them for each request.
"""

import re
from collections.abc import Sequence

import msgspec

from trizone.api.partiql.tokens import malformed, unquoted
from trizone.dynamo import number
from trizone.dynamo.digits import saturated
from trizone.dynamo.errors import validation
from trizone.dynamo.values import NESTING_MAX, AttributeValue, canonical_item, canonical_value

BAG_TYPES = "Unsupported data type in Bag. DynamoDB only supports either numbers or strings in bags"
_SET_OF = {"S": "SS", "N": "NS"}
_SCALE = re.compile(r"[0-9]*(?:\.([0-9]*))?e([+-]?[0-9]+)", re.IGNORECASE)
_SCALE_MAX = 2**31 - 1


class Constant(msgspec.Struct, frozen=True):
    """A canonical value, the same for every request."""

    value: AttributeValue


class Literal(msgspec.Struct, frozen=True):
    """The value of type `kind` that the piece with this index spells. A number may have a minus as its `sign`."""

    index: int
    kind: str
    sign: str = ""


class ListOf(msgspec.Struct, frozen=True):
    """A list of so many levels, in which a scalar counts as one."""

    members: tuple[Written, ...]
    depth: int


class MapOf(msgspec.Struct, frozen=True):
    """A map of so many levels."""

    members: tuple[tuple[str, Written], ...]
    depth: int


class SetOf(msgspec.Struct, frozen=True):
    """A set, which PartiQL calls a bag."""

    members: tuple[Written, ...]


class Parameter(msgspec.Struct, frozen=True):
    """The request's parameter with this index, from 0."""

    index: int


class ItemOf(msgspec.Struct, frozen=True):
    """The item of an INSERT. Unlike a map, it may hold parameters, and does not count as a level of nesting."""

    members: tuple[tuple[str, Written | Parameter], ...]


class BoundItem(msgspec.Struct, frozen=True):
    """The item of one INSERT: its attributes in order, and the indexes of those that are parameters."""

    attributes: dict[str, AttributeValue | None]
    parameters: dict[str, int]


type Written = Constant | Literal | ListOf | MapOf | SetOf
"""A value that the statement's text determines."""
type Template = Written | Parameter | ItemOf
type Bound = Constant | Parameter | BoundItem


def bind(template: Template, pieces: Sequence[str]) -> Bound:
    """Evaluate the template's literals. Raises ValidationException, though not in a statement's own words."""
    if isinstance(template, Parameter):
        return template
    if not isinstance(template, ItemOf):
        return Constant(value_of(template, pieces))
    item = BoundItem({}, {})
    for name, member in template.members:
        if isinstance(member, Parameter):
            item.attributes[name] = None
            item.parameters[name] = member.index
        else:
            item.attributes[name] = value_of(member, pieces)
    return item


def fill(bound: Bound, parameters: Sequence[AttributeValue]) -> AttributeValue:
    """Return the canonical value for a request. Raises ValidationException for an item that is not valid."""
    if isinstance(bound, Constant):
        return bound.value
    if isinstance(bound, Parameter):
        return parameters[bound.index]
    given = {name: parameters[index] for name, index in bound.parameters.items()}
    return {"M": canonical_item(bound.attributes | given)}


def value_of(template: Written, pieces: Sequence[str]) -> AttributeValue:
    """Return the canonical value. The limit on nesting bounds the recursion. Raises ValidationException."""
    if isinstance(template, Literal):
        piece = pieces[template.index]
        if template.kind == "S":
            return {"S": unquoted(piece)}
        if template.kind == "BOOL":
            return {"BOOL": piece.lower() == "true"}
        check_scale(piece)
        return {"N": number.normalise(template.sign + piece)}
    match template:
        case Constant(value):
            return value
        case ListOf(members, _):
            return {"L": [value_of(member, pieces) for member in members]}
        case MapOf(pairs, _):
            return {"M": {name: value_of(member, pieces) for name, member in pairs}}
        case SetOf(members):
            return _set([value_of(member, pieces) for member in members])


def check_scale(text: str) -> None:
    """Refuse a number whose exponent or scale overflows 32 bits, because Amazon's parser cannot read it."""
    if text.isdigit() or (parts := _SCALE.fullmatch(text)) is None:
        return
    exponent = saturated(parts[2])
    if abs(exponent) > _SCALE_MAX or len(parts[1] or "") - exponent > _SCALE_MAX:
        raise malformed()


def list_of(members: Sequence[Written], pieces: Sequence[str]) -> ListOf:
    """Return the template of a list. Raises ValidationException if it is nested too deeply."""
    template = ListOf(tuple(members), _depth_around(members))
    if template.depth > NESTING_MAX:
        canonical_value(value_of(template, pieces))  # raises
    return template


def map_of(members: dict[str, Written], pieces: Sequence[str]) -> MapOf:
    """Return the template of a map. Raises ValidationException if it is nested too deeply, or has an empty name."""
    template = MapOf(tuple(members.items()), _depth_around(list(members.values())))
    if template.depth > NESTING_MAX or "" in members:
        canonical_value(value_of(template, pieces))  # raises the error that comes first
    return template


def set_of(members: Sequence[Written], pieces: Sequence[str]) -> SetOf:
    """Return the template of a set. Raises ValidationException unless the members form one."""
    if not members:
        raise validation("Empty bags are not supported")
    template = SetOf(tuple(members))
    value_of(template, pieces)
    return template


def _depth_around(members: Sequence[Written]) -> int:
    """Return the levels of a list or map with these members."""
    return 1 + max((each.depth if isinstance(each, ListOf | MapOf) else 1 for each in members), default=0)


def _set(members: list[AttributeValue]) -> AttributeValue:
    """Return the canonical set of these members, which must be all strings or all numbers."""
    kinds = {kind for member in members for kind in member}
    if len(kinds) > 1 or not kinds <= _SET_OF.keys():
        raise validation(BAG_TYPES)
    (kind,) = kinds
    return canonical_value({_SET_OF[kind]: [member[kind] for member in members]})
