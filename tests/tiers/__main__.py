"""Runs one tier of tests. Further arguments go to pytest."""

import argparse
import fcntl
import math
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from pathlib import Path

from bench.harness.busy import busy_core
from tests.support.sources import ROOT, repository_files
from tests.tiers import plans
from tests.tiers.budgets import BUDGETS, calibrated_total_s, excesses
from tests.tiers.calibration import Calibration
from tests.tiers.costs import record_costs
from tests.tiers.results import Finished
from tests.tiers.resuming import fingerprint, with_earlier_failure
from tests.tiers.rotation import SLICES
from tests.tiers.running import run_stages
from tests.tiers.selecting import select_new, select_rotating
from tests.tiers.summary import has_passed, repeating_commands, summary, verdict, was_interrupted

INTERRUPTED_RUNS = ROOT / "build" / "test-full"
CHOSEN_BY_COMMIT = ("rotation", "new")


def _minutes(text: str) -> float:
    with suppress(ValueError):
        if 0 < float(text) < math.inf:
            return float(text)
    raise argparse.ArgumentTypeError(f"MINUTES must be a positive number, not {text!r}")


def _parse_arguments() -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(prog="tools/test", description=__doc__, allow_abbrev=False)
    parser.add_argument("tier", choices=("standard", "extended", *CHOSEN_BY_COMMIT, "full", "soak"))
    parser.add_argument("--budget", metavar="MINUTES", type=_minutes, default=240, help="the time for a soak (240)")
    parser.add_argument(
        "--enforce-cpu", action="store_true", help="fail if the tier exceeds its CPU budget, as CI does"
    )
    parser.add_argument("--restart", action="store_true", help="do not resume an interrupted run of the full tier")
    slices = (*map(str, range(1, SLICES + 1)), "all")
    parser.add_argument("--slice", choices=slices, metavar="K", help=f"run only this slice: 1 to {SLICES}, or all")
    parser.add_argument("--since", metavar="COMMIT", default="", help="count changes and new tests from this commit")
    parser.add_argument("--list", action="store_true", help="print the rotating or new tests, and run none")
    parser.add_argument("--record-costs", action="store_true", help="balance the slices by this run, if it passes")
    options, arguments = parser.parse_known_args()
    if options.slice and options.tier != "rotation":
        parser.error("only the rotation has slices")
    if (options.since or options.list) and options.tier not in CHOSEN_BY_COMMIT:
        parser.error(f"only the tiers {' and '.join(CHOSEN_BY_COMMIT)} take --since and --list")
    if options.record_costs and (options.slice != "all" or arguments):
        parser.error("--record-costs needs --slice all, and no arguments for pytest")
    if options.enforce_cpu and options.tier not in BUDGETS:
        parser.error(f"only the tiers {' and '.join(BUDGETS)} have a CPU budget")
    return options, arguments


def _provide_seaweed() -> None:
    """Put the S3 server on the PATH, if it is or can be installed."""
    if weed := subprocess.run("tools/seaweed", stdout=subprocess.PIPE).stdout:
        os.environ["PATH"] += os.pathsep + os.path.dirname(weed.decode())


def _run_once(stages: Sequence[plans.Stage], arguments: Sequence[str]) -> list[Finished]:
    with tempfile.TemporaryDirectory() as folder:
        return run_stages(stages, arguments, Path(folder))


def _run_resumably(stages: Sequence[plans.Stage], arguments: Sequence[str], *, restart: bool) -> list[Finished]:
    """Run what an equal run has left, and keep the results until all stages have come to their end."""
    folder = INTERRUPTED_RUNS / fingerprint((ROOT / path for path in repository_files()), arguments)
    INTERRUPTED_RUNS.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("The same tests are already running in this checkout.")
        if restart:
            shutil.rmtree(folder, ignore_errors=True)
        if folder.exists():
            print("Resuming an interrupted run. Add --restart to ARGS to begin again.")
        folder.mkdir(exist_ok=True)
        finished = [with_earlier_failure(stage, folder) for stage in run_stages(stages, arguments, folder)]
        if was_interrupted(finished):
            print("\nThe same command resumes this run, as long as no file changes.")
        else:
            shutil.rmtree(folder)
        return finished


def _run_tier(options: argparse.Namespace, tests: Sequence[str], arguments: Sequence[str]) -> list[Finished]:
    if options.tier == "rotation":
        return _run_once(plans.rotation(tests), arguments)
    if options.tier == "new":
        with busy_core():
            return _run_once(plans.repetitions(tests), arguments)
    if options.tier == "full":
        return _run_resumably(plans.full(), arguments, restart=options.restart)
    if options.tier == "soak":
        return _run_once(plans.soak(time.time(), options.budget), arguments)
    return _run_once(plans.standard() if options.tier == "standard" else plans.extended(), arguments)


def _check_budget(tier: str, finished: Sequence[Finished], slowness: float) -> bool:
    """Print what exceeds the tier's budget, and return whether nothing does."""
    total_s = calibrated_total_s(finished, slowness)
    print(f"CPU: {total_s:.0f} of {BUDGETS[tier].total_s} calibrated seconds. Each took {slowness:.2f} s here.")
    found = list(excesses(BUDGETS[tier], finished, slowness))
    if found:
        print("Over budget. Make tests cheaper, or see docs/developing/testing.md#budgets.", *found, sep="\n  ")
    return not found


def main() -> int:
    options, arguments = _parse_arguments()
    tests = []
    if options.tier in CHOSEN_BY_COMMIT:
        tests = select_new(options.since) if options.tier == "new" else select_rotating(options.slice, options.since)
        if options.list or not tests:
            print("\n".join(tests) or "This tier has nothing to do for this commit.")
            return 0
    if options.tier in ("rotation", "full", "soak"):
        _provide_seaweed()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    began = time.monotonic()
    with Calibration() if options.enforce_cpu else nullcontext() as calibration:
        finished = _run_tier(options, tests, arguments)
    print("\n== summary", *summary(finished), sep="\n")
    if tests and (commands := list(repeating_commands(finished))):
        print("To repeat a failed test:", *commands, sep="\n  ")
    is_within_budget = calibration is None or _check_budget(options.tier, finished, calibration.slowness)
    # The only new test may need a program that this machine lacks.
    passed = has_passed(finished, may_skip_all=options.tier == "new") and is_within_budget
    if passed and options.record_costs:
        record_costs(result for stage in finished for result in stage.results)
    print(verdict(finished, time.monotonic() - began, passed=passed))
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
