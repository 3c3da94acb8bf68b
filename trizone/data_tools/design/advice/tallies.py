"""Counters whose memory is bounded for any number of keys."""

from __future__ import annotations

from collections import Counter, OrderedDict
from dataclasses import dataclass
from typing import Final

from trizone.cluster.monitoring.usage_feed import KeyAccess, TableAccess
from trizone.dynamo.values import Item

KEYS_KEPT: Final = 128
ROWS_KEPT: Final = 50_000


@dataclass(slots=True)
class KeyTally:
    """`amount` and `times` count from when the key was last taken in, so they are never too high."""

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
        """The keys with at least so many accesses, the largest amount first."""
        return sorted((each for each in self._keys.values() if each.times >= times), key=lambda each: -each.amount)

    def _shrink(self) -> None:
        middle = sorted(each.score for each in self._keys.values())[-KEYS_KEPT]
        self._keys = {hashed: each for hashed, each in self._keys.items() if each.score > middle}
        for each in self._keys.values():
            each.score -= middle


class RecentPuts:
    """The ids in the items that were put last, and not read by key or changed since."""

    def __init__(self) -> None:
        self._ids: OrderedDict[tuple[int, bytes], dict[str, int]] = OrderedDict()

    def overwritten(self, access: TableAccess) -> Counter[str]:
        """Take in an access. By an id's name, how many of its puts replaced an item that had another one."""
        found: Counter[str] = Counter()
        for key in (each for each in access.keys if each.row):
            before = self._ids.pop((access.table, key.row), {})
            if key.replaced:
                found.update([name for name, value in key.ids.items() if before.get(name, value) != value][:1])
            if key.ids:
                self._ids[access.table, key.row] = key.ids
            if len(self._ids) > ROWS_KEPT:
                self._ids.popitem(last=False)
        return found
