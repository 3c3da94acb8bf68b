"""The recorded counts of the last release. Small losses add up against them."""

from typing import Final

from bench.cost.counts import Costs

COMMIT: Final = "edc96e61"
"""Release 0.7.0."""

type Baseline = dict[str, dict[str, float]]
"""The counts for each request, by workload and `recorded_name`."""


def recorded_name(count: str, python: str) -> str:
    """Return a count's name in the baseline. Only bytecodes differ between minor versions of Python."""
    return f"bytecodes {python}" if count == "bytecodes" else count


def with_costs(baseline: Baseline, costs: Costs, python: str) -> Baseline:
    """Return a baseline of these costs, which keeps the bytecodes of other versions of Python."""
    updated = {}
    for workload, cost in costs.items():
        measured = {recorded_name(count, python): round(value, 6) for count, value in cost.counts.items()}
        updated[workload] = baseline.get(workload, {}) | measured
    return updated
