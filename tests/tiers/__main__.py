"""Runs one tier of tests. Further arguments go to pytest."""

import argparse
import math
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress

from tests.tiers import plans
from tests.tiers.running import run_stages
from tests.tiers.summary import has_passed, summary


def _minutes(text: str) -> float:
    with suppress(ValueError):
        if 0 < float(text) < math.inf:
            return float(text)
    raise argparse.ArgumentTypeError(f"MINUTES must be a positive number, not {text!r}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/test", description=__doc__, allow_abbrev=False)
    parser.add_argument("tier", choices=("standard", "full", "soak"))
    parser.add_argument("--budget", metavar="MINUTES", type=_minutes, default=240, help="the time for a soak (240)")
    options, arguments = parser.parse_known_args()
    if options.tier != "standard" and (weed := subprocess.run("tools/seaweed", stdout=subprocess.PIPE).stdout):
        os.environ["PATH"] += os.pathsep + os.path.dirname(weed.decode())
    began = time.time()
    stages = {"standard": plans.standard(), "full": plans.full(), "soak": plans.soak(began, options.budget)}
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    finished = run_stages(stages[options.tier], arguments)
    print("\n== summary", *summary(finished, time.time() - began), sep="\n")
    return 0 if has_passed(finished) else 1


if __name__ == "__main__":
    sys.exit(main())
