"""Decides when a store takes a checkpoint. Pure.

A read transaction *pins* the checkpoint, so the pages that later writes free cannot be reused, and the file grows. A
newer checkpoint releases them at the cost of two syncs. `upkeep/checkpointing.py` polls `urgency`.
"""

from dataclasses import dataclass
from typing import Final, NamedTuple

PINNED_SHARE: Final = 32
"""A large store's budget for pinned pages is its size divided by this."""
SLOW_DISK_BYTES: Final = 32 << 20
"""If a store pins more than this and than half its size, its disk does not keep up."""


class Unsaved(NamedTuple):
    """A store with writes that no checkpoint covers."""

    live_bytes: int
    pinned_bytes: int
    age_s: float
    """Since the first such write."""
    idle_s: float
    """Since it last applied an entry."""
    is_wanted: bool = False
    """Whether something waits for a newer checkpoint, such as the log, or a memory map that should grow."""


@dataclass(frozen=True, slots=True)
class Schedule:
    """The limits, which the simulation lowers."""

    idle_s: float = 10.0
    age_max_s: float = 60.0
    """Bounds the log that a start must apply again."""
    budget_bytes_min: int = 256 << 10
    budget_bytes_usual: int = 4 << 20
    budget_bytes_max: int = 16 << 20
    """Bounds the burst that the log's syncs share the disk with. A larger one lets the disk merge more writes."""

    def budget_bytes(self, live_bytes: int) -> int:
        """Return how much a store of this size may pin before its checkpoint must advance."""
        small = min(max(live_bytes, self.budget_bytes_min), self.budget_bytes_usual)
        return min(max(live_bytes // PINNED_SHARE, small), self.budget_bytes_max)

    def limit_bytes(self, live_bytes: int) -> int:
        """Return how much a store of this size may pin while its next checkpoint is not durable yet."""
        return max(live_bytes // 2, SLOW_DISK_BYTES)

    def urgency(self, store: Unsaved, *, short_of_space: bool) -> float | None:
        """Return None unless a checkpoint is due. Otherwise, the store with the highest number goes first.

        That number rises with time, so that no store waits for ever behind busier ones, and pins the node's log.
        """
        budget_bytes = self.budget_bytes_min if short_of_space else self.budget_bytes(store.live_bytes)
        is_old = store.idle_s >= self.idle_s or store.age_s >= self.age_max_s
        if not (is_old or store.is_wanted or store.pinned_bytes > budget_bytes):
            return None
        return store.pinned_bytes / budget_bytes + store.age_s / self.age_max_s + store.is_wanted
