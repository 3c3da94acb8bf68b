"""The rule for a disk that fills: the table that grows is the one that is refused. Pure.

A node keeps *room to recover*: the space that a compaction, repair or split of its largest store needs. Its disk is
*crowded* once it comes within a margin of that room. From then on, a table that keeps growing gets a *ceiling*, and is
*blamed* while its stores are at or above it. `impairment/room.py` measures, and `impairment/blame.py` acts.

A table's size is that of all its rows on the node: items, indexes, and the changes that wait for any reader. Only rows
beyond a store's *peak*, its greatest size so far, count as growth. So a store's free pages are its room, and a size
that merely varies is no growth.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

COPIES: Final = 2
"""A recovery writes a new store, and as much again may be pinned or written until that has taken over."""
WORKING_SHARE: Final = 16
WORKING_BYTES_MIN, WORKING_BYTES_MAX = 512 << 10, 1 << 30
"""This part of the space that a node has or could get, within these limits, is always left to its log."""
MARGIN_SHARE: Final = 8
"""The margin is the log's part again, and this part of the room to recover."""
DISTANCE_PARTS: Final = 4
"""Where all stores are small, the margin is wider: room and margin together are at least so many of the log's parts."""
ALLOWANCE_SHARE: Final = 4
"""The growing tables share this part of the usual margin before they are judged."""
NOISE_BYTES: Final = 24 << 10
"""A few pages. Less growth than this says nothing about a table."""
STEPS_MIN: Final = 2
"""A table is judged only after it has grown in so many measurements."""
SLOW_FACTOR: Final = 8
"""A table that grows this many times slower than another is not the cause."""
LIFT_SHARE: Final = 4
"""Ceilings stay until this part of room and margin is free beyond them, so that writes do not flap."""


class StoreSize(NamedTuple):
    """One store of a node. The store of a global index has its base table's id."""

    partition: int
    table: int
    file: int
    live: int
    is_settled: bool = True
    """False while it is being rebuilt, when its size says nothing about its table."""
    is_shared: bool = False
    """True for the ledger, which grows by the transactions of all tables."""


class DiskBudget(NamedTuple):
    """A node's space, in bytes."""

    needed: int = 0
    """The room to recover."""
    margin: int = 0
    slack: int = 0
    """What is left beyond the margin once the log is trimmed. The disk is crowded if this is negative."""
    log_room: int = 0
    """How much the log's full segments may take."""
    allowance: int = 0
    """By how much the tables may grow together on a crowded disk before they are judged."""


class Ceiling(NamedTuple):
    """The size from which a table is blamed, and the bytes per second at which it grew there."""

    size: int
    rate: float


def budget_of(stores: Sequence[StoreSize], *, free: int, log: int, keeps_room: bool = True) -> DiskBudget:
    """Return the budget, given the bytes that are `free` above the last reserve, and those of the log's full segments.

    The log yields before a table is refused, so it counts as room, up to half of what the disk can spare.
    """
    needed = COPIES * max((each.live for each in stores), default=0) if keeps_room else 0
    whole = free + log + sum(each.file for each in stores)
    working = min(max(whole // WORKING_SHARE, WORKING_BYTES_MIN), WORKING_BYTES_MAX)
    usual, log_room = working + needed // MARGIN_SHARE, max(working, (free + log - needed) // 2)
    margin = max(usual, DISTANCE_PARTS * working - needed)
    slack = free + min(log, log_room) - needed - working - margin
    return DiskBudget(needed, margin, slack, log_room, usual // ALLOWANCE_SHARE)


def _has_room(budget: DiskBudget, unmeasured: int) -> bool:
    """Return whether a ceiling may go, even if stores of `unmeasured` bytes come back and need their room."""
    return (budget.slack - (1 + COPIES) * unmeasured) * LIFT_SHARE >= budget.needed + budget.margin


@dataclass(slots=True)
class _Stint:
    """A table's growth on a crowded disk, since it began or was last judged."""

    since: float
    grown: int = 0
    steps: int = 0
    beside: Counter[int] = field(default_factory=Counter)
    """For a shared table, how much each other table has grown meanwhile."""


class GrowthJudge:
    """Follows the measurements of one node. `ceilings` and `blamed` have table ids."""

    def __init__(self, ceilings: Mapping[int, Ceiling]) -> None:
        self.ceilings = dict(ceilings)
        self.blamed = frozenset(ceilings)
        self._peaks: dict[int, int] = {}  # by partition
        self._stints: dict[int, _Stint] = {}
        self._grown_beside = 0  # by tables without a ceiling, since the crowded disk has one with a ceiling

    def observe(self, stores: Sequence[StoreSize], budget: DiskBudget, since: float, now: float) -> None:
        """Take a measurement. Any growth has happened between the times `since` and `now`."""
        sizes: Counter[int] = Counter()
        for each in stores:
            sizes[each.table] += each.live
        unsettled = {each.table for each in stores if not each.is_settled}
        grown = self._growth(stores)
        self.ceilings = {
            table: each
            for table, each in self.ceilings.items()
            if table in sizes and not _has_room(budget, each.size if table in unsettled else 0)
        }
        self._stints = {table: each for table, each in self._stints.items() if table in sizes and budget.slack < 0}
        if budget.slack >= 0 or not self.ceilings:
            self._grown_beside = 0
        if budget.slack < 0 and grown:
            for table in grown.keys() - self.ceilings.keys():
                stint = self._stints.setdefault(table, _Stint(since))
                stint.grown, stint.steps = stint.grown + grown[table], stint.steps + 1
            for table in {each.table for each in stores if each.is_shared} & self._stints.keys():
                self._stints[table].beside.update({other: size for other, size in grown.items() if other != table})
            self._judge(sizes, budget, now)
            self._grown_beside += sum(size for table, size in grown.items() if table not in self.ceilings)
        stays = self.blamed & unsettled
        self.blamed = frozenset(
            table for table, ceiling in self.ceilings.items() if sizes[table] >= ceiling.size or table in stays
        )

    def _growth(self, stores: Sequence[StoreSize]) -> Counter[int]:
        """Return by how much each table's stores have passed their peaks. A compaction lowers a peak."""
        before, self._peaks, grown = self._peaks, {}, Counter[int]()
        for each in stores:
            if each.is_settled:
                peak = min(before.get(each.partition, each.live), each.file)
                self._peaks[each.partition] = max(peak, each.live)
                if each.live > peak:
                    grown[each.table] += each.live - peak
        return grown

    def _judge(self, sizes: Mapping[int, int], budget: DiskBudget, now: float) -> None:
        """Give a ceiling to each table that has used up its allowance, unless it is slow.

        It is slow beside another growing table, or if all of those together are slow beside each that has a ceiling.
        The latter ends once the margin is used up and they have grown by a usual one themselves: a fast table may have
        used up the first. A shared table may grow through any other, so those must be slow beside it.
        """
        stints = self._stints
        rates = {table: each.grown / (now - each.since) for table, each in stints.items() if now > each.since}
        fastest = max((rate for table, rate in rates.items() if stints[table].grown >= NOISE_BYTES), default=0.0)
        is_fast = sum(rates.values()) * SLOW_FACTOR >= min((each.rate for each in self.ceilings.values()), default=0.0)
        is_fast |= budget.slack < -budget.margin and self._grown_beside >= ALLOWANCE_SHARE * budget.allowance
        allowance = max(NOISE_BYTES, budget.allowance // max(len(rates), 1))
        for table, rate in rates.items():
            if (stint := stints[table]).grown >= allowance and stint.steps >= STEPS_MIN:
                del stints[table]
                is_alone = max(stint.beside.values(), default=0) * SLOW_FACTOR < stint.grown
                if is_fast and is_alone and rate * SLOW_FACTOR >= fastest:
                    # A little below its size, so that rows which expire by themselves do not end the refusal.
                    self.ceilings[table] = Ceiling(sizes[table] - min(stint.grown, sizes[table] // 4), rate)
