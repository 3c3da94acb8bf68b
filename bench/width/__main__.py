"""Times every feature through the API and the commands, on a small input and on one ten times as large.

The first table has the CPU of all processes, its growth from the small input to the large, and its multiple of a plain
get or put. The second has the longest turn of each event loop. The exit code is 1 if a case has failed.
"""

import argparse
import sys
import tempfile
from fnmatch import fnmatchcase
from pathlib import Path

from bench.harness.server import exiting_on_sigterm
from bench.harness.turns import install_probe
from bench.pairs import ROOT, source_of
from bench.width import report
from bench.width.cases import CASES
from bench.width.measuring import Run
from bench.width.trial import Case, Pace

OURS = "this checkout"
PASSES = ("cpu", "loops")


def _parser() -> argparse.ArgumentParser:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(prog="python -m bench.width", description=__doc__, formatter_class=formatter)
    parser.add_argument("--only", nargs="+", default=["*"], metavar="CASE", help="names or patterns: put 'query-*'")
    parser.add_argument("--list", action="store_true", help="print the names of the cases, and measure nothing")
    parser.add_argument("--seed", type=int, default=1, help="of the sizes, names, texts and numbers (1)")
    parser.add_argument("--against", metavar="COMMIT", help="also measure this commit or checkout's folder, in turns")
    parser.add_argument("--measure", nargs="+", choices=PASSES, default=PASSES, help="(both)")
    parser.add_argument("--rounds", type=int, default=1, help="of the CPU's measurement (1)")
    parser.add_argument("--seconds", type=float, default=0.5, help="of each load (0.5)")
    parser.add_argument("--connections", type=int, default=8, help="of each load (8)")
    return parser


def _chosen(patterns: list[str], parser: argparse.ArgumentParser) -> list[Case]:
    for pattern in patterns:
        if not any(fnmatchcase(case.name, pattern) for case in CASES):
            parser.error(f"no case matches {pattern}; --list prints them all")
    return [case for case in CASES if any(fnmatchcase(case.name, pattern) for pattern in patterns)]


def _print_costs(run: Run, sources: dict[str, Path], options: argparse.Namespace) -> None:
    print(report.costs_head(is_compared=len(sources) > 1), flush=True)
    pace = Pace(options.seconds, options.connections, requests_max=sys.maxsize, warm_up=1)
    for case, costs in run.costs(sources, pace, options.rounds):
        print(report.costs_line(case, costs), flush=True)


def _print_holds(run: Run, sources: dict[str, Path], folder: Path) -> None:
    """Print a table for each version. The probe slows the services, so this pass must come last."""
    install_probe(folder)
    for version, source in sources.items():
        print(f"\n{report.holds_head(version)}", flush=True)
        for case, holds in run.holds(source, folder):
            print(report.holds_line(case, holds), flush=True)


@exiting_on_sigterm()
def main() -> int:
    """Read the options, measure, and return the exit code."""
    parser = _parser()
    options = parser.parse_args()
    if min(options.rounds, options.seconds, options.connections) <= 0:
        parser.error("--rounds, --seconds and --connections must be above 0")
    run = Run(_chosen(options.only, parser), options.seed)
    if options.list:
        print(*(case.name for case in run.cases), sep="\n")
        return 0
    with tempfile.TemporaryDirectory(prefix="trizone-width-") as name:
        folder, sources = Path(name), {OURS: ROOT}
        if options.against:
            sources[options.against] = source_of(options.against, folder, parser)
        if "cpu" in options.measure:
            _print_costs(run, sources, options)
        if "loops" in options.measure:
            _print_holds(run, sources, folder)
    return 1 if run.failed else 0


if __name__ == "__main__":
    sys.exit(main())
