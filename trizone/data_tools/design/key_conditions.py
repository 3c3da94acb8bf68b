"""Translates the comparisons of a design's read pattern into key conditions on a table or index.

Each entity (a kind of item) builds its keys from templates, such as ORDER#{date}#{id}. A key is split into *pieces*:
literal text and attributes. The pattern's caller *knows* the attributes that it compares with `=`. A key whose pieces
are all known gives an equality, and a sort key whose first pieces are known gives a prefix or a range.
"""

from itertools import product, takewhile
from math import prod
from typing import Final, NamedTuple

from trizone.data_tools.design.distributions import (
    Choices,
    ComputedShard,
    Draw,
    Field,
    Numbered,
    RandomShard,
    ValueTemplate,
)
from trizone.data_tools.design.model import Comparison, Comparisons, Entity, equal_to
from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import AttributeValue, Item

SHARDS_MAX: Final = 1_000
_LAST: Final = "\U0010ffff"
"""Sorts after every other character."""


class KeyConditions(NamedTuple):
    """One condition for each request: several if the key is sharded."""

    requests: list[Comparisons]
    used: set[str]
    """The attributes whose comparisons need no filter."""
    order: set[str]
    """The attributes by which a request's items are sorted. It is empty if the request fixes the whole key."""


class _Piece(NamedTuple):
    """A piece of a key's value. `value` is None if the caller does not know it."""

    field: Field
    value: AttributeValue | None
    is_text: bool = False
    """Whether it is part of a string, rather than the key's whole value."""


def key_conditions(entities: tuple[Entity, ...], keys: KeySchema, wanted: Comparisons) -> KeyConditions | None:
    """Return the conditions on `keys` that find the `wanted` items of all these entities.

    Return None unless the caller knows each entity's whole key, or a partition key that all of them share.
    """
    found = [_Resolver(entity, wanted).conditions(keys) for entity in entities]
    first = found[0]
    if first is None or None in found:
        return None
    per_entity = [each for each in found if each is not None]
    if all(each.requests == first.requests for each in per_entity):
        return first._replace(order=set.intersection(*(each.order for each in per_entity)))
    if all(not each.order for each in per_entity):  # each entity has whole keys of its own
        requests = [request for each in per_entity for request in each.requests]
        distinct = [each for place, each in enumerate(requests) if each not in requests[:place]]
        return KeyConditions(distinct, set.intersection(*(each.used for each in per_entity)), set())

    # The entities' sort keys differ, so query their common partition for the prefix that they share.
    partitions = [[{name: request[name] for name in keys.hash} for request in each.requests] for each in per_entity]
    if any(each != partitions[0] for each in partitions):
        return None
    sort = keys.range[0]
    prefix = _common_prefix([_prefix(each.requests[0].get(sort)) for each in per_entity])
    shared = {sort: Comparison("begins_with", ({"S": prefix},))} if prefix else {}
    used = set(keys.hash).union(*(entity.roots(*keys.hash) for entity in entities))
    return KeyConditions([each | shared for each in partitions[0]], first.used & used, {sort})


def _prefix(comparison: Comparison | None) -> str:
    """Return the prefix shared by all strings that meet the comparison."""
    if comparison is None or comparison.operator not in ("=", "begins_with", "between"):
        return ""
    return _common_prefix([value.get("S", "") for value in comparison.values])


def _common_prefix(texts: list[str]) -> str:
    pairs = zip(min(texts), max(texts), strict=False)
    return "".join(first for first, _ in takewhile(lambda pair: pair[0] == pair[1], pairs))


class _Resolver:
    """Finds the key conditions for one entity."""

    def __init__(self, entity: Entity, wanted: Comparisons) -> None:
        self._entity = entity
        self._wanted = wanted
        self._known: Item = {name: each.values[0] for name, each in wanted.items() if each.operator == "="}

    def conditions(self, keys: KeySchema) -> KeyConditions | None:
        """Return a condition for each shard, or None if the partition key is unknown or has too many shards."""
        unknown = {piece.field.name for name in keys.hash for piece in self._pieces(name) if piece.value is None}
        shards = {name: self._shards(name) for name in sorted(unknown)}
        # An unknown shard number is handled by querying every shard. Any other unknown piece makes the product 0.
        if not 0 < prod(shards.values()) <= SHARDS_MAX:
            return None
        found = []
        for numbers in product(*map(range, shards.values())):
            self._known |= {name: {"N": str(number)} for name, number in zip(shards, numbers, strict=True)}
            found.append(self._request(keys))
        return found[0]._replace(requests=[each.requests[0] for each in found], used=found[0].used - unknown)

    def _shards(self, name: str) -> int:
        """Return the number of shards if the attribute is a shard number, or else 0."""
        distribution = self._entity.distribution(name)
        return distribution.shards if isinstance(distribution, RandomShard | ComputedShard) else 0

    def _request(self, keys: KeySchema) -> KeyConditions:
        """Return one request's condition: equalities for the known keys, then perhaps a range on the next."""
        request: Comparisons = {}
        used: set[str] = set()
        for name in keys.attributes:
            pieces = self._pieces(name)
            known = list(takewhile(lambda piece: piece.value is not None, pieces))
            used |= {piece.field.name for piece in known}
            if len(known) == len(pieces):
                request[name] = equal_to(_joined(known))
                continue
            following = pieces[len(known)]
            order = {name, following.field.name} if self._keeps_order(following) else {name}
            comparison = self._wanted.get(following.field.name) if self._keeps_order(following) else None
            if following.is_text:
                comparison = self._in_text(_joined(known)["S"], following.field, comparison)
            elif comparison:
                used |= order
            if comparison:
                request[name] = comparison
            return KeyConditions([request], used, order)
        return KeyConditions([request], used, set())

    def _in_text(self, prefix: str, field: Field, comparison: Comparison | None) -> Comparison | None:
        """Return the key condition for a comparison of the field after `prefix`.

        A string is padded by its own length, not the operand's: "12" begins "120000", but "000012" does not. So its
        comparison narrows the key only if all values get the same padding.
        """
        if comparison is None or not field.width or self._entity.kind(field.name) != "S":
            return _inside(prefix, field, comparison)
        paddings = {max(0, field.width - length) for length in _extreme_lengths(self._entity, field.name)}
        if len(paddings) != 1:
            return _inside(prefix, field, None)
        return _inside(prefix + "0" * paddings.pop(), Field(field.name), comparison)

    def _keeps_order(self, piece: _Piece) -> bool:
        """Return whether the key sorts in the order of this piece's values.

        In a string, 10 sorts before 9 unless both are padded. Seconds since the epoch have ten digits.
        """
        name = piece.field.name
        entity = self._entity
        return not piece.is_text or bool(piece.field.width) or entity.kind(name) == "S" or entity.is_timed(name)

    def _pieces(self, name: str, width: int = 0, *, is_text: bool = False) -> list[_Piece]:
        """Split an attribute into pieces by expanding its templates, and fill in the known values."""
        value = self._known.get(name)
        # Use the attribute's rule only if the pattern does not compare it, and no item listed in the file overrides it.
        if name not in self._wanted and value is None and not any(name in item for item in self._entity.items):
            match distribution := self._entity.distribution(name):
                case Choices(values=(constant,)):
                    value = constant
                case ValueTemplate() if not width:
                    return self._expanded(distribution, is_text or not distribution.is_copy)
                case ValueTemplate() | ComputedShard():
                    inputs = {each: self._pieces(each) for each in distribution.inputs}
                    if all(piece.value is not None for pieces in inputs.values() for piece in pieces):
                        value = distribution.of({each: _joined(pieces) for each, pieces in inputs.items()})
        return [_Piece(Field(name, width), value, is_text)]

    def _expanded(self, template: ValueTemplate, is_text: bool) -> list[_Piece]:
        pieces = []
        for part in template.parts:
            if isinstance(part, str):
                pieces.append(_Piece(Field(""), {"S": part}, is_text=True))
            else:
                pieces += self._pieces(part.name, part.width, is_text=is_text)
        return pieces


def _extreme_lengths(entity: Entity, name: str) -> set[int]:
    """Return lengths of the attribute's text, among them the least and the greatest."""
    values = [item[name] for item in entity.items if name in item]
    match distribution := entity.distribution(name):
        case None:
            pass
        case ValueTemplate():
            return {len(Field(name).text(each)) for each in values} | _template_lengths(entity, distribution)
        case Choices():
            values += distribution.values
        case ComputedShard() | RandomShard():
            values += ({"N": str(number)} for number in (0, distribution.shards - 1))
        case Numbered():
            numbers = (1, distribution.distinct or entity.count)
            values += (distribution.format.of({"n": {"N": str(number)}}) for number in numbers)
        case _:
            values.append(distribution.draw(Draw(number=1, quantile=0.0, size=1, count=1, written_s=None))[0])
    return {len(Field(name).text(each)) for each in values}


def _template_lengths(entity: Entity, template: ValueTemplate) -> set[int]:
    """Return the least and the greatest length of the filled template."""
    parts = [
        {len(part)}
        if isinstance(part, str)
        else {max(part.width, length) for length in _extreme_lengths(entity, part.name) or {0}}
        for part in template.parts
    ]
    return {sum(map(min, parts)), sum(map(max, parts))}


def _joined(pieces: list[_Piece]) -> AttributeValue:
    """Return the value made of pieces that are all known."""
    if pieces and not pieces[0].is_text:
        return pieces[0].value or {}
    return {"S": "".join(piece.field.text(piece.value or {}) for piece in pieces)}


def _inside(prefix: str, field: Field, comparison: Comparison | None) -> Comparison | None:
    """Translate a comparison of the field after `prefix` into one of the whole string, which may match more items."""
    texts = [prefix + field.text(value) for value in comparison.values] if comparison else [prefix]
    if comparison is None or comparison.operator == "begins_with":
        return Comparison("begins_with", ({"S": texts[0]},)) if texts[0] else None
    low = texts[0] if comparison.operator in ("between", ">", ">=") else prefix
    high = (texts[-1] if comparison.operator in ("between", "<", "<=") else prefix) + _LAST
    return Comparison("between", ({"S": low}, {"S": high})) if low else Comparison("<=", ({"S": high},))
