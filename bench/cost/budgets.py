"""Compares counts with their budgets: the baseline and a margin."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from bench.cost.baseline import Baseline, recorded_name
from bench.cost.counts import CostError, Costs

MARGIN: Final = 1.05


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


def compare(costs: Costs, baseline: Baseline, python: str) -> Iterator[Comparison]:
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
                yield Comparison(workload, count, measured, recorded * MARGIN)
