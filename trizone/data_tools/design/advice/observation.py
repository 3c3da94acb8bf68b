"""Adds up observed requests by access pattern, for the report of `trizone design advise`.

Each router describes its recent requests in a usage feed, which is read in pages. A request has a `TableAccess` for
each use of a table, and accesses with the same `PatternShape` are counted together.
"""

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
"""A tally keeps at most this many attribute names in `appends`, and in `overwritten`."""


class PatternShape(NamedTuple):
    """The properties that the requests of one pattern share. `target` is an index's name, or `TABLE`."""

    group: TableGroup
    operation: str
    kind: AccessKind
    target: str
    condition: str


@dataclass
class PatternTally:
    """The sums of a pattern's requests. A run is a read with all its pages."""

    equalities: list[str]
    """The attributes that a Scan's filter compares with `=`."""
    runs: int = 0
    requests: int = 0
    read: int = 0
    returned: int = 0
    is_whole: bool = False
    """Whether any request asked for a whole item collection."""
    units: Units = field(default_factory=lambda: defaultdict(float))
    appends: list[str] = field(default_factory=list)
    """The list attributes that the pattern appends to."""
    overwritten: Counter[str] = field(default_factory=Counter)
    """How many puts replaced an item with another id, by the name of the id attribute."""


class Observation:
    """The sums of all observed requests, in bounded memory.

    Tables that were created after `began`, in seconds since the epoch, may be grouped (see `table_groups`).
    """

    def __init__(self, began: float = 0.0) -> None:
        self._began = began
        self._puts = RecentPuts()
        self.tables = TableGroups()
        self.patterns: dict[PatternShape, PatternTally] = {}
        self.requests = 0
        self.refused = 0  # requests that accessed no table
        self.with_vector_indexes: set[str] = set()  # the names of such tables
        self.skipped = 0  # requests that came too fast for a router's feed
        self.left_out = 0  # requests beyond the limits on tables and patterns
        self.has_gaps = False
        self.first = inf  # the time of the earliest request
        self.last = -inf  # the time of the latest request

    def add(self, *pages: UsagePage) -> None:
        """Count the requests in these pages. Pages of several routers are merged by time."""
        records = []
        for page in pages:
            groups = {each.id: self.tables.of(each, is_new=each.created >= self._began) for each in page.tables}
            records += [(record, groups) for record in page.usage or ()]
            self.skipped += page.skipped
            self.has_gaps |= page.gap
        for record, groups in sorted(records, key=lambda each: each[0].time):
            self.first = min(self.first, record.time)
            self.last = max(self.last, record.time)
            self.requests += 1
            if not record.accesses:
                self.refused += 1
            are_counted = [self._count(groups[each.table], each) for each in record.accesses]
            if not all(are_counted):
                self.left_out += 1

    def _count(self, group: TableGroup | None, access: TableAccess) -> bool:
        """Add an access to its pattern and its table group. Return False if there is no room for one of them."""
        if group is None:
            return False
        shape = PatternShape(group, access.operation, access.kind, access.index, access.condition)
        if shape not in self.patterns and len(self.patterns) >= PATTERNS_MAX:
            return False
        tally = self.patterns.setdefault(shape, PatternTally(access.equalities))
        if not access.continues:  # a later page belongs to the same run
            tally.runs += 1
        tally.requests += 1
        tally.read += access.read
        tally.returned += access.returned
        tally.is_whole |= access.is_whole
        if access.appends:
            tally.appends = sorted({*tally.appends, *access.appends})[:NAMES_MAX]
        for name, count in self._puts.overwritten(access).items():
            if name in tally.overwritten or len(tally.overwritten) < NAMES_MAX:
                tally.overwritten[name] += count
        targets = {TABLE, *indexes_of(group.table)}
        for target in access.units.keys() & targets:
            tally.units[target] += access.units[target]
        # `created` and `removed` count items, while `grown` and a key's `added` count bytes.
        group.created += access.created
        group.removed += access.removed
        group.grown += access.grown
        for key in access.keys:
            if key.index not in targets:
                continue
            group.loads[key.index, "Write" if access.kind == "write" else "Read"].add(key, key.units)
            if key.added:
                group.additions[key.index].add(key, key.added)
        return True
