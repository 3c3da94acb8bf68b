"""Decides when a store takes a checkpoint, and when it gives one up. Pure.

A *checkpoint* is a synced state inside a store's LMDB file, to which it returns after a power cut. A read transaction
*pins* it, so the pages that later writes free cannot be reused. Taking a newer checkpoint releases them at the cost of
a sync; *revoking* it releases them and leaves the store without one. `upkeep/checkpointing.py` polls `decide`.

A checkpoint costs disk while the store is written, because no page is reused, and all of them reach the disk. A small
store that is written quickly therefore does without: it is rebuilt in less time than checkpoints would take. A
checkpoint that the log *relies on* is never revoked. Its store's writes wait for the next one instead
(`replicas/pins.py`).
"""

from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

from trizone.cluster.settings import DEFAULT_LARGE_STORE_BYTES

PINNED_SHARE: Final = 32
"""A large store's budget for pinned pages is its size divided by this."""
SLOW_DISK_BYTES: Final = 32 << 20
"""If a store pins more than this and than half its size, its disk does not keep up."""


class CheckpointStep(Enum):
    """What to do about a store's checkpoint."""

    TAKE = "take"
    REVOKE = "revoke"


class Unsaved(NamedTuple):
    """A store with writes that no checkpoint covers."""

    live_bytes: int
    pinned_bytes: int
    is_pinning: bool
    """Whether it has a checkpoint, or is taking one."""
    age_s: float
    """Since the first such write, or since a revocation."""
    idle_s: float
    """Since it last applied an entry."""
    delays_resize: bool = False
    """Whether its memory map should grow, which is put off while an older state is pinned."""
    is_large: bool = False
    is_relied_on: bool = False
    is_wanted: bool = False
    """Whether the log waits for a newer checkpoint."""


@dataclass(frozen=True, slots=True)
class Schedule:
    """The limits, which the simulation lowers."""

    idle_s: float = 10.0
    age_max_s: float = 60.0
    """Less than the default of `log_keep_seconds`, so the log is not trimmed beyond a checkpoint."""
    pause_s: float = 2.0
    """The least time between two checkpoints of a store just below `large_bytes`. Smaller ones wait longer."""
    large_bytes: int = DEFAULT_LARGE_STORE_BYTES
    """The node replaces it by its setting `large_store_bytes`."""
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

    def decide(self, store: Unsaved, *, short_of_space: bool) -> CheckpointStep | None:
        """Return the step that is due, or None. The first rule that applies wins."""
        if store.pinned_bytes > self.limit_bytes(store.live_bytes):
            return CheckpointStep.TAKE if store.is_relied_on else CheckpointStep.REVOKE
        if store.is_relied_on:
            budget_bytes = self.budget_bytes_min if short_of_space else self.budget_bytes(store.live_bytes)
            is_old = store.idle_s >= self.idle_s or store.age_s >= self.age_max_s
            is_due = is_old or store.is_wanted or store.delays_resize or store.pinned_bytes > budget_bytes
            return CheckpointStep.TAKE if is_due else None
        if store.idle_s >= self.idle_s:
            return CheckpointStep.TAKE
        if store.delays_resize and store.is_pinning:
            return CheckpointStep.REVOKE
        if short_of_space:
            return CheckpointStep.REVOKE if store.is_pinning else None
        # A large store is slow to rebuild, so it goes without a checkpoint only briefly.
        if store.age_s >= (self.pause_s if store.is_large and not store.is_pinning else self.age_max_s):
            return CheckpointStep.TAKE
        if store.pinned_bytes <= self.budget_bytes(store.live_bytes):
            return None
        # Over budget, the checkpoint must advance or go. A store of 1/n of `large_bytes` may advance every n pauses.
        is_worthwhile = store.is_large or store.age_s * store.live_bytes >= self.pause_s * self.large_bytes
        return CheckpointStep.TAKE if is_worthwhile else CheckpointStep.REVOKE
