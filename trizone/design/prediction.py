"""Predicts what each pattern of a design reads and writes, with the store's own hashing and capacity rules."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from statistics import fmean
from typing import Final, NamedTuple, TypeVar

from trizone.design import key_findings, remedies
from trizone.design.extrapolation import in_production
from trizone.design.model import AccessPattern, Comparisons, DesignError
from trizone.design.reads import (
    AccessPlan,
    Reading,
    SamplePages,
    bound,
    candidates,
    follow,
    plan_on,
    selected,
)
from trizone.design.sample import TABLE, Sample, SampleItem, indexes_of
from trizone.design.usage import DesignFinding, DesignUsage, LoadCounter, PatternUse, TableUse, Units, key_text
from trizone.design.writes import ItemWrite, changes_of, operation_of, units_of
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import Direction
from trizone.formats.plain_json import plain_text

EXAMPLES: Final = 5
"""Runs of each pattern, with different items."""
_Element = TypeVar("_Element")


class PlannedRead(NamedTuple):
    """One run of a read pattern, with the predicted outcome."""

    plan: AccessPlan
    reading: Reading


class Prediction:
    """`usage`, and by pattern the `reads` and `writes` that can check it. The constructor raises DesignError."""

    def __init__(self, sample: Sample) -> None:
        self.sample = sample
        self.reads: dict[str, list[PlannedRead]] = {}
        self.writes: dict[str, list[ItemWrite]] = {}
        self._loads: dict[tuple[str, str, Direction], LoadCounter] = defaultdict(LoadCounter)
        self._findings: list[DesignFinding] = []
        design = sample.design
        patterns = [self._read(each) if each.action == "read" else self._write(each) for each in design.patterns]
        plans = [reads[0].plan for reads in self.reads.values()]
        self.usage = DesignUsage(
            [self._table(table) for table in design.tables.values()],
            patterns,
            [counter.load(*place) for place, counter in self._loads.items()],
            [*key_findings.shared_keys(sample), *self._findings, *key_findings.growth(sample, plans)],
        )

    def _table(self, table: Table) -> TableUse:
        items: dict[str, float] = defaultdict(float)
        sizes: dict[str, float] = defaultdict(float)
        for each in self.sample.stored[table.name].values():
            for target, entry in each.entries.items():
                items[target] += (weight := self.sample.weight(each.entity))
                sizes[target] += weight * entry.size
        return TableUse(table, dict(items), dict(sizes))

    def _write(self, pattern: AccessPattern) -> PatternUse:
        use = PatternUse(pattern.name, pattern.table, operation_of(pattern), pattern.per_second)
        if problem := remedies.write_problem(self.sample, pattern):
            return use.failed(*problem)
        changes = changes_of(self.sample, pattern)
        units = [units_of(change, transaction=pattern.transaction) for change in changes]
        for change, each in zip(changes, units, strict=True):
            for target, amount in each.items():
                sides = [side for side in change if side and target in side.entries]
                for side in sides:
                    self._add_load(pattern, side, target, "Write", amount / len(sides) / len(changes))
        self.writes[pattern.name] = _spaced(changes)
        return use.having(write_units=_mean(units))

    def _read(self, pattern: AccessPattern) -> PatternUse:
        among = candidates(self.sample, pattern)
        if not among and (pattern.given or pattern.range):
            return PatternUse(pattern.name, pattern.table, "", pattern.per_second).failed(*remedies.NO_ITEMS)
        examples = _spaced([each for each in among if each.entity is among[0].entity])
        runs = [bound(pattern, each, among) for each in examples] if pattern.given else []
        runs = runs or [bound(pattern, among[0], among) if among else pattern.where]
        ranked = self._ranked(pattern, runs[0])
        best = next((each for each in ranked if not remedies.refusal(each.plan, among)), None)
        forced = next((each for each in ranked if each.plan.target == pattern.index), None)
        chosen = forced or best or ranked[0]
        use = PatternUse(pattern.name, pattern.table, chosen.plan.operation, pattern.per_second, chosen.plan.target)
        if refusal := remedies.refusal(chosen.plan, among):
            return use.failed(*refusal)
        reads = self.reads[pattern.name] = [self._planned(pattern, chosen.plan.target, wanted) for wanted in runs]
        use = self._measured(use, reads)
        for target, amount in use.read_units.items():
            held = selected(self.sample, chosen.plan, {}) if use.operation == "Scan" else among
            for each in held:
                self._add_load(pattern, each, target, "Read", amount / len(held))
        self._findings += remedies.read_findings(chosen.plan)
        return remedies.judged(use, self.sample, reads, [each.plan for each in ranked], among)

    def _ranked(self, pattern: AccessPattern, wanted: Comparisons) -> list[PlannedRead]:
        """A plan on the table and on each index, best first."""

        def rank(read: PlannedRead) -> tuple[bool, bool, float, int]:
            units = sum(in_production(self.sample, *read).units.values())
            return read.plan.operation == "Scan", not read.plan.is_sorted, units, read.reading.scanned

        targets = (TABLE, *indexes_of(self.sample.design.tables[pattern.table]))
        return sorted((self._planned(pattern, target, wanted) for target in targets), key=rank)

    def _planned(self, pattern: AccessPattern, target: str, wanted: Comparisons) -> PlannedRead:
        plan = plan_on(self.sample, pattern, target, wanted)
        if problem := remedies.wrong_key(plan):
            raise DesignError(problem, ("patterns", pattern.name, "where"))
        return PlannedRead(plan, follow(plan, SamplePages(self.sample)))

    def _measured(self, use: PatternUse, reads: list[PlannedRead]) -> PatternUse:
        runs = [in_production(self.sample, *read) for read in reads]
        return use.having(
            condition=_condition_text(reads[0].plan),
            requests=fmean(read.reading.requests for read in reads),
            items_read=fmean(run.items_read for run in runs),
            items_returned=fmean(run.items_returned for run in runs),
            read_units=_mean([run.units for run in runs]),
            is_scaled=any(run.items_read > read.reading.scanned for run, read in zip(runs, reads, strict=True)),
        )

    def _add_load(
        self, pattern: AccessPattern, item: SampleItem, target: str, direction: Direction, units: float
    ) -> None:
        table = self.sample.design.tables[pattern.table]
        index = next((each for each in table.global_indexes if each.name == target), None)
        names, entity, target = (index or table).keys.hash, item.entity, target if index else TABLE
        stands_for_many = pattern.action == "put" or (self.sample.weight(entity) > 1 and not pattern.where)
        is_spread = stands_for_many and entity.is_unique(*names)
        self._loads[table.name, target, direction].add(
            item.entries[target].key, None if is_spread else key_text(names, item.item), units * pattern.per_second
        )


def _spaced(elements: Sequence[_Element]) -> list[_Element]:
    count = min(EXAMPLES, len(elements))
    return [elements[place * len(elements) // count] for place in range(count)]


def _mean(runs: Sequence[Units]) -> Units:
    total: Counter[str] = Counter()
    for units in runs:
        total.update(units)
    return {target: amount / len(runs) for target, amount in total.items()}


def _condition_text(plan: AccessPlan) -> str:
    def text(comparisons: Comparisons) -> str:
        return " and ".join(
            f"{name} {each.operator} {' and '.join(map(plain_text, each.values))}" for name, each in comparisons.items()
        ).replace("\U0010ffff", "~")

    has_filter = plan.filter and plan.operation in ("Query", "Scan")
    return ", ".join(filter(None, (text(plan.requests[0]), f"filter {text(plan.filter)}" if has_filter else "")))
