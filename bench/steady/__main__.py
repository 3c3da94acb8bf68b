"""Measures latency and cores under consistent gets and puts of 1 KB that arrive at random times. It needs Linux and Go.

python -m bench.steady --etcd                                   # both modes and stores, at three rates
python -m bench.steady --against edc96e61 --loads 3000+1000     # in turns with a commit
python -m bench.steady --stores small --loads get@64 put@1      # closed loops
python -m bench.steady --modes deployed --stores large --loads 1500+500 --beside backup rebuild split --trace t.csv

Latency counts from when a request was due. It exits with 1 if an item is stale, wrong or missing.
"""

import argparse
import csv
import math
import shlex
import shutil
import tempfile
from collections.abc import Iterable
from itertools import groupby, product
from pathlib import Path

from bench.gigabytes.program import run_program
from bench.harness import etcd
from bench.harness.modes import add_modes
from bench.harness.results import Results
from bench.harness.server import exiting_on_sigterm
from bench.pairs import ROOT, source_of
from bench.steady.generating import program
from bench.steady.loads import RATES, parse_load
from bench.steady.measuring import JOBS, STORES, Plan, Turn, measure, measure_beside
from bench.steady.servers import Version

OURS = "this checkout"
ITEMS_MIN = 2_000
"""No two puts of an item overlap, so there must be far more items than clients."""
TRACE_COLUMNS = ("mode", "items", "load", "phase", "server", "round", "kind", "due_s", "latency_ms", "retries")


def _parse_store(name: str) -> int:
    if name in STORES:
        return STORES[name]
    if name.isdecimal() and int(name) >= ITEMS_MIN:
        return int(name)
    raise argparse.ArgumentTypeError(f"{name!r} is neither small, large nor a number of at least {ITEMS_MIN} items")


def _parser() -> argparse.ArgumentParser:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(prog="python -m bench.steady", description=__doc__, formatter_class=formatter)
    add_modes(parser)
    stores = f"small has {STORES['small']:,} items, large {STORES['large']:,}; or give a number (small large)"
    parser.add_argument("--stores", nargs="+", type=_parse_store, default=list(STORES.values()), help=stores)
    loads = f"GETS+PUTS a second, or a closed loop of N clients: get@N, put@N, mix@N ({' '.join(map(str, RATES))})"
    parser.add_argument("--loads", nargs="+", type=parse_load, default=RATES, help=loads)
    parser.add_argument("--rounds", type=int, default=3, help="(3)")
    parser.add_argument("--seconds", type=float, default=5.0, help="of a turn, or of the load before a job (5)")
    parser.add_argument("--partitions", type=int, default=1, help="of the table (1)")
    parser.add_argument("--against", nargs="+", default=[], metavar="COMMIT", help="or the folder of a checkout")
    parser.add_argument("--new", type=shlex.split, default=[], metavar="FLAGS", help="of trizone up, for this checkout")
    parser.add_argument("--old", type=shlex.split, default=[], metavar="FLAGS", help="and for those of --against")
    others = parser.add_mutually_exclusive_group()
    others.add_argument("--etcd", nargs="?", const="", metavar="PROGRAM", help=f"(builds etcd {etcd.VERSION})")
    others.add_argument("--beside", nargs="+", choices=JOBS, help="measure before and beside each of these jobs")
    parser.add_argument("--trace", type=Path, metavar="FILE", help="write every measured request to this CSV file")
    return parser


def _check(options: argparse.Namespace, parser: argparse.ArgumentParser) -> None:
    if min(options.rounds, options.partitions) < 1 or not 0 < options.seconds < math.inf:
        parser.error("--rounds, --partitions and --seconds must be above 0")
    if options.etcd and not shutil.which(options.etcd):
        parser.error(f"{options.etcd} is not a program")


def _begin_trace(path: Path, parser: argparse.ArgumentParser) -> None:
    try:
        path.write_text(",".join(TRACE_COLUMNS) + "\n")
    except OSError as error:
        parser.error(f"the trace cannot be written: {error}")


def _versions(options: argparse.Namespace, folder: Path, parser: argparse.ArgumentParser) -> list[Version]:
    versions = [Version(OURS, ROOT, options.new)]
    for name in dict.fromkeys(options.against):
        versions.append(Version(name, source_of(name, folder, parser), options.old))
    return versions


def _append_to_trace(path: Path, plan: Plan, turn: Turn) -> None:
    case = (plan.mode, plan.items, turn.load, turn.phase, turn.server, turn.round)
    with path.open("a", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows(
            (*case, each.kind, f"{each.due_at:.6f}", f"{1e3 * each.seconds:.3f}", each.refusals + each.reconnections)
            for each in sorted(turn.samples, key=lambda each: each.due_at)
        )


def _report(plan: Plan, turns: Iterable[Turn], trace: Path | None) -> None:
    """Print the tables of each load once its rounds are over."""
    for load, own_turns in groupby(turns, key=lambda turn: turn.load):
        by_phase: dict[str, Results] = {}
        for turn in own_turns:
            title = ", ".join(filter(None, (plan.mode, f"{plan.items:,} items", str(load), turn.phase)))
            by_phase.setdefault(turn.phase, Results(title, (OURS,))).add(turn.server, turn.figures)
            if trace:
                _append_to_trace(trace, plan, turn)
        for results in by_phase.values():
            print(results.tables(), flush=True)


@exiting_on_sigterm()
def main() -> int:
    """Read the options, measure, and print the tables."""
    parser = _parser()
    options = parser.parse_args()
    _check(options, parser)
    with tempfile.TemporaryDirectory(prefix="trizone-steady-") as folder:
        versions = _versions(options, Path(folder), parser)
        program()
        executable = etcd.program() if options.etcd == "" else options.etcd
        if options.trace:
            _begin_trace(options.trace, parser)
        sizes = (options.loads, options.rounds, options.seconds, options.partitions)
        for mode, items in product(options.modes, options.stores):
            plan = Plan(versions, executable, mode, items, *sizes)
            for turns in [measure_beside(plan, job) for job in options.beside or ()] or [measure(plan)]:
                _report(plan, turns, options.trace)
    return 0


if __name__ == "__main__":
    run_program(main)
