"""Measures a cluster with 1 KB items at several sizes, and compares the figures. Exits with 1 if a limit is missed.

It needs Linux, and works in the temporary folder (TMPDIR), which should be on the disk to be measured.
"""

import argparse
import shutil
import tempfile
from collections.abc import Collection, Sequence
from pathlib import Path

from bench.gigabytes.cluster import Cluster
from bench.gigabytes.items import ITEM_BYTES
from bench.gigabytes.program import run_program
from bench.gigabytes.ratios import Figures, ratios
from bench.gigabytes.steps import NEEDS, STEPS, Steps
from bench.harness.server import exiting_on_sigterm
from bench.pairs import ROOT, checked_out

COMPARED_STEPS = ("rest", "busy-cut")
SETTINGS = ("log_keep_seconds=10", "splits_at_once=0")
"""The first shortens the waits for trimming. The second keeps the same partitions at all sizes."""
GIGABYTES_MIN = 0.001
DISK_PER_GIGABYTE, DISK_FIXED_GIGABYTES = 22, 2
"""Three nodes with stores, logs and copies in the making, and the archive."""


def measure(source: Path, gigabytes: float, names: Collection[str], options: argparse.Namespace) -> Figures:
    """Run the steps on a new cluster of the code in `source`, and remove it."""
    with tempfile.TemporaryDirectory(prefix="trizone-gigabytes-") as folder:
        cluster = Cluster(Path(folder, "data"), source, [*SETTINGS, *options.set])
        steps = Steps(cluster, round(gigabytes * 1e9 / ITEM_BYTES), options)
        try:
            with cluster.meter.sampling():
                cluster.start()
                steps.load()
                for name in STEPS:
                    if name in names:
                        getattr(steps, name.replace("-", "_"))()
        finally:
            cluster.kill()
        return steps.figures


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m bench.gigabytes", description=__doc__)
    parser.add_argument("--sizes", nargs="+", type=float, default=[0.2, 2.0], metavar="GB", help="(0.2 2)")
    parser.add_argument("--steps", nargs="*", choices=STEPS, default=STEPS, help="after the load (all)")
    parser.add_argument("--commit", help="measure this commit instead of the checkout")
    parser.add_argument("--against", metavar="COMMIT", help="also measure its disk and busy-cut at the largest size")
    parser.add_argument("--seconds", type=float, default=30.0, help="of writes before a cut or beside a rebuild (30)")
    parser.add_argument("--idle-seconds", type=float, default=45.0, help="the shortest wait for rest (45)")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="as for trizone up")
    return parser


@exiting_on_sigterm()
def main(arguments: Sequence[str] | None = None) -> int:
    """Read the options, measure, and return the exit code."""
    parser = _parser()
    options = parser.parse_args(arguments)
    if not all(size >= GIGABYTES_MIN for size in options.sizes):
        parser.error(f"a size must be at least {GIGABYTES_MIN} GB")
    if not (options.seconds > 0 and options.idle_seconds > 0):
        parser.error("--seconds and --idle-seconds must be more than 0")
    largest, scratch = max(options.sizes), tempfile.gettempdir()
    needed, free = DISK_FIXED_GIGABYTES + DISK_PER_GIGABYTE * largest, shutil.disk_usage(scratch).free / 1e9
    if free < needed:
        parser.error(f"{largest:g} GB of items need {needed:.0f} GB in {scratch}, which has {free:.0f}: set TMPDIR")
    names = {*options.steps, *(NEEDS[name] for name in options.steps if name in NEEDS)}
    with tempfile.TemporaryDirectory(prefix="trizone-commits-") as folder:
        sources = {
            commit: checked_out(commit, Path(tempfile.mkdtemp(dir=folder)), parser) if commit else ROOT
            for commit in (options.commit, options.against)
        }
        print("Three figures are of the nodes / the router / auto-admin. Heap is of one process, and disk of one node.")

        def run(commit: str | None, gigabytes: float, names: Collection[str]) -> Figures:
            print(f"\n{gigabytes:g} GB on {commit or 'this checkout'}", flush=True)
            return measure(sources[commit], gigabytes, names, options)

        runs = {size: run(options.commit, size, names) for size in sorted(set(options.sizes))}
        older = run(options.against, largest, names & {*COMPARED_STEPS}) if options.against else {}
    found = list(ratios(runs, older))
    print("", *found, sep="\n")
    return 0 if all(each.holds for each in found) else 1


if __name__ == "__main__":
    run_program(main)
