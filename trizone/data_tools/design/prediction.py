"""Predicts what each pattern of a design reads and writes, with the store's own hashing and capacity rules.

Each access pattern is run on the design's sample items, and the result is scaled up to production. A *run* is one
execution of a pattern, and a *target* is the table or one of its indexes. A *caller* is one set of values for a read's
`given` attributes, such as one customer.
"""

from collections import defaultdict
from collections.abc import Sequence
from math import ceil
from statistics import fmean
from typing import Final, NamedTuple

from trizone.data_tools.design import key_findings, remedies
from trizone.data_tools.design.extrapolation import in_production
from trizone.data_tools.design.model import AccessPattern, Comparisons, DesignError
from trizone.data_tools.design.reads import (
    AccessPlan,
    Reading,
    SamplePages,
    bound,
    candidates,
    follow,
    plan_on,
    selected,
)
from trizone.data_tools.design.sample import TABLE, Sample, SampleItem, indexes_of
from trizone.data_tools.design.usage import (
    DesignFinding,
    DesignUsage,
    LoadCounter,
    PatternUse,
    TableUse,
    Units,
    key_text,
)
from trizone.data_tools.design.writes import ItemWrite, changes_of, operation_of, units_of
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import Direction
from trizone.dynamo.values import dump
from trizone.formats.plain_json import plain_text

EXAMPLES: Final = 5
"""This many runs of each pattern are kept, to be verified on a cluster."""
GROUPS: Final = 8
"""This many of the commonest callers get a run each, and all others share as many runs."""


class PlannedRead(NamedTuple):
    """One run of a read pattern, with the predicted outcome."""

    plan: AccessPlan
    reading: Reading


class Prediction:
    """The predicted `usage` of a design. The constructor computes it, and raises DesignError.

    `reads` and `writes` have example runs by pattern name, with which a cluster can verify the prediction.
    """

    def __init__(self, sample: Sample) -> None:
        self.sample = sample
        self.reads: dict[str, list[PlannedRead]] = {}
        self.writes: dict[str, list[ItemWrite]] = {}
        self.sample_units: dict[str, float] = {}
        """The mean units of each read pattern on the sample, before scaling."""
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
        """Return the items and bytes that the table and its indexes have in production."""
        items: dict[str, float] = defaultdict(float)
        sizes: dict[str, float] = defaultdict(float)
        for each in self.sample.stored[table.name].values():
            for target, entry in each.entries.items():
                weight = self.sample.weight(each.entity)
                items[target] += weight
                sizes[target] += weight * entry.size
        return TableUse(table, dict(items), dict(sizes))

    def _write(self, pattern: AccessPattern) -> PatternUse:
        """Predict a write pattern. Its load is divided between each item's old and new key."""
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
        self.writes[pattern.name] = _spaced(changes, EXAMPLES)
        return use.having(write_units=_mean(units))

    def _read(self, pattern: AccessPattern) -> PatternUse:
        """Predict a read pattern on the index that it names, or else on the best target that can serve it."""
        among = candidates(self.sample, pattern)
        # `among` has the sample items that the pattern may ask for. It may be empty only if the pattern expects no
        # items, and needs none from which to take a caller's values.
        if not among and (pattern.expect != 0 or pattern.given or pattern.range):
            return PatternUse(pattern.name, pattern.table, "", pattern.per_second).failed(*remedies.NO_ITEMS)
        groups = _caller_groups(pattern, among)
        runs = [bound(pattern, group[0], among) if group else pattern.where for group in groups]
        ranked = self._ranked(pattern, runs[0])
        best = next((each for each in ranked if not remedies.refusal(each.plan, among)), None)
        forced = next((each for each in ranked if each.plan.target == pattern.index), None)
        plan = (forced or best or ranked[0]).plan
        use = PatternUse(pattern.name, pattern.table, plan.operation, pattern.per_second, plan.target)
        if refusal := remedies.refusal(plan, among):
            return use.failed(*refusal)
        reads = [self._planned(pattern, plan.target, wanted) for wanted in runs]
        self.reads[pattern.name] = _spaced(reads, EXAMPLES)
        self._findings += remedies.read_findings(plan)
        use = self._measured(use, reads, groups)
        return remedies.judged(use, self.sample, reads, [each.plan for each in ranked], among)

    def _ranked(self, pattern: AccessPattern, wanted: Comparisons) -> list[PlannedRead]:
        """Return a plan on the table and on each index, best first."""

        def rank(read: PlannedRead) -> tuple[bool, bool, bool, float, int]:
            plan = read.plan
            units = sum(in_production(self.sample, *read).units.values())
            return plan.operation == "Scan", plan.ignores_caller, not plan.is_sorted, units, read.reading.scanned

        targets = (TABLE, *indexes_of(self.sample.design.tables[pattern.table]))
        return sorted((self._planned(pattern, target, wanted) for target in targets), key=rank)

    def _planned(self, pattern: AccessPattern, target: str, wanted: Comparisons) -> PlannedRead:
        plan = plan_on(self.sample, pattern, target, wanted)
        if problem := remedies.wrong_key(plan):
            raise DesignError(problem, ("patterns", pattern.name, "where"))
        return PlannedRead(plan, follow(plan, SamplePages(self.sample)))

    def _measured(self, use: PatternUse, reads: list[PlannedRead], groups: list[list[SampleItem]]) -> PatternUse:
        """Return `use` with the means of the reads, and add their load. Each read represents a group of callers."""
        plan = reads[0].plan
        runs = [in_production(self.sample, *read) for read in reads]
        weights = [len(group) or 1 for group in groups]
        scanned = selected(self.sample, plan, {}) if plan.operation == "Scan" else None
        units = _mean([run.units for run in runs], weights)
        parts = [(run.units, group, len(group) / sum(weights)) for run, group in zip(runs, groups, strict=True)]
        if scanned:  # a Scan puts its load on all items, whoever the caller is
            parts = [(units, scanned, 1.0)]
        for of_run, held, share in parts:
            for target, amount in of_run.items():
                for each in held:
                    self._add_load(plan.pattern, each, target, "Read", amount * share / len(held))
        self.sample_units[use.name] = fmean([sum(read.reading.units.values()) for read in reads], weights)
        return use.having(
            condition=_condition_text(plan),
            requests=fmean([read.reading.requests for read in reads], weights),
            items_read=fmean([run.items_read for run in runs], weights),
            items_returned=fmean([run.items_returned for run in runs], weights),
            read_units=units,
            is_scaled=any(run.items_read > read.reading.scanned for run, read in zip(runs, reads, strict=True)),
        )

    def _add_load(
        self, pattern: AccessPattern, item: SampleItem, target: str, direction: Direction, units: float
    ) -> None:
        """Add the units, at the pattern's rate, to the item's partition, and to its key unless that is unique."""
        table = self.sample.design.tables[pattern.table]
        index = next((each for each in table.global_indexes if each.name == target), None)
        names = (index or table).keys.hash
        entity = item.entity
        if not index:  # a local index shares the table's partitions
            target = TABLE
        # A unique key of a sample item that represents many items is really many keys, and so is never reported as hot.
        stands_for_many = pattern.action == "put" or (self.sample.weight(entity) > 1 and not pattern.where)
        is_spread = stands_for_many and entity.is_unique(*names)
        self._loads[table.name, target, direction].add(
            item.entries[target].key, None if is_spread else key_text(names, item.item), units * pattern.per_second
        )


def _caller_groups(pattern: AccessPattern, among: list[SampleItem]) -> list[list[SampleItem]]:
    """Return the items of each of the commonest callers, and then the other items in groups of similar size."""
    by_value = defaultdict(list)
    for each in among:
        if each.entity is among[0].entity or not pattern.given:
            by_value[dump({name: each.values[name] for name in pattern.given})].append(each)
    callers = sorted(by_value.values(), key=len, reverse=True) or [[]]
    others = [each for caller in callers[GROUPS:] for each in caller]
    size = ceil(len(others) / GROUPS) or 1
    return [*callers[:GROUPS], *(others[at : at + size] for at in range(0, len(others), size))]


def _spaced[Element](elements: Sequence[Element], most: int) -> list[Element]:
    """Return up to `most` evenly spaced elements."""
    count = min(most, len(elements))
    return [elements[place * len(elements) // count] for place in range(count)]


def _mean(runs: Sequence[Units], weights: Sequence[int] | None = None) -> Units:
    targets = dict.fromkeys(target for units in runs for target in units)
    return {target: fmean([units.get(target, 0) for units in runs], weights) for target in targets}


def _condition_text(plan: AccessPlan) -> str:
    """Describe the plan's key condition and filter for the report."""

    def text(comparisons: Comparisons) -> str:
        return " and ".join(
            f"{name} {each.operator} {' and '.join(map(plain_text, each.values))}" for name, each in comparisons.items()
        ).replace("\U0010ffff", "~")  # the highest character, which ends the upper bound of a range

    parts = [text(plan.requests[0])]
    if plan.filter and plan.operation in ("Query", "Scan"):
        parts.append(f"filter {text(plan.filter)}")
    return ", ".join(filter(None, parts))
