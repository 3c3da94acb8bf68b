"""Turns an observation into the report that `trizone design check` makes of a design."""

from __future__ import annotations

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
"""A key with fewer stands for many keys, so that a scale does not make it hot."""
COLLECTION_ITEMS_MIN: Final = 10
REMOVED_SHARE_MAX: Final = 0.1
"""Of the new items of a table that only grows."""
_PERIOD: Final = re.compile(r"(?<![0-9])20[0-9]{2}[-/]?(0[1-9]|1[0-2])([-/]?[0-3][0-9])?(?![0-9])")


class Observed(msgspec.Struct, frozen=True):
    """What a report rests on. `missed` has a sentence for each cause of requests that it lacks."""

    requests: int
    seconds: float
    scale: float
    refused: int
    missed: list[str]


class AdviceReport(DesignReport, frozen=True, kw_only=True):
    """What `--json` prints."""

    observed: Observed


class Advice:
    """Rates are those of `seconds`, times `scale`. Without `has_real_rates`, nothing is judged by its rate."""

    def __init__(self, observation: Observation, seconds: float, scale: float, *, has_real_rates: bool) -> None:
        self._observation, self._seconds, self._scale = observation, seconds, scale
        self._has_real_rates = has_real_rates
        self._factor = scale / seconds
        groups = observation.tables.all
        self._tables = dict(zip(groups, _distinct([each.name for each in groups]), strict=True))
        shapes = sorted(observation.patterns, key=lambda each: (self._tables[each.group], *each[1:]))
        names = [f"{each.operation} {findings.subject_of(self._tables[each.group], each.target)}" for each in shapes]
        self._patterns = dict(zip(shapes, _distinct(names), strict=True))

    def report(self, prices: Prices, stored: Mapping[str, TableUse]) -> AdviceReport:
        """`stored` has the tables that still exist, by name. The others have what the requests added."""
        seen, patterns = self._observation, list(map(self._pattern, self._patterns))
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
        added = TableUse(group.table, {TABLE: max(0, group.created - group.removed)}, {TABLE: max(0, group.grown)})
        use = stored.get(group.name, added)  # perhaps of a later table with that name and other keys
        return replace(use if use.table is group.table else added, table=replace(group.table, name=self._tables[group]))

    def _pattern(self, shape: PatternShape) -> PatternUse:
        tally = self._observation.patterns[shape]
        runs, is_scan = max(1, tally.runs), shape.kind == "scan"
        units = {target: amount / runs for target, amount in sorted(tally.units.items())}
        return PatternUse(
            *(self._patterns[shape], self._tables[shape.group], "Scan" if is_scan else shape.operation),
            *(runs * self._factor, shape.target, shape.condition),
            *(tally.requests / runs, tally.read / runs, tally.returned / runs),
            read_units={} if shape.kind == "write" else units,
            write_units=units if shape.kind == "write" else {},
            remedy=_scan_remedy(shape, tally) if is_scan else "",
        )

    def _loads(self, group: TableGroup, use: TableUse, patterns: list[PatternUse]) -> Iterator[PartitionLoad]:
        """The load that no busy key accounts for is spread evenly."""
        for space, direction in product(key_spaces(use.table), DIRECTIONS):
            if not (total := sum(findings.rate_of(patterns, use, each, direction) for each in space.targets)):
                continue
            counter, busy = LoadCounter(), group.loads[space.name, direction].seen(KEY_ACCESSES_MIN)
            for each in busy:
                counter.add(each.hash, None, each.amount * self._factor)
            load = counter.load(use.table.name, space.name, direction)
            rest = max(0.0, total - sum(load.partitions)) / PARTITIONS
            keys = [KeyLoad(key_text(list(each.key), each.key), round(each.amount * self._factor, 6)) for each in busy]
            yield replace(load, partitions=[round(each + rest, 6) for each in load.partitions], keys=keys[:KEYS_SHOWN])

    def _write_findings(self, shape: PatternShape) -> Iterator[DesignFinding]:
        name, tally = self._patterns[shape], self._observation.patterns[shape]
        yield from (findings.growing_list(name, attribute) for attribute in tally.appends)
        for attribute, count in tally.overwritten.most_common(1):
            keys, times = " and ".join(shape.group.table.keys.attributes), f"{count:,} times" if count > 1 else "once"
            text = (
                f"The key may not be unique. An item with the same {keys} but another {attribute} was replaced {times}."
            )
            yield DesignFinding("unique", name, text, f"{UNIQUE_KEY} If replacing is meant, give the put a condition.")

    def _growing_collections(self, group: TableGroup) -> Iterator[DesignFinding]:
        if group.table.ttl_attribute or group.removed > group.created * REMOVED_SHARE_MAX:
            return
        for space in (each for each in key_spaces(group.table) if each.has_collections):
            own = (shape for shape in self._patterns if shape.group is group and shape.target in space.targets)
            readers = [self._patterns[shape] for shape in own if self._observation.patterns[shape].is_whole]
            busy = group.additions[space.name].seen(COLLECTION_ITEMS_MIN)
            sizes = ((key_text(list(each.key), each.key), each.amount * self._factor * DAY_S) for each in busy)
            key, size = next((each for each in sizes if not _PERIOD.search(each[0])), ("", 0.0))
            if size:
                yield from findings.growing_collection(
                    self._tables[group], space, key, size, readers, is_real_rate=self._has_real_rates
                )


def _scan_remedy(shape: PatternShape, tally: PatternTally) -> str:
    """Empty for a Scan that lists an index, which may be sparse."""
    table = shape.group.table
    if shape.target and not shape.condition:
        return ""
    for name, keys in {TABLE: table.keys, **{name: each.keys for name, each in indexes_of(table).items()}}.items():
        if set(keys.hash) <= set(tally.equalities):
            return f"Use a Query on {f'the index {name}' if name else 'the table'}, by {' and '.join(keys.hash)}."
    return scan_remedy(tally.equalities)


def _missed(seen: Observation) -> Iterator[str]:
    if seen.skipped:
        share = seen.skipped / (seen.skipped + seen.requests)
        yield f"{seen.skipped:,} requests ({share:.0%}) came too fast to be seen, so the rates are too low."
    if seen.has_gaps:
        yield "A router was not watched all the time, so an unknown number of requests is missing."
    if seen.left_out:
        yield f"{seen.left_out:,} requests are left out: a report has {GROUPS_MAX} tables and {PATTERNS_MAX} patterns."


def _distinct(names: list[str]) -> list[str]:
    """Equal names get numbers."""
    totals, counts, found = Counter(names), Counter[str](), []
    for name in names:
        counts[name] += 1
        found.append(f"{name} #{counts[name]}" if totals[name] > 1 else name)
    return found
