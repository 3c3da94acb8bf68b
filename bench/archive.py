"""The archive's lag, its files and auto-admin's CPU with many tables, some of which have recovery.

python -m bench.archive [--tables N] [--recovering N] [--seconds N] [--source FOLDER] [--data DIR]
"""

import argparse
import json
import os
import statistics
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from bench.harness.requests import create_table, key_of
from bench.harness.server import cpu_seconds, running_cluster
from trizone.toolkit.client import connect

CLIENTS = 6
SETTLE_S = 15
"""Long enough for the uploads that follow a table's last change."""


def main() -> None:
    """Print one line for idle tables, and one for a write a second to each table with recovery."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", type=int, default=1_000)
    parser.add_argument("--recovering", type=int, default=200, help="how many of them have recovery")
    parser.add_argument("--seconds", type=int, default=30, help="of each measurement")
    parser.add_argument("--source", type=Path, help="the folder of another version of Trizone")
    parser.add_argument("--data", type=Path, help="keep the tables here; --recovering 0 only creates them")
    options = parser.parse_args()
    names = [f"table{number}" for number in range(options.tables)]
    recovering = names[: options.recovering]
    with tempfile.TemporaryDirectory(prefix="trizone-bench-") as folder, ExitStack() as stack:
        data = (options.data or Path(folder, "data")).absolute()
        stack.enter_context(running_cluster(data, [], options.source))
        pool = stack.enter_context(ThreadPoolExecutor(CLIENTS))

        def for_each(tables: list[str], operation: str, body: Callable[[str], dict[str, object]]) -> None:
            def call(share: list[str]) -> None:
                with connect(data).api() as client:
                    for name in share:
                        client.call(operation, **body(name))

            list(pool.map(call, (tables[first::CLIENTS] for first in range(CLIENTS))))

        def write(turn: int) -> None:
            item = {**key_of(turn), "sk": {"S": "small"}}
            for_each(recovering, "PutItem", lambda name: {"TableName": name, "Item": item})

        existing = {table.name for table in connect(data).status().tables}
        for_each([name for name in names if name not in existing], "CreateTable", create_table)
        if not recovering:
            return
        enabled = {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}}
        for_each(recovering, "UpdateContinuousBackups", lambda name: {"TableName": name, **enabled})
        time.sleep(SETTLE_S)
        _measure("idle", data, max(1, options.seconds // 2), lambda _: None)
        _measure("writing", data, options.seconds, write)


def _measure(what: str, data: Path, seconds: int, each_second: Callable[[int], None]) -> None:
    processes = json.loads((data / "run.json").read_text())["processes"]
    admins = [each["pid"] for each in processes if each["role"] == "autoadmin"]
    files, cpu, began, lags = _files(data), cpu_seconds(admins), time.monotonic(), []
    for turn in range(seconds):
        each_second(turn)
        if (turn % 5 == 4 or turn == seconds - 1) and (archive := connect(data).status().archive) is not None:
            lags.append(archive.lag_seconds)
        time.sleep(max(0, began + turn + 1 - time.monotonic()))
    elapsed, cpu, added = time.monotonic() - began, cpu_seconds(admins) - cpu, len(_files(data) - files)
    print(
        f"{what}: lag {statistics.mean(lags):.1f} s (at most {max(lags):.1f}), {added / elapsed * 60:.0f} new files a "
        f"minute, auto-admin {cpu / elapsed:.1%} of a core, in {elapsed:.0f} s",
        flush=True,
    )


def _files(data: Path) -> set[str]:
    return {f"{folder}/{name}" for folder, _, found in os.walk(data / "archive") for name in found}


if __name__ == "__main__":
    main()
