"""Turns observed requests into a report on costs and hot keys, like that of `trizone design check`.

Requests with the same table, operation, index and condition form a *pattern*. Tables that differ only in generated
names form a *group*, which is reported as one table. A *target* is an index's name, or `TABLE` ("") for the table. A
*key space* is a set of partitions: a table with its local indexes, or one global index.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import product
from typing import Final

import msgspec
from msgspec.structs import asdict, replace

from trizone.data_tools.design import findings
from trizone.data_tools.design.advice.observation import PATTERNS_MAX, Observation, PatternShape, PatternTally
from trizone.data_tools.design.advice.table_groups import GROUPS_MAX, TableGroup
from trizone.data_tools.design.costs import Prices
from trizone.data_tools.design.distributions import DAY_S
from trizone.data_tools.design.remedies import UNIQUE_KEY, scan_remedy
from trizone.data_tools.design.report import DesignReport, report_of
from trizone.data_tools.design.sample import TABLE, indexes_of, key_spaces
from trizone.data_tools.design.usage import (
    KEYS_SHOWN,
    PARTITIONS,
    DesignFinding,
    DesignUsage,
    KeyLoad,
    LoadCounter,
    PartitionLoad,
    PatternUse,
    TableUse,
    key_text,
)
from trizone.dynamo.throttling import DIRECTIONS

KEY_ACCESSES_MIN: Final = 5
"""A key with fewer accesses is taken to represent many keys, so that scaling the rates does not make it hot."""
COLLECTION_ITEMS_MIN: Final = 10
"""An item collection counts as growing once it has gained this many items."""
REMOVED_SHARE_MAX: Final = 0.1
"""A table counts as growing if its deletes are at most this share of its new items."""
_PERIOD: Final = re.compile(r"(?<![0-9])20[0-9]{2}[-/]?(0[1-9]|1[0-2])([-/]?[0-3][0-9])?(?![0-9])")
"""Matches a month or a date. A collection with one in its key stops growing when that period ends."""


class Observed(msgspec.Struct, frozen=True):
    """The extent of the observation. `missed` has a sentence for each reason why requests were not counted."""

    requests: int
    seconds: float
    scale: float
    refused: int
    missed: list[str]


class AdviceReport(DesignReport, frozen=True, kw_only=True):
    """The report on observed requests, as `--json` prints it."""

    observed: Observed


class Advice:
    """Builds the report on an observation that lasted `seconds`.

    All rates are multiplied by `scale`. Without `has_real_rates`, nothing is judged by its rate.
    """

    def __init__(self, observation: Observation, seconds: float, scale: float, *, has_real_rates: bool) -> None:
        self._observation = observation
        self._seconds = seconds
        self._scale = scale
        self._has_real_rates = has_real_rates
        self._factor = scale / seconds  # converts an observed sum to a rate per second
        groups = observation.tables.all
        self._tables = dict(zip(groups, _distinct([each.name for each in groups]), strict=True))
        """The name of each table group in the report."""
        shapes = sorted(observation.patterns, key=lambda each: (self._tables[each.group], *each[1:]))
        names = [f"{each.operation} {findings.subject_of(self._tables[each.group], each.target)}" for each in shapes]
        self._patterns = dict(zip(shapes, _distinct(names), strict=True))
        """The name of each pattern in the report."""

    def report(self, prices: Prices, stored: Mapping[str, TableUse]) -> AdviceReport:
        """Return the report. `stored` has the sizes of the tables that still exist, by name."""
        seen = self._observation
        patterns = list(map(self._pattern, self._patterns))
        tables = {group: self._table(group, stored) for group in self._tables}
        loads = [load for group, use in tables.items() for load in self._loads(group, use, patterns)]
        found = [each for shape in self._patterns for each in self._write_findings(shape)]
        found += (each for group in tables for each in self._growing_collections(group))
        report = report_of(DesignUsage(list(tables.values()), patterns, loads, found), prices, 1.0)
        if not self._has_real_rates:
            report = replace(report, findings=[each for each in report.findings if each.kind != "capacity"])
        observed = Observed(seen.requests, round(self._seconds, 3), self._scale, seen.refused, list(_missed(seen)))
        return AdviceReport(**asdict(report), observed=observed)

    def _table(self, group: TableGroup, stored: Mapping[str, TableUse]) -> TableUse:
        """Return the group's stored size if it is known, or else the size that the requests have added."""
        added = TableUse(group.table, {TABLE: max(0, group.created - group.removed)}, {TABLE: max(0, group.grown)})
        # The stored size may belong to a later table that has the same name, but other keys and so another group.
        use = stored.get(group.name, added)
        if use.table is not group.table:
            use = added
        return replace(use, table=replace(group.table, name=self._tables[group]))

    def _pattern(self, shape: PatternShape) -> PatternUse:
        """Return a pattern's rate, and its means for one run: a request with all its pages."""
        tally = self._observation.patterns[shape]
        runs = max(1, tally.runs)
        is_scan = shape.kind == "scan"
        units = {target: amount / runs for target, amount in sorted(tally.units.items())}
        return PatternUse(
            name=self._patterns[shape],
            table=self._tables[shape.group],
            operation="Scan" if is_scan else shape.operation,
            per_second=runs * self._factor,
            index=shape.target,
            condition=shape.condition,
            requests=tally.requests / runs,
            items_read=tally.read / runs,
            items_returned=tally.returned / runs,
            read_units={} if shape.kind == "write" else units,
            write_units=units if shape.kind == "write" else {},
            remedy=_scan_remedy(shape, tally) if is_scan else "",
        )

    def _loads(self, group: TableGroup, use: TableUse, patterns: list[PatternUse]) -> Iterator[PartitionLoad]:
        """Yield the loads of the table and its global indexes. Load that no busy key accounts for is spread evenly."""
        for space, direction in product(key_spaces(use.table), DIRECTIONS):
            total = sum(findings.rate_of(patterns, use, each, direction) for each in space.targets)
            if not total:
                continue
            counter = LoadCounter()
            busy = group.loads[space.name, direction].seen(KEY_ACCESSES_MIN)
            for each in busy:
                counter.add(each.hash, None, each.amount * self._factor)
            load = counter.load(use.table.name, space.name, direction)
            rest = max(0.0, total - sum(load.partitions)) / PARTITIONS
            keys = [KeyLoad(key_text(list(each.key), each.key), round(each.amount * self._factor, 6)) for each in busy]
            yield replace(load, partitions=[round(each + rest, 6) for each in load.partitions], keys=keys[:KEYS_SHOWN])

    def _write_findings(self, shape: PatternShape) -> Iterator[DesignFinding]:
        """Yield warnings of lists that the pattern appends to, and of items that it overwrites."""
        name = self._patterns[shape]
        tally = self._observation.patterns[shape]
        yield from (findings.growing_list(name, attribute) for attribute in tally.appends)
        for attribute, count in tally.overwritten.most_common(1):
            keys = " and ".join(shape.group.table.keys.attributes)
            times = f"{count:,} times" if count > 1 else "once"
            text = (
                f"The key may not be unique. An item with the same {keys} but another {attribute} was replaced {times}."
            )
            yield DesignFinding("unique", name, text, f"{UNIQUE_KEY} If replacing is meant, give the put a condition.")

    def _growing_collections(self, group: TableGroup) -> Iterator[DesignFinding]:
        """Yield a warning of the fastest-growing item collection in the table, and in each global index."""
        if group.table.ttl_attribute or group.removed > group.created * REMOVED_SHARE_MAX:
            return
        for space in key_spaces(group.table):
            if not space.has_collections:
                continue
            own = (shape for shape in self._patterns if shape.group is group and shape.target in space.targets)
            # Find the patterns that read whole collections, and the partition keys that gain the most bytes.
            readers = [self._patterns[shape] for shape in own if self._observation.patterns[shape].is_whole]
            busy = group.additions[space.name].seen(COLLECTION_ITEMS_MIN)
            sizes = ((key_text(list(each.key), each.key), each.amount * self._factor * DAY_S) for each in busy)
            key, size = next((each for each in sizes if not _PERIOD.search(each[0])), ("", 0.0))
            if size:
                yield from findings.growing_collection(
                    self._tables[group], space, key, size, readers, is_real_rate=self._has_real_rates
                )


def _scan_remedy(shape: PatternShape, tally: PatternTally) -> str:
    """Return advice on replacing a Scan, or "" for one that lists an index, which may be sparse."""
    table = shape.group.table
    if shape.target and not shape.condition:
        return ""
    index_keys = {name: index.keys for name, index in indexes_of(table).items()}
    for name, keys in {TABLE: table.keys, **index_keys}.items():
        if set(keys.hash) <= set(tally.equalities):
            target = f"the index {name}" if name else "the table"
            return f"Use a Query on {target}, by {' and '.join(keys.hash)}."
    return scan_remedy(tally.equalities)


def _missed(seen: Observation) -> Iterator[str]:
    if seen.skipped:
        share = seen.skipped / (seen.skipped + seen.requests)
        yield f"{seen.skipped:,} requests ({share:.0%}) came too fast to be seen, so the rates are too low."
    if seen.has_gaps:
        yield "A router was not watched all the time, so an unknown number of requests is missing."
    if seen.left_out:
        yield f"{seen.left_out:,} requests are left out: a report has {GROUPS_MAX} tables and {PATTERNS_MAX} patterns."
    for name in sorted(seen.with_vector_indexes):
        yield f"The advice leaves out the vector indexes of {name}."


def _distinct(names: list[str]) -> list[str]:
    """Return the names, with a number after each one that occurs more than once."""
    totals = Counter(names)
    counts: Counter[str] = Counter()
    found = []
    for name in names:
        counts[name] += 1
        found.append(f"{name} #{counts[name]}" if totals[name] > 1 else name)
    return found
