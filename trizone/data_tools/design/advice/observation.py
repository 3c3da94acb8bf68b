"""Adds up the pages of routers' feeds, by access pattern."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from math import inf
from typing import Final, NamedTuple

from trizone.cluster.monitoring.usage_feed import AccessKind, TableAccess, UsagePage
from trizone.data_tools.design.advice.table_groups import TableGroup, TableGroups
from trizone.data_tools.design.advice.tallies import RecentPuts
from trizone.data_tools.design.sample import TABLE, indexes_of
from trizone.data_tools.design.usage import Units

PATTERNS_MAX: Final = 500
NAMES_MAX: Final = 5
"""Of the lists and ids that a pattern is warned of."""


class PatternShape(NamedTuple):
    """What the requests of one pattern have in common."""

    group: TableGroup
    operation: str
    kind: AccessKind
    target: str
    condition: str


@dataclass
class PatternTally:
    """The sums of a pattern's requests. A run is a read with all its pages."""

    equalities: list[str]
    runs: int = 0
    requests: int = 0
    read: int = 0
    returned: int = 0
    is_whole: bool = False
    units: Units = field(default_factory=lambda: defaultdict(float))
    appends: list[str] = field(default_factory=list)
    overwritten: Counter[str] = field(default_factory=Counter)


class Observation:
    """Its memory is bounded. Tables that were created after `began`, in seconds since the epoch, may be grouped."""

    def __init__(self, began: float = 0.0) -> None:
        self._began = began
        self._puts = RecentPuts()
        self.tables = TableGroups()
        self.patterns: dict[PatternShape, PatternTally] = {}
        self.requests = self.refused = self.skipped = self.left_out = 0
        self.has_gaps = False
        self.first, self.last = inf, -inf
        """The times of requests."""

    def add(self, *pages: UsagePage) -> None:
        """Pages of several routers are merged by time."""
        records = []
        for page in pages:
            groups = {each.id: self.tables.of(each, is_new=each.created >= self._began) for each in page.tables}
            records += [(record, groups) for record in page.usage or ()]
            self.skipped += page.skipped
            self.has_gaps |= page.gap
        for record, groups in sorted(records, key=lambda each: each[0].time):
            self.first, self.last = min(self.first, record.time), max(self.last, record.time)
            self.requests += 1
            self.refused += not record.accesses
            are_counted = [self._count(groups[each.table], each) for each in record.accesses]
            self.left_out += not all(are_counted)

    def _count(self, group: TableGroup | None, access: TableAccess) -> bool:
        if group is None:
            return False
        shape = PatternShape(group, access.operation, access.kind, access.index, access.condition)
        if shape not in self.patterns and len(self.patterns) >= PATTERNS_MAX:
            return False
        tally = self.patterns.setdefault(shape, PatternTally(access.equalities))
        tally.runs += not access.continues
        tally.requests += 1
        tally.read += access.read
        tally.returned += access.returned
        tally.is_whole |= access.is_whole
        tally.appends = sorted({*tally.appends, *access.appends})[:NAMES_MAX] if access.appends else tally.appends
        for name, count in self._puts.overwritten(access).items():
            if name in tally.overwritten or len(tally.overwritten) < NAMES_MAX:
                tally.overwritten[name] += count
        targets = {TABLE, *indexes_of(group.table)}
        for target in access.units.keys() & targets:
            tally.units[target] += access.units[target]
        group.created += access.created
        group.removed += access.removed
        group.grown += access.grown
        for key in (each for each in access.keys if each.index in targets):
            group.loads[key.index, "Write" if access.kind == "write" else "Read"].add(key, key.units)
            if key.added:
                group.additions[key.index].add(key, key.added)
        return True
