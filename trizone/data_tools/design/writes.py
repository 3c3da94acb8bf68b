"""Predicts how a design's write pattern changes the sample items, and how many capacity units that takes.

A pattern is one kind of put, update or delete that the application makes. An update's `changes` has the new values by
attribute, with None for "any other value". A sample item's `entries` are its rows in the table and in each index.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from trizone.data_tools.design.model import AccessPattern, DesignError
from trizone.data_tools.design.reads import candidates
from trizone.data_tools.design.sample import TABLE, Sample, SampleItem
from trizone.data_tools.design.usage import Units
from trizone.dynamo import capacity, number
from trizone.dynamo.values import AttributeValue, equal

OPERATIONS: Final = {"put": "PutItem", "update": "UpdateItem", "delete": "DeleteItem"}
_ELEMENT: Final[AttributeValue] = {"S": "x" * 20}
"""The value to write if the sample has no example."""
_NEARBY_ITEMS: Final = 50
"""An update takes its new values from an item within this distance."""


class ItemWrite(NamedTuple):
    """One item before and after a write; None where there is none."""

    before: SampleItem | None
    after: SampleItem | None

    @property
    def subject(self) -> SampleItem:
        """The item that has the write's key."""
        item = self.before or self.after
        assert item is not None
        return item


def operation_of(pattern: AccessPattern) -> str:
    """Return the DynamoDB operation that a write pattern uses."""
    return "TransactWriteItems" if pattern.transaction else OPERATIONS[pattern.action]


def changes_of(sample: Sample, pattern: AccessPattern, first: int = 1, written_s: float = 0.0) -> list[ItemWrite]:
    """Return the writes that the pattern may make, all equally likely. Raises DesignError.

    The items of a put are numbered from `first`, and written `written_s` seconds after the design's fixed time.
    """
    if pattern.action == "put":
        return [ItemWrite(None, each) for each in sample.new_items(pattern.entities[0], first, written_s)]
    items = candidates(sample, pattern)
    if pattern.action == "delete":
        return [ItemWrite(each, None) for each in items]
    updates = []
    try:
        for position, item in enumerate(items):
            nearby = items[position + 1 : position + _NEARBY_ITEMS] or items[:_NEARBY_ITEMS]
            values = dict(_new_values(pattern, item, nearby))
            updates.append(ItemWrite(item, sample.changed(item, values)))
    except DesignError as error:
        raise DesignError(str(error), ("patterns", pattern.name, "set" if pattern.changes else "append")) from None
    return updates


def units_of(change: ItemWrite, *, transaction: bool) -> Units:
    """Return the write units on the table and on each index. A transaction doubles only the table's share."""
    before, after = (each.entries if each else {} for each in change)
    units = {}
    for target in before | after:
        old, new = before.get(target), after.get(target)
        sizes = (old.size if old else 0, new.size if new else 0)
        if target == TABLE:
            table_units = capacity.transactional_write_units if transaction else capacity.write_units
            units[target] = table_units(*sizes)
        elif old != new:
            same_key = old is not None and new is not None and old.key == new.key
            units[target] = capacity.index_write_units(*sizes, same_key=same_key, changed=True)
    return units


def _new_values(
    pattern: AccessPattern, item: SampleItem, nearby: list[SampleItem]
) -> Iterator[tuple[str, AttributeValue]]:
    """Yield each attribute that an update changes, with its new value."""
    for name, value in pattern.changes.items():
        yield name, value or _another(item.values.get(name), name, nearby)
    if pattern.append:
        elements = item.values.get(pattern.append, {}).get("L", [])
        yield pattern.append, {"L": [*elements, elements[0] if elements else _ELEMENT]}


def _another(old: AttributeValue | None, name: str, items: list[SampleItem]) -> AttributeValue:
    """Return a value to replace `old`: that of another item if one differs, or else one of the same size."""
    nearby = (each.values[name] for each in items if name in each.values)
    if found := next((each for each in nearby if old is None or not equal(each, old)), None):
        return found
    match old:
        case {"S": str(text)}:
            return {"S": text[:-1] + ("z" if text.endswith("y") else "y")}
        case {"N": str(text)}:
            return {"N": number.add(text, "1") if len(text) < 30 else "1"}
        case {"BOOL": bool(truth)}:
            return {"BOOL": not truth}
    return old or _ELEMENT
