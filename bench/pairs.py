"""Compares this checkout with a commit: python -m bench.pairs COMMIT

Both clusters take the same load in turns. The result is the median of the ratios new / old, with its 95 % confidence
interval. The order alternates and the clusters restart after a few pairs, so drift and memory layout affect both alike.
"""

import argparse
import math
import random
import shlex
import statistics
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from typing import NamedTuple

import uvloop

from bench.comparison import COMPARISON, TABLE_WORKLOADS, TableWorkload
from bench.harness import nested
from bench.harness.calls import prepare
from bench.harness.load import all_of, counts, for_seconds, run
from bench.harness.modes import MODES, add_modes, with_partitions
from bench.harness.requests import (
    ANSWER_CHECKS,
    BATCH_GET_KEYS,
    ITEMS,
    QUERY_PARTITIONS,
    TOKEN,
    Requests,
    create_table,
    item_of,
    key_of,
)
from bench.harness.server import cpu_by_process, cpu_seconds, exiting_on_sigterm, settle

ROOT = Path(__file__).resolve().parents[1]
PACKAGES = ("trizone", "router", "storagenode", "autoadmin")
WARM_UP_S = 0.3
INDEX = {"IndexName": "index", "KeySchema": create_table("")["KeySchema"], "Projection": {"ProjectionType": "ALL"}}


def _query_index(made: Requests, dice: random.Random) -> bytes:
    values = {":pk": {"S": f"list-{dice.randrange(QUERY_PARTITIONS):03}"}}
    condition = {"KeyConditionExpression": "pk = :pk", "ExpressionAttributeValues": values}
    return made.raw("Query", {"TableName": made.table, "IndexName": "index", **condition})


def _put_record(made: Requests, dice: random.Random) -> bytes:
    """An item of 20 small attributes, as applications write them."""
    texts = {f"text{number}": {"S": dice.randbytes(8).hex()} for number in range(8)}
    numbers = {f"number{number}": {"N": str(dice.randrange(10**6))} for number in range(5)}
    others = {"price": {"N": "12.5"}, "paid": {"BOOL": True}, "tags": {"SS": ["new", "gift"]}}
    inner = {"address": {"M": texts}, "history": {"L": list(numbers.values())}}
    item = key_of(dice.randrange(ITEMS)) | texts | numbers | others | inner
    return made.raw("PutItem", {"TableName": made.table, "Item": item})


def _get_missing(made: Requests, dice: random.Random) -> bytes:
    key = key_of(ITEMS + dice.randrange(ITEMS))
    return made.raw("GetItem", {"TableName": made.table, "Key": key, "ConsistentRead": True})


def _put_new(made: Requests, dice: random.Random) -> bytes:
    return made.raw("PutItem", {"TableName": made.table, "Item": item_of(0, dice.randbytes) | {"pk": {"S": TOKEN}}})


def _put_as_sdk(made: Requests, dice: random.Random) -> bytes:
    """With the headers by which a partition recognises an SDK's retries."""
    headers = f"\r\namz-sdk-invocation-id: {TOKEN}\r\namz-sdk-request: attempt=1\r\n".encode()
    return COMPARISON["put 1 KB"](made, dice).replace(b"\r\n", headers, 1)


WORKLOADS = {
    "get": COMPARISON["get strong"],
    "get-eventual": COMPARISON["get eventual"],
    "get-missing": _get_missing,
    "get-projected": COMPARISON["get projected"],
    **{f"batch-get-{count}": COMPARISON[f"batch get {count}"] for count in BATCH_GET_KEYS},
    "query": COMPARISON["query of 20"],
    "put": COMPARISON["put 1 KB"],
    "put-new": _put_new,
    "put-sdk": _put_as_sdk,
    "put-record": _put_record,
    "update": COMPARISON["update ADD"],
    "half-writes": COMPARISON["half writes"],
    "few-writes": COMPARISON["5 % writes"],
    "batch": COMPARISON["batch of 25"],
    "transaction": COMPARISON["transact 2"],
    "index-query": _query_index,
    "index-put": COMPARISON["put 1 KB"],
}
OWN_TABLES = TABLE_WORKLOADS | {
    name: TableWorkload(make, nested.loading_small) for name, make in nested.SMALL_WORKLOADS.items()
}


def median_interval(values: Sequence[float]) -> tuple[float, float]:
    """The distribution-free 95 % interval of the median; the whole range for fewer than six values."""
    ordered, count, cut = sorted(values), len(values), 0
    while sum(math.comb(count, below) for below in range(cut + 2)) <= 0.025 * 2**count:
        cut += 1
    return ordered[cut], ordered[-1 - cut]


class Case(NamedTuple):
    """What both sides share in one table of results. With 0 `partitions`, their own settings apply."""

    mode: str
    partitions: int
    connections: int


class Side:
    """One running cluster with loaded tables."""

    def __init__(self, endpoint: str, pids: list[int], names: Sequence[str], connections: int) -> None:
        self._endpoint, self._pids, self._connections = endpoint, pids, connections
        tables = {
            name: Requests(endpoint, "indexed" if name.startswith("index") else "plain")
            for name in names
            if name in WORKLOADS
        }
        for made in dict.fromkeys(tables.values()):
            prepare(endpoint, made.table, **({"GlobalSecondaryIndexes": [INDEX]} if made.table == "indexed" else {}))
            if errors := uvloop.run(run(endpoint, all_of(made.loading()), 64)).errors:
                sys.exit(f"{errors} of the items could not be loaded.")
        self._requests = {name: made.workload(name, WORKLOADS[name]) for name, made in tables.items()}
        self._requests |= {name: each.start(endpoint, name) for name, each in OWN_TABLES.items() if name in names}
        settle(pids)

    def measure(self, name: str, seconds: float) -> tuple[float, float]:
        """Requests a second, and CPU seconds a request."""
        before: list[float] = []
        timed = for_seconds(self._requests[name], seconds, lambda: before.extend(cpu_by_process(self._pids)))
        accept = ANSWER_CHECKS.get(WORKLOADS[name]) if name in WORKLOADS else None
        measured = uvloop.run(run(self._endpoint, timed, self._connections, accept))
        if measured.errors and name != "transaction":  # transactions conflict
            sys.exit(f"{measured.errors} requests of the workload {name} failed.")
        if "index" in name or name in OWN_TABLES:
            settle(self._pids)
        answers = len(measured.latencies)
        return answers / measured.seconds, (cpu_seconds(self._pids) - sum(before)) / answers


@contextmanager
def _side(source: Path, arguments: str, case: Case, options: argparse.Namespace) -> Iterator[Side]:
    flags = with_partitions(case.partitions) if case.partitions else []
    with MODES[case.mode]([*flags, *shlex.split(arguments)], source) as (endpoint, pids, _):
        yield Side(endpoint.rstrip("/"), pids, options.workloads, case.connections)


def _pairs(old_source: Path, case: Case, options: argparse.Namespace) -> Iterator[tuple[str, float, float, float]]:
    """For each pair: the workload, the ratio of the rates, and the old and the new CPU seconds a request."""
    for first in range(0, options.pairs, options.restart_after):
        with (
            _side(old_source, options.old, case, options) as old,
            _side(ROOT, options.new, case, options) as new,
        ):
            time.sleep(options.rest)
            for name in options.workloads:
                for side in (old, new):
                    side.measure(name, WARM_UP_S)
                for pair in range(first, min(first + options.restart_after, options.pairs)):
                    order = (old, new) if pair % 2 else (new, old)
                    found = {side: side.measure(name, options.seconds) for side in order}
                    yield name, found[new][0] / found[old][0], found[old][1], found[new][1]


def _summary(values: Sequence[float]) -> str:
    low, high = median_interval(values)
    return f"{statistics.median(values):.3f} ({low:.3f} to {high:.3f})"


def checked_out(commit: str, folder: Path, parser: argparse.ArgumentParser) -> Path:
    """Write the files of a commit to the folder."""
    archive = subprocess.run(["git", "archive", "--end-of-options", commit], cwd=ROOT, stdout=subprocess.PIPE)
    if archive.returncode:
        parser.error(f"{commit} is not a commit of this repository")
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    return folder


def build(source: Path) -> Path:
    """Compile a commit's files to bytecode, and its C extension if this checkout has its own built."""
    subprocess.run([sys.executable, "-m", "compileall", "-q", *PACKAGES], cwd=source, check=True)
    extension = source / "trizone/dynamo/_item_scan.c"
    if extension.exists() and any(ROOT.glob("trizone/dynamo/_item_scan*.so")):
        flags = [*shlex.split(sysconfig.get_config_var("CFLAGS")), "-fPIC", f"-I{sysconfig.get_path('include')}"]
        linker = shlex.split(sysconfig.get_config_var("LDSHARED"))
        subprocess.run([*linker, *flags, extension, "-o", extension.with_suffix(".abi3.so")], check=True)
    return source


def source_of(version: str, folder: Path, parser: argparse.ArgumentParser) -> Path:
    """Return the folder of a version, which is a checkout's folder or a commit. A commit is built below `folder`."""
    if Path(version, "trizone/__init__.py").is_file():
        return Path(version).resolve()
    return build(checked_out(version, Path(tempfile.mkdtemp(dir=folder)), parser))


def _add_options(parser: argparse.ArgumentParser) -> None:
    """Add the options that shape the load."""
    workloads = ["get", "query", "put", "batch"]
    parser.add_argument("--workloads", nargs="+", choices=[*WORKLOADS, *OWN_TABLES], default=workloads)
    parser.add_argument("--pairs", type=int, default=20, help="(20)")
    parser.add_argument("--seconds", type=float, default=1.0, help="per measurement (1)")
    parser.add_argument("--connections", type=counts, default=[64], help="one number or several: 1,64 (64)")
    parser.add_argument("--partitions", type=counts, default=[0], help="of each table: 3,100 (as trizone up)")
    add_modes(parser, ["default"])
    parser.add_argument("--restart-after", type=int, default=5, metavar="PAIRS", help="(5)")
    parser.add_argument("--rest", type=float, default=0.0, help="seconds after loading; writes stay fresh for 60 (0)")


def compare(old_source: Path, options: argparse.Namespace) -> None:
    """Measure both sides, and print a table for each mode and number of partitions and of connections."""
    for case in map(Case._make, product(options.modes, options.partitions, options.connections)):
        partitions = f", partitions: {case.partitions}" if case.partitions else ""
        print(f"\n{case.mode} mode{partitions}, connections: {case.connections}", flush=True)
        _print_table(list(_pairs(old_source, case, options)), options.workloads)


def _print_table(pairs: list[tuple[str, float, float, float]], workloads: list[str]) -> None:
    print(f"{'new / old':18} {'requests a second':24} {'CPU a request':24} {'old':>9} µs  {'new':>9} µs")
    for name in workloads:
        _, rates, old, new = zip(*(each for each in pairs if each[0] == name), strict=True)
        costs = [after / before for before, after in zip(old, new, strict=True)]
        medians = f"{1e6 * statistics.median(old):12.0f}  {1e6 * statistics.median(new):12.0f}"
        print(f"{name:18} {_summary(rates):24} {_summary(costs):24} {medians}")


@exiting_on_sigterm()
def main() -> None:
    """Read the options and compare."""
    parser = argparse.ArgumentParser(prog="python -m bench.pairs", description=__doc__)
    parser.add_argument("commit")
    _add_options(parser)
    for side in ("old", "new"):
        parser.add_argument(f"--{side}", default="", metavar="FLAGS", help=f"flags of trizone up for the {side} side")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="trizone-pairs-") as folder:
        compare(build(checked_out(options.commit, Path(folder), parser)), options)


if __name__ == "__main__":
    main()
