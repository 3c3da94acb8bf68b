"""Finds busy keys and overwritten items in observed requests, with bounded memory for any number of keys."""

from collections import Counter, OrderedDict
from dataclasses import dataclass
from typing import Final

from trizone.cluster.monitoring.usage_feed import KeyAccess, TableAccess
from trizone.dynamo.values import Item

KEYS_KEPT: Final = 128
ROWS_KEPT: Final = 50_000


@dataclass(slots=True)
class KeyTally:
    """The sums of one partition key.

    `amount` and `times` restart when the key is evicted, so they are never too high. `score` is the amount less what
    each round of evictions has subtracted, and decides which keys stay.
    """

    hash: bytes
    key: Item
    amount: float = 0.0
    times: int = 0
    score: float = 0.0


class BusyKeys:
    """The partition keys with the largest amounts (Misra and Gries). One with 1 / `KEYS_KEPT` of the sum is kept."""

    def __init__(self) -> None:
        self._keys: dict[bytes, KeyTally] = {}

    def add(self, access: KeyAccess, amount: float) -> None:
        """Count one access."""
        if (tally := self._keys.get(access.hash)) is None:
            if len(self._keys) >= 2 * KEYS_KEPT:
                self._shrink()
            tally = self._keys[access.hash] = KeyTally(access.hash, access.key)
        tally.amount += amount
        tally.score += amount
        tally.times += 1

    def seen(self, times: int) -> list[KeyTally]:
        """Return the keys with at least `times` accesses, the largest amount first."""
        return sorted((each for each in self._keys.values() if each.times >= times), key=lambda each: -each.amount)

    def _shrink(self) -> None:
        """Evict the keys up to the median score, and subtract that score from the others."""
        middle = sorted(each.score for each in self._keys.values())[-KEYS_KEPT]
        self._keys = {hashed: each for hashed, each in self._keys.items() if each.score > middle}
        for each in self._keys.values():
            each.score -= middle


class RecentPuts:
    """Detects puts that replace a different item, which suggests that the table's key is not unique.

    It remembers the id attributes of the items that were put last, and not read by key or changed since.
    """

    def __init__(self) -> None:
        self._ids: OrderedDict[tuple[int, bytes], dict[str, int]] = OrderedDict()

    def overwritten(self, access: TableAccess) -> Counter[str]:
        """Record an access. Return how many of its puts replaced an item with another id, by the id's name.

        For each key of the access, `row` identifies the item, and is empty if no single item is meant. For a put, `ids`
        has hashes of the item's id attributes by name, and `replaced` says that it overwrote an item unconditionally.
        """
        found: Counter[str] = Counter()
        for key in access.keys:
            if not key.row:
                continue
            before = self._ids.pop((access.table, key.row), {})
            if key.replaced:
                differing = [name for name, value in key.ids.items() if before.get(name, value) != value]
                if differing:
                    found[differing[0]] += 1
            if key.ids:
                self._ids[access.table, key.row] = key.ids
            if len(self._ids) > ROWS_KEPT:
                self._ids.popitem(last=False)
        return found
