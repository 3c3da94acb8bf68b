"""Measures small gets and puts at a fixed arrival rate, beside each kind of background work, and that work's speed.

python -m bench.latency --against 9000b285          # latency, in turns with a commit
python -m bench.latency --rate 0 --megabytes 2000   # the jobs alone
python -m bench.latency --turns --only split        # what holds the event loops
"""

import argparse
import os
import shlex
import tempfile
import time
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

from bench.gigabytes.usage import Meter, reads_and_faults
from bench.harness.devices import read_device
from bench.harness.server import cpu_seconds, exiting_on_sigterm, settle, started_cluster
from bench.harness.turns import install_probe, long_turns
from bench.latency import inputs, report
from bench.latency.activities import ACTIVITIES, Stage
from bench.latency.clients import KINDS, Sample, arriving
from bench.latency.report import ROLES, Round
from bench.latency.stalls import watching_disk
from bench.pairs import ROOT, build, checked_out

OURS = "this checkout"


class LatencyRun:
    """The rounds of one command. `folder` has the files to import and the probe's records."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        self._options, self._folder = options, folder
        self._count = round(options.megabytes * 1e6 / inputs.ITEM_BYTES)
        self._needed = {need for name in options.only for need in ACTIVITIES[name].needs}
        has_table = "import" in (*self._needed, *options.only)
        inputs.write_files(folder / "input", self._count if has_table else 0)

    def round(self, source: Path, seed: int) -> Iterator[tuple[str, Round]]:
        """Run the activities on a new cluster of the checkout `source`."""
        flags = ["--set", "export_needs_recovery=false", *shlex.split(self._options.flags)]  # it exports a live table
        with started_cluster(flags, source) as (endpoint, pids, data):
            endpoint = endpoint.rstrip("/")
            stage = Stage(endpoint, data, self._folder / "input", self._count, self._options.seconds)
            for name, activity in ACTIVITIES.items():
                if name in self._options.only:
                    settle(pids)
                    os.sync()
                    yield name, self._measure(name, stage, endpoint, pids, Meter(data), seed)
                elif name in self._needed:
                    activity.run(stage)

    def _measure(self, name: str, stage: Stage, endpoint: str, pids: list[int], meter: Meter, seed: int) -> Round:
        rate = self._options.rate
        clients = arriving(endpoint, rate, seed) if rate else nullcontext(list[Sample]())
        with watching_disk(self._folder) as stalls, clients as samples, meter.sampling():
            totals_before = meter.totals()
            began, cpu_before = time.monotonic(), cpu_seconds(pids)
            moved_bytes = ACTIVITIES[name].run(stage)
            ended, cpu_s = time.monotonic(), cpu_seconds(pids) - cpu_before
        peaks = meter.take_peaks()
        heap_bytes = {role: peaks.get((role, "heap"), 0) for role in ROLES}
        stalls = [each for each in stalls if each.ended > began and each.began < ended]
        found = Round(ended - began, moved_bytes, cpu_s, heap_bytes, samples, stalls)
        p99s = [f", {kind} p99 {report.percentile_ms([found], kind, 0.99):.1f} ms" for kind in KINDS if samples]
        print(f"{name}: {found.seconds:.1f} s{''.join(p99s)}", flush=True)
        print(f"  nodes / router / auto-admin {reads_and_faults(meter.totals() - totals_before)}", flush=True)
        for stall in stalls if rate else ():
            print(f"  at {stall.began - began:.1f} s, {stall}", flush=True)
        for line in long_turns(self._folder, began, ended):
            print(line, flush=True)
        return found


def _parser() -> argparse.ArgumentParser:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(prog="python -m bench.latency", description=__doc__, formatter_class=formatter)
    parser.add_argument("--only", nargs="+", choices=ACTIVITIES, help="(all; only the jobs with --rate 0)")
    parser.add_argument("--megabytes", type=float, default=200, help="of the table that the jobs work on (200)")
    parser.add_argument("--rate", type=float, default=200, help="small requests a second, or 0 for none (200)")
    parser.add_argument("--seconds", type=float, default=8, help="of each activity that is no job (8)")
    parser.add_argument("--rounds", type=int, default=1, help="each on a new cluster (1)")
    parser.add_argument("--against", metavar="COMMIT", help="also measure this commit, in turns")
    parser.add_argument("--turns", action="store_true", help="report long turns of the loops, which slows them")
    parser.add_argument("--flags", default="", help='of trizone up, as in --flags="--set faults=off"')
    return parser


def _measure_versions(sources: dict[str, Path], options: argparse.Namespace, folder: Path) -> dict[str, report.Rounds]:
    run = LatencyRun(options, folder)
    found: dict[str, dict[str, list[Round]]] = {version: {} for version in sources}
    for number in range(options.rounds):
        for version in reversed(sources) if number % 2 else sources:
            print(f"round {number + 1}, {version}", flush=True)
            for name, measured in run.round(sources[version], seed=number):
                found[version].setdefault(name, []).append(measured)
    return dict(found)


@exiting_on_sigterm()
def main() -> None:
    """Read the options, measure, and print the tables."""
    parser = _parser()
    options = parser.parse_args()
    if min(options.megabytes, options.seconds, options.rounds) <= 0 or options.rate < 0:
        parser.error("--megabytes, --seconds and --rounds must be above 0, and --rate at least 0")
    options.only = options.only or [name for name, each in ACTIVITIES.items() if each.is_job or options.rate]
    with tempfile.TemporaryDirectory(prefix="trizone-latency-") as name:
        folder, sources = Path(name), {OURS: ROOT}
        if options.against:
            (folder / "old").mkdir()
            sources[options.against] = build(checked_out(options.against, folder / "old", parser))
        if options.turns:
            install_probe(folder)
        found = _measure_versions(sources, options, folder)
        has_counters = read_device(folder) is not None
    for version, rounds in found.items():
        if options.rate:
            print(f"\n{report.latency_table(version, rounds)}", end="")
            stalls = report.stall_table(version, rounds) if has_counters else "The disk has no counters of stalls.\n"
            print(f"\n{stalls}", end="")
        print(f"\n{report.speed_table(version, rounds)}", end="")
    if options.against:
        print(f"\n{report.comparison_table(f'this / {options.against}', found[OURS], found[options.against])}", end="")


if __name__ == "__main__":
    main()
