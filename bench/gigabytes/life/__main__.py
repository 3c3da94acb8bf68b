"""Takes one partition through its whole life beside clients, and checks every item after each step.

The partition is loaded to 95 % of its limit and overwritten in part. It serves DynamoDB's rates, survives a kill of all
processes, is rebuilt on an emptied node, scrubbed and backed up, and grows until it splits. This needs Linux and Go,
and exits with 1 if an item is wrong or a limit is missed.
"""

import argparse
import shutil
from collections.abc import Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from bench.gigabytes.life.records import RunRecord, limits
from bench.gigabytes.life.steps import GROWING_STEPS, SETTLE_S, STEPS, Life
from bench.gigabytes.program import run_program
from bench.gigabytes.usage import disk_bytes
from bench.harness.server import exiting_on_sigterm
from bench.steady.generating import program

RECORD = "record.json"
GIBIBYTES_MIN, GIBIBYTES_MAX = 0.002, 1_024
DISK_PER_BYTE, DISK_FIXED_BYTES = 5, 8 << 30
"""Three replicas with their children, and the archive; the logs, and the nodes' room to recover."""


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m bench.gigabytes.life", description=__doc__)
    parser.add_argument("folder", type=Path, help=f"for the data and {RECORD}; a later run goes on from there")
    parser.add_argument("--gibibytes", type=float, help="the partition's limit (10, or that of the folder)")
    parser.add_argument("--from", dest="first", choices=STEPS, help="repeat from this step (the first unfinished one)")
    parser.add_argument("--until", choices=STEPS, default=STEPS[-1], help="stop after this step")
    parser.add_argument("--against", type=Path, metavar="FOLDER", help="judge the growth from this smaller run")
    parser.add_argument("--seconds", type=float, default=60.0, help="of the step serve (60)")
    parser.add_argument("--beside", type=float, default=0.1, help="the clients' share of its rates in the others (0.1)")
    parser.add_argument("--settle-seconds", type=float, default=SETTLE_S, help=f"after a start ({SETTLE_S:g})")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="as for trizone up")
    return parser


def _read(folder: Path, parser: argparse.ArgumentParser) -> RunRecord:
    try:
        return msgspec.json.decode((folder / RECORD).read_bytes(), type=RunRecord)
    except (OSError, msgspec.MsgspecError) as error:
        parser.error(f"{folder} has no readable {RECORD} of an earlier run: {error}")


def _save(folder: Path, record: RunRecord) -> None:
    (folder / "record.new").write_bytes(msgspec.json.format(msgspec.json.encode(record)))
    (folder / "record.new").replace(folder / RECORD)


def _open(options: argparse.Namespace, parser: argparse.ArgumentParser) -> RunRecord:
    """Return the folder's record, which is new if the folder is. Exit if the run cannot work there."""
    folder: Path = options.folder
    is_new = not folder.exists() or (folder.is_dir() and not any(folder.iterdir()))
    asked = round((options.gibibytes or 10) * 2**30)
    record = RunRecord(asked) if is_new else _read(folder, parser)
    if options.gibibytes and asked != record.partition_bytes:
        parser.error(f"{folder} has a run of {record.partition_bytes / 2**30:g} GiB: name another folder")
    if options.first:
        if missing := [name for name in STEPS[: STEPS.index(options.first)] if name not in record.steps]:
            parser.error(f"the step {missing[0]} has not run yet")
        if "split" in (*record.steps, record.begun) or (options.first == "load" and record.steps):
            parser.error("a partition is loaded and split only once: name another folder")
        record.steps = {name: record.steps[name] for name in STEPS[: STEPS.index(options.first)]}
    needed = DISK_FIXED_BYTES + DISK_PER_BYTE * record.partition_bytes - disk_bytes(folder).total()
    free = shutil.disk_usage(next(each for each in (folder, *folder.parents) if each.exists())).free
    if free < needed:
        parser.error(f"the run needs {needed / 1e9:,.0f} GB in {folder}, which has {free / 1e9:,.0f}")
    folder.mkdir(parents=True, exist_ok=True)
    _save(folder, record)
    return record


@exiting_on_sigterm()
def main(arguments: Sequence[str] | None = None) -> int:
    """Read the options, run the steps that are left, and return the exit code."""
    parser = _parser()
    options = parser.parse_args(arguments)
    options.folder = options.folder.absolute()
    if options.gibibytes is not None and not GIBIBYTES_MIN <= options.gibibytes <= GIBIBYTES_MAX:
        parser.error(f"--gibibytes must be from {GIBIBYTES_MIN} to {GIBIBYTES_MAX}")
    if not (options.seconds > 0 and 0.01 <= options.beside <= 1 and options.settle_seconds >= 0):
        parser.error("--seconds must be above 0, --beside from 0.01 to 1, and --settle-seconds not negative")
    smaller = _read(options.against, parser).steps if options.against else {}
    record = _open(options, parser)
    for name, step in record.steps.items():
        print(f"{name:15} {step}", flush=True)
    if left := [name for name in STEPS[: STEPS.index(options.until) + 1] if name not in record.steps]:
        program()  # before the cluster starts, in case Go is missing
        life = Life(options.folder, record.partition_bytes, options)
        with life.running(was_interrupted=bool(record.begun)):
            for name in left:
                is_resumed, record.begun = name == record.begun and name in GROWING_STEPS, name
                _save(options.folder, record)
                record.steps[name], record.begun = replace(life.run(name), is_resumed=is_resumed), ""
                _save(options.folder, record)
                print(f"{name:15} {record.steps[name]}", flush=True)
    found = list(limits(record.steps, smaller))
    print("", *found, sep="\n")
    return 0 if all(each.holds for each in found) else 1


if __name__ == "__main__":
    run_program(main)
