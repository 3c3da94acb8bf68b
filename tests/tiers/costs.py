"""The recorded seconds that the rotating tests of each file take. They balance the slices."""

import json
import math
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

from tests.tiers.plans import COMPUTING
from tests.tiers.results import Result

COSTS = Path(__file__).with_suffix(".json")


def read_costs() -> dict[str, float]:
    return json.loads(COSTS.read_text())


def record_costs(results: Iterable[Result]) -> None:
    """Replace the record. A test costs its CPU time, or its duration if that is longer and it depends on time."""
    costs_s: Counter[str] = Counter()
    for result in results:
        if result.outcome == "passed":
            duration_s = 0 if result.file.startswith(COMPUTING) else result.seconds
            costs_s[result.file] += max(result.cpu_s, duration_s)
    COSTS.write_text(json.dumps({file: math.ceil(costs_s[file]) for file in sorted(costs_s)}, indent=1) + "\n")
