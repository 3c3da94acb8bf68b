"""Counts the bytecodes, messages, syncs and writes of each kind of request. The counts repeat exactly.

The exit code is 1 if --check finds a count over its budget, and 2 if there is no result.
"""

import argparse
import json
import sys
from pathlib import Path
from typing import Final

from bench.cost.baseline import COMMIT, with_costs
from bench.cost.budgets import compare
from bench.cost.checkouts import THIS_CHECKOUT, measure, require_commit
from bench.cost.counts import CostError
from bench.cost.report import cost_table, verdict

BASELINE: Final = Path(__file__).with_name("baseline.json")
PYTHON: Final = f"{sys.version_info.major}.{sys.version_info.minor}"


def main(arguments: list[str] | None = None) -> int:
    """Run the command, and return its exit code."""
    parser = argparse.ArgumentParser(prog="python -m bench.cost", description=__doc__)
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--check", action="store_true", help="compare all counts with their budgets")
    action.add_argument("--compare", type=Path, metavar="CHECKOUT", help="show the changes since another checkout")
    action.add_argument("--record", type=Path, metavar="CHECKOUT", help=f"save a checkout of {COMMIT} as the baseline")
    parser.add_argument("--top", type=int, default=5, help="how many functions to name for each workload")
    options = parser.parse_args(arguments)
    try:
        if options.check:
            return _check()
        if options.record:
            _record(options.record)
        else:
            others = measure(options.compare) if options.compare else {}
            print(*cost_table(measure(THIS_CHECKOUT), others, options.top), sep="\n")
    except CostError as error:
        print(error, file=sys.stderr)
        return 2
    return 0


def _check() -> int:
    baseline = json.loads(BASELINE.read_text(encoding="utf-8"))
    costs = measure(THIS_CHECKOUT)
    comparisons = list(compare(costs, baseline, PYTHON))
    print(*cost_table(costs, {}, top=0), *verdict(comparisons, PYTHON), sep="\n")
    return 1 if any(each.excess for each in comparisons) else 0


def _record(checkout: Path) -> None:
    require_commit(checkout, COMMIT)
    baseline = json.loads(BASELINE.read_text(encoding="utf-8")) if BASELINE.exists() else {}
    updated = with_costs(baseline, measure(checkout), PYTHON)
    BASELINE.write_text(json.dumps(updated, indent=1, sort_keys=True) + "\n", encoding="utf-8")
    print(f"Recorded the counts of {COMMIT} for Python {PYTHON}.")


if __name__ == "__main__":
    sys.exit(main())
