"""The changes that a write pattern makes, and their units."""

from __future__ import annotations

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
    """The API's name."""
    return "TransactWriteItems" if pattern.transaction else OPERATIONS[pattern.action]


def changes_of(sample: Sample, pattern: AccessPattern, first: int = 1, written_s: float = 0.0) -> list[ItemWrite]:
    """Equally likely runs of the pattern. The arguments are those of `Sample.new_items`. Raises DesignError."""
    if pattern.action == "put":
        return [ItemWrite(None, each) for each in sample.new_items(pattern.entities[0], first, written_s)]
    items = candidates(sample, pattern)
    if pattern.action == "delete":
        return [ItemWrite(each, None) for each in items]
    pairs = (
        (each, dict(_new_values(pattern, each, items[at + 1 : at + 50] or items[:50]))) for at, each in enumerate(items)
    )
    try:
        return [ItemWrite(each, sample.changed(each, values)) for each, values in pairs]
    except DesignError as error:
        raise DesignError(str(error), ("patterns", pattern.name, "set" if pattern.changes else "append")) from None


def units_of(change: ItemWrite, *, transaction: bool) -> Units:
    """A transaction doubles only the table's share."""
    before, after = (each.entries if each else {} for each in change)
    units = {}
    for target in before | after:
        old, new = before.get(target), after.get(target)
        sizes = (old.size if old else 0, new.size if new else 0)
        if target == TABLE:
            units[target] = (capacity.transactional_write_units if transaction else capacity.write_units)(*sizes)
        elif old != new:
            same_key = old is not None and new is not None and old.key == new.key
            units[target] = capacity.index_write_units(*sizes, same_key=same_key, changed=True)
    return units


def _new_values(
    pattern: AccessPattern, item: SampleItem, nearby: list[SampleItem]
) -> Iterator[tuple[str, AttributeValue]]:
    for name, value in pattern.changes.items():
        yield name, value or _another(item.values.get(name), name, nearby)
    if pattern.append:
        elements = item.values.get(pattern.append, {}).get("L", [])
        yield pattern.append, {"L": [*elements, elements[0] if elements else _ELEMENT]}


def _another(old: AttributeValue | None, name: str, items: list[SampleItem]) -> AttributeValue:
    """That of another item if there is one, or else one of the same size."""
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
