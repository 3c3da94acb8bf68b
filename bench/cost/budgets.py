"""Compares counts with their budgets: the baseline, a margin, and the changes in `budgets.toml`."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from bench.cost.baseline import Baseline, recorded_name
from bench.cost.counts import COUNTS, CostError, Costs
from bench.cost.workloads import WORKLOADS
from trizone.cluster.runtime.text_files import TextError, parse_toml

MARGIN: Final = 1.02
REASON_WORDS_MIN: Final = 5


@dataclass(frozen=True)
class Change:
    """An amount for each request that is added to one budget, on all versions of Python."""

    workload: str
    count: str
    amount: float


@dataclass(frozen=True)
class Comparison:
    """A count for each request, and its budget. Bytecodes have none on an unrecorded version of Python."""

    workload: str
    count: str
    measured: float
    budget: float | None

    @property
    def excess(self) -> float:
        """The amount by which the count is over its budget, or 0."""
        return 0.0 if self.budget is None else max(0.0, self.measured - self.budget)


def parse_changes(content: bytes) -> list[Change]:
    """Read the content of `budgets.toml`. Raises CostError, for example if a change has no reason."""
    try:
        document = parse_toml(content)
    except TextError as error:
        raise CostError(f"budgets.toml is not valid TOML: {error}.") from None
    entries = document.pop("change", [])
    if document or not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise CostError("budgets.toml may hold only [[change]] tables.")
    return [change for entry in entries for change in _parse_entry(entry)]


def _parse_entry(entry: dict[str, Any]) -> Iterator[Change]:
    reason = entry.pop("reason", "")
    if not isinstance(reason, str) or len(reason.split()) < REASON_WORDS_MIN:
        raise CostError(f"Give each change in budgets.toml a reason of at least {REASON_WORDS_MIN} words.")
    for workload, amounts in entry.items():
        if workload not in WORKLOADS or not isinstance(amounts, dict):
            raise CostError(
                f"Write {workload} in budgets.toml as a workload and a count, like put.bytecodes. "
                f"The workloads are {', '.join(WORKLOADS)}."
            )
        for count, amount in amounts.items():
            if count not in COUNTS:
                raise CostError(f"Replace {count} in budgets.toml with one of {', '.join(COUNTS)}.")
            if type(amount) not in (int, float) or not math.isfinite(amount):
                raise CostError(f"{workload}.{count} in budgets.toml must be a finite number.")
            yield Change(workload, count, amount)


def compare(costs: Costs, baseline: Baseline, changes: Sequence[Change], python: str) -> Iterator[Comparison]:
    """Yield each count with its budget. Raises CostError if a count is not recorded, or has stopped counting."""
    for workload, cost in costs.items():
        for count, measured in cost.counts.items():
            recorded = baseline.get(workload, {}).get(recorded_name(count, python))
            if recorded is None and count == "bytecodes":
                yield Comparison(workload, count, measured, None)
            elif recorded is None:
                raise CostError(f"The baseline lacks {workload}.{count}: add it with --record.")
            elif recorded and not any(each.counts[count] for each in costs.values()):
                raise CostError(f"No workload has any {count}: make the benchmark count them again.")
            else:
                added = sum(each.amount for each in changes if (each.workload, each.count) == (workload, count))
                yield Comparison(workload, count, measured, recorded * MARGIN + added)
