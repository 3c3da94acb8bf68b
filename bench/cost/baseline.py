"""The recorded counts of one fixed commit. Small losses add up against them."""

import hashlib
import json
from typing import Final

from bench.cost.counts import CostError, Costs

COMMIT: Final = "9000b285"
"""Release 0.4.0."""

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


def encode_baseline(baseline: Baseline) -> str:
    """Return the text of `baseline.json`."""
    return json.dumps({"checksum": _checksum(baseline), "counts": baseline}, indent=1, sort_keys=True) + "\n"


def decode_baseline(text: str) -> Baseline:
    """Read the text of `baseline.json`. Raises CostError if it was edited."""
    try:
        document = json.loads(text)
        baseline: Baseline = document["counts"]
        is_intact = document["checksum"] == _checksum(baseline)
    except ValueError, KeyError:
        is_intact = False
    if not is_intact:
        raise CostError("baseline.json was edited: restore it, and add a change with its reason to budgets.toml.")
    return baseline


def _checksum(baseline: Baseline) -> str:
    return hashlib.sha256(json.dumps([COMMIT, baseline], sort_keys=True).encode()).hexdigest()[:16]
