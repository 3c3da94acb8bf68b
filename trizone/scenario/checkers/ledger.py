"""Records the outcomes of writes, and checks a table against them for lost or repeated writes.

A write is *acknowledged*, or it failed for good and is *uncertain*: it may have been applied, and may even be applied
later. A key with an uncertain write never gets another value, so that its final value is one of a known few.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass
class Ledger:
    """The expected values of items, which each hold one number, and of counters, which are incremented by 1."""

    acknowledged: dict[str, int] = field(default_factory=dict)
    """The last acknowledged value by key."""
    uncertain: dict[str, int] = field(default_factory=dict)
    """The value of the last write, which failed for good, by key."""
    added: Counter[str] = field(default_factory=Counter)
    """Acknowledged adds by counter."""
    perhaps_added: Counter[str] = field(default_factory=Counter)
    """Adds that failed for good, by counter."""

    def may_write(self, key: str) -> bool:
        """Return whether the key may get a new value, which requires that it has no uncertain write."""
        return key not in self.uncertain

    def writes_acknowledged(self) -> int:
        """Return the number of items with an acknowledged value, plus the number of acknowledged increments."""
        return len(self.acknowledged) + self.added.total()

    def allowed(self, key: str) -> set[int | None]:
        """Return the values that the item may have. None among them means that it may be missing."""
        acknowledged = self.acknowledged.get(key)
        return {acknowledged, self.uncertain.get(key, acknowledged)}

    def bounds(self, name: str) -> tuple[int, int]:
        """Return the lowest and the highest value that the counter may have."""
        return self.added[name], self.added[name] + self.perhaps_added[name]

    def faults_of_items(self, found: Mapping[str, int]) -> list[str]:
        """Return a message for each lost, stale or unexpected item in the result of a full scan."""
        faults = []
        for key in sorted(self.acknowledged.keys() | self.uncertain.keys() | found.keys()):
            allowed = self.allowed(key)
            if found.get(key) not in allowed:
                faults.append(f"{key} is {found.get(key)} and not one of {sorted(allowed, key=str)}")
        return faults

    def faults_of_counters(self, found: Mapping[str, int]) -> list[str]:
        """Return a message for each counter outside its `bounds`, which are equal unless an increment is uncertain."""
        faults = []
        for name in sorted(self.added.keys() | self.perhaps_added.keys() | found.keys()):
            low, high = self.bounds(name)
            if not low <= found.get(name, 0) <= high:
                faults.append(f"{name} is {found.get(name, 0)} and not between {low} and {high}")
        return faults
