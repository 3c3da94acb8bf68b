"""Measures this version, and writes the tables of the README, performance.md and sizing.md. It needs Linux.

make figures                         # all sections, on an idle machine; about 50 minutes on two cores
make figures ARGS="--only failover"  # measures one section again, and keeps the others
make figures ARGS=--render           # only writes the tables, from bench/results/figures.json

It exits with 1 if a section that it ran has no figures. The pages then say so in that section's place.
"""

import argparse
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from bench.figures.machine import current_setup, current_stamp
from bench.figures.pages import problem_of, write_pages
from bench.figures.record import RESULTS, Record, read_record, write_record
from bench.figures.running import SECTIONS, run_sections
from bench.figures.sizes import FULL, TINY
from bench.harness.server import exiting_on_sigterm
from bench.pairs import ROOT


def _parser() -> argparse.ArgumentParser:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(prog="python -m bench.figures", description=__doc__, formatter_class=formatter)
    steps = parser.add_mutually_exclusive_group()
    steps.add_argument("--only", nargs="+", choices=SECTIONS, metavar="SECTION", help=", ".join(SECTIONS))
    steps.add_argument("--render", action="store_true", help="measure nothing")
    parser.add_argument("--rounds", type=int, help=f"of each figure ({FULL.rounds})")
    parser.add_argument("--tiny", action="store_true", help="a test, which installs nothing and leaves the docs alone")
    parser.add_argument("--out", type=Path, metavar="FOLDER", help="for the results and pages (this checkout)")
    return parser


def _folder(options: argparse.Namespace, parser: argparse.ArgumentParser) -> Path:
    if not options.tiny:
        return Path(options.out or ROOT)
    if options.out and options.out.resolve() == ROOT:
        parser.error("--tiny does not write to the docs: give --out another folder")
    return Path(options.out or tempfile.mkdtemp(prefix="trizone-figures-"))


def _measure(path: Path, options: argparse.Namespace) -> Record:
    size = TINY if options.tiny else FULL
    setup = current_setup(replace(size, rounds=options.rounds or size.rounds))
    stamp = current_stamp()
    if stamp.was_busy:
        print("Other programs are running, so the pages will call these figures provisional.", flush=True)
    if not (options.only and path.exists()):
        write_record(path, Record())
    return run_sections(path, options.only or list(SECTIONS), setup, stamp)


def _report(record: Record, names: list[str]) -> int:
    print()
    for name in names:
        print(problem_of(record, name) or f"The section `{name}` took {record.sections[name].seconds:.0f} s.")
    return 1 if any(problem_of(record, name) for name in names) else 0


@exiting_on_sigterm()
def main() -> int:
    """Read the options, measure, write the pages, and return the exit code."""
    parser = _parser()
    options = parser.parse_args()
    if options.rounds is not None and options.rounds < 1:
        parser.error("--rounds must be above 0")
    folder = _folder(options, parser)
    path = folder / RESULTS
    if options.render:
        if not path.exists():
            parser.error(f"there is no {path}: measure first")
        write_pages(read_record(path), ROOT, folder)
        return 0
    if sys.platform != "linux":
        parser.error("measuring needs Linux")
    record = _measure(path, options)
    write_pages(record, ROOT, folder)
    status = _report(record, options.only or list(SECTIONS))
    print(f"The results and pages are in {folder}.")
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
