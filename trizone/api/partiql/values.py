"""Defines the *templates* for the values in a PartiQL statement: constants, `?` parameters, and collections of both.

Templates are built once, when the statement is parsed. `fill` makes attribute values of them for each request.
"""

from collections.abc import Sequence

import msgspec

from trizone.dynamo.errors import validation
from trizone.dynamo.values import AttributeValue, canonical_item, canonical_value

BAG_TYPES = "Unsupported data type in Bag. DynamoDB only supports either numbers or strings in bags"
_SET_OF = {"S": "SS", "N": "NS", "B": "BS"}


class Constant(msgspec.Struct, frozen=True):
    """A canonical value, the same for every request."""

    value: AttributeValue


class Parameter(msgspec.Struct, frozen=True):
    """The request's parameter with this index, from 0."""

    index: int


class ListOf(msgspec.Struct, frozen=True):
    """A list with parameters somewhere inside."""

    members: tuple[Template, ...]


class MapOf(msgspec.Struct, frozen=True):
    """A map with parameters somewhere inside."""

    members: tuple[tuple[str, Template], ...]


class ItemOf(MapOf, frozen=True):
    """The item of an INSERT. Unlike a map, it does not count as a level of nesting."""


class SetOf(msgspec.Struct, frozen=True):
    """A set, some of whose members are parameters."""

    members: tuple[Template, ...]


type Template = Constant | Parameter | ListOf | MapOf | SetOf


def fill(template: Template, parameters: Sequence[AttributeValue]) -> AttributeValue:
    """Return the canonical value of a template. Raises ValidationException if its parts form no valid value."""
    match template:
        case Constant(value):
            return value
        case Parameter(index):
            return parameters[index]
        case ItemOf():
            return {"M": canonical_item(_filled(template, parameters)["M"])}
    return canonical_value(_filled(template, parameters))


def list_of(members: Sequence[Template]) -> Template:
    """Return the template of a list, which is a constant if all its members are."""
    return _settled(ListOf(tuple(members)), members)


def map_of(members: Sequence[tuple[str, Template]]) -> Template:
    """Return the template of a map, which is a constant if all its members are."""
    return _settled(MapOf(tuple(members)), [template for _, template in members])


def set_of(members: Sequence[Template]) -> Template:
    """Return the template of a set, which is a constant if all its members are. Raises ValidationException."""
    if not members:
        raise validation("Empty bags are not supported")
    return _settled(SetOf(tuple(members)), members)


def _settled(template: Template, members: Sequence[Template]) -> Template:
    """Fold a collection into a constant if all its members are constants."""
    if all(isinstance(member, Constant) for member in members):
        return Constant(canonical_value(_filled(template, ())))
    return template


def _filled(template: Template, parameters: Sequence[AttributeValue]) -> AttributeValue:
    """Substitute the parameters, without making the result canonical. The bracket limit bounds the recursion."""
    match template:
        case Constant(value):
            return value
        case Parameter(index):
            return parameters[index]
        case ListOf(members):
            return {"L": [_filled(member, parameters) for member in members]}
        case MapOf(pairs):
            return {"M": {name: _filled(member, parameters) for name, member in pairs}}
        case SetOf(members):
            return _set([_filled(member, parameters) for member in members])


def _set(members: list[AttributeValue]) -> AttributeValue:
    """Return the set of these members, which must be all strings, all numbers or all binaries."""
    kinds = {kind for member in members for kind in member}
    if len(kinds) > 1 or not kinds <= _SET_OF.keys():
        raise validation(BAG_TYPES)
    (kind,) = kinds
    return {_SET_OF[kind]: [member[kind] for member in members]}
