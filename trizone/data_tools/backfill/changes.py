"""Plans a backfill's change of one item: its conditional UpdateItem, and its write units. Pure.

A *transform* is the user's template or function, which computes a new item from an old one. The write is *guarded*:
conditional on every attribute that the transform read or changed, so that it never overwrites a concurrent write.
A *canonical* item is validated DynamoDB JSON in a normal form, so that equal values compare equal.
"""

from collections.abc import Callable, Collection, Iterator
from typing import Any, Final, Literal, NamedTuple

import orjson

from trizone.dynamo import capacity
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.compile import EXPRESSION_SIZE_MAX
from trizone.dynamo.expressions.parser import OPERATORS_MAX
from trizone.dynamo.indexes import IndexProjection, charged_size, check_put_size
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import key_of, validate_index_keys
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item, canonical_item, dump
from trizone.errors import CommandError

_RECOGNISE: Final = (
    "The function must recognise converted items and return None for them, for example by starting with "
    '`if item.get("version") == 2: return None` and setting item["version"] = 2.'
)


class UnconvertibleError(Exception):
    """One item fails, and the backfill goes on."""


class LackingInputError(Exception):
    """The item lacks an attribute that a template names, and stays unchanged."""


class UnsafeTransformError(CommandError):
    """The transform does what no backfill may do, so the backfill stops."""


class ProposedItem(NamedTuple):
    """A canonical item, and the names of the attributes that it was computed from, absent ones included."""

    item: Item
    reads: Collection[str]


type Transform = Callable[[Item], ProposedItem | None]
"""Maps a canonical item to its new form, or to None to leave it. Raises UnconvertibleError and LackingInputError."""


type Overwrite = Literal["replaced", "retyped", "removed"]
"""What happens to a value that an item has. One that gets another type is both replaced and retyped."""


class GuardedChange(NamedTuple):
    """The planned change of one item.

    `names` are the attributes that differ. The write requires that the `guarded` ones, which include them, are still as
    in `old`. `request` is the UpdateItem without its table. `units` include the indexes.
    """

    key: Item
    old: Item
    new: Item
    names: list[str]
    guarded: list[str]
    request: dict[str, Any]
    units: float

    def shows_in(self, item: Item) -> bool:
        """Return whether the item has all the new values."""
        item = _canonical(item)
        return all(item.get(name) == self.new.get(name) for name in self.names)

    def overwrites(self) -> Iterator[tuple[Overwrite, str]]:
        """Yield what happens to each value that the item loses, with the attribute's name."""
        for name in self.names:
            if name not in self.new:
                yield "removed", name
            elif name in self.old:
                yield "replaced", name
                if self.old[name].keys() != self.new[name].keys():
                    yield "retyped", name


class ChangePlanner:
    """Turns a transform into safe writes. Its methods take an item from a reply, and raise what a `Transform` does."""

    def __init__(self, table: Table, transform: Transform, *, allow_removal: bool) -> None:
        self.table = table
        self._transform = transform
        self._allow_removal = allow_removal
        self._projections = [IndexProjection(table, index) for index in table.local_indexes + table.global_indexes]

    def needs_change(self, item: Item) -> bool:
        """Return whether the transform would change the item."""
        old = _canonical(item)
        proposed = self._transform(old)
        return proposed is not None and proposed.item != old

    def plan(self, item: Item) -> GuardedChange | None:
        """Return the item's change, or None if it stays as it is. Raises UnsafeTransformError too."""
        old = _canonical(item)
        proposed = self._transform(old)
        if proposed is None or proposed.item == old:
            return None
        new = proposed.item
        names = sorted(name for name in old.keys() | new.keys() if old.get(name) != new.get(name))
        self._check_safety(old, new, names)
        try:
            validate_index_keys(self.table, new, old)
            check_put_size(self.table, new, item_size(new))
        except ApiError as error:
            raise UnconvertibleError(error.message) from None
        key = key_of(self.table, item)
        guarded = sorted({*names, *proposed.reads} - key.keys())
        request = _request(key, item, new, names, guarded)
        return GuardedChange(key, old, new, names, guarded, request, self._units(old, new))

    def _check_safety(self, old: Item, new: Item, names: list[str]) -> None:
        """Refuse a transform that changes the key, removes attributes without permission, or is not idempotent."""

        def refusal(what: str, advice: str) -> UnsafeTransformError:
            return UnsafeTransformError(f"The transform {what} the item {key_text(key_of(self.table, old))}. {advice}")

        if keys := [name for name in names if name in self.table.keys.attributes]:
            raise refusal(f"changes or drops the key {keys[0]} of", "The key must stay as it is.")
        removed = [name for name in names if name not in new]
        if removed and not self._allow_removal:
            raise refusal(f"removes {removed[0]} from", "Return the whole item, or pass --allow-removal.")
        try:
            if self.needs_change(new):
                raise refusal("would change its own result for", _RECOGNISE)
        except LackingInputError:  # the change sets only some of the missing attributes
            pass
        except UnconvertibleError as error:
            raise refusal(f"fails ({error}) on its own result for", _RECOGNISE) from None

    def _units(self, old: Item, new: Item) -> float:
        """Return the write units of the change, on the table and all its indexes."""
        old_size = item_size(old)
        new_size = item_size(new)
        units = capacity.write_units(charged_size(self.table, old, old_size), charged_size(self.table, new, new_size))
        for projection in self._projections:
            # An entry is None if the index lacks the item. The table's key never changes, so b"" stands in for it.
            before = projection.entry(b"", old, dump(old), old_size)
            after = projection.entry(b"", new, dump(new), new_size)
            units += capacity.index_write_units(
                before.size if before else 0,
                after.size if after else 0,
                same_key=bool(before and after and before.key == after.key),
                changed=before != after,
            )
        return units


def key_text(key: Item) -> str:
    """Format a key as the AWS CLI takes it."""
    return orjson.dumps(key).decode()


def _canonical(item: Item) -> Item:
    try:
        return canonical_item(item)
    except ApiError as error:
        raise UnconvertibleError(error.message) from None


def _request(key: Item, old: Item, new: Item, names: list[str], guarded: list[str]) -> dict[str, Any]:
    """Build the UpdateItem. Its condition covers the written attributes, so it is applied once even if sent twice."""
    terms = ["attribute_exists(#k)"]
    sets = []
    removals = []
    values = {}
    for at, name in enumerate(guarded):
        terms.append(f"#a{at} = :o{at}" if name in old else f"attribute_not_exists(#a{at})")
        if name in old:
            values[f":o{at}"] = old[name]
        if name in names and name in new:
            sets.append(f"#a{at} = :n{at}")
            values[f":n{at}"] = new[name]
        elif name in names:
            removals.append(f"#a{at}")
    condition = " AND ".join(terms)
    operators = 2 * len(terms) - 1  # one in each term, and the ANDs between them
    if operators > OPERATORS_MAX or len(condition) > EXPRESSION_SIZE_MAX:
        advice = "read fewer, for example with item | {…} in place of {**item, …}"
        if 2 * len(names) > len(guarded):
            advice = "divide the change among several backfills"
        raise UnconvertibleError(
            f"One condition cannot guard the {len(guarded)} attributes that were read or written; {advice}"
        )
    sections = []
    if sets:
        sections.append(f"SET {', '.join(sets)}")
    if removals:
        sections.append(f"REMOVE {', '.join(removals)}")
    return {
        "Key": key,
        "UpdateExpression": " ".join(sections),
        "ConditionExpression": condition,
        "ExpressionAttributeNames": {"#k": next(iter(key))} | {f"#a{at}": name for at, name in enumerate(guarded)},
        "ExpressionAttributeValues": values,
    }
