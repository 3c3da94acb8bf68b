"""Runs one tier of tests. Further arguments go to pytest."""

import argparse
import math
import os
import signal
import subprocess
import sys
import time
from contextlib import nullcontext

from bench.harness.busy import busy_core
from tests.support.sources import ROOT
from tests.tiers import plans
from tests.tiers.history import head, new_tests
from tests.tiers.running import run_tier


def _parse_arguments() -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(prog="tools/test", description=__doc__, allow_abbrev=False)
    parser.add_argument("tier", choices=("standard", "extended", "rotation", "new", "full", "soak"))
    parser.add_argument("--budget", metavar="MINUTES", type=float, default=240, help="the time for a soak (240)")
    slices = (*map(str, range(1, plans.SLICES + 1)), "all")
    parser.add_argument("--slice", choices=slices, metavar="K", help=f"of the rotation: 1 to {plans.SLICES}, or all")
    options, arguments = parser.parse_known_args()
    if not 0 < options.budget < math.inf:
        parser.error("MINUTES must be a positive number")
    if options.slice and options.tier != "rotation":
        parser.error("only the rotation has slices")
    return options, arguments


def _stages(options: argparse.Namespace) -> list[plans.Stage]:
    match options.tier:
        case "rotation":
            chosen = options.slice or str(int(head(ROOT) or "0", 16) % plans.SLICES + 1)
            print(f"tools/test rotation --slice {chosen}")
            return plans.rotation(chosen)
        case "new":
            return plans.repetitions(new_tests(ROOT), seed=head(ROOT))
        case "soak":
            return plans.soak(time.time(), options.budget)
        case tier:
            return getattr(plans, tier)()


def _provide_seaweed() -> None:
    """Put the S3 server on the PATH, if it is or can be installed."""
    if weed := subprocess.run("tools/seaweed", stdout=subprocess.PIPE).stdout:
        os.environ["PATH"] += os.pathsep + os.path.dirname(weed.decode())


def main() -> int:
    options, arguments = _parse_arguments()
    if options.tier in ("rotation", "full", "soak"):
        _provide_seaweed()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    # A commit may add no quick test, and pytest-split may leave the last slice empty.
    may_be_empty = options.tier == "new" or (options.tier == "rotation" and options.slice != "all")
    with busy_core() if options.tier == "new" else nullcontext():
        passed = run_tier(_stages(options), arguments, may_be_empty=may_be_empty)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
