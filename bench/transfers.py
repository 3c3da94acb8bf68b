"""Export and import rates of the API and of the commands, and the latency of GetItem meanwhile.

python -m bench.transfers [--items N]
"""

import argparse
import json
import random
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from bench.harness.requests import item_of
from bench.harness.server import cpu_seconds, megabytes, started_cluster
from trizone.data_tools.loading.schema import schema_with_keys
from trizone.dynamo.item import item_size
from trizone.toolkit.client import connect
from trizone.toolkit.client.router_client import RouterClient

SCHEMA = schema_with_keys({"pk": "S", "sk": "S"}).request
ROW = "| {:<22} | {:>7} | {:>6} | {:>12} | {:>10} | {:>9} |"


def main() -> None:
    """Print one row for each way to move the items."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--items", type=int, default=100_000)
    count = parser.parse_args().items
    with started_cluster([]) as (_, pids, data), connect(data).api() as client:
        size = _write_input(data / "archive/buckets/bench/input.json", count)
        client.call("CreateTable", SCHEMA, TableName="probe")
        print(
            f"{count:,} items, {size / 1e6:.0f} MB; idle get p99 {_p99_during(partial(time.sleep, 1), client):.1f} ms"
        )
        print(ROW.format("", "items/s", "MB/s", "CPU µs/item", "get p99 ms", "memory MB"))
        for name, step in _steps(client, data, count).items():
            began, cpu = time.monotonic(), cpu_seconds(pids)
            p99 = _p99_during(step, client)
            seconds, cpu = time.monotonic() - began, cpu_seconds(pids) - cpu
            rates = (round(count / seconds), f"{size / 1e6 / seconds:.1f}", round(cpu / count * 1e6))
            print(ROW.format(name, *rates, f"{p99:.1f}", round(megabytes(pids))), flush=True)


def _write_input(path: Path, count: int) -> int:
    """Returns the items' size in DynamoDB's bytes."""
    path.parent.mkdir(parents=True)
    dice, size = random.Random(1), 0
    with path.open("w") as file:
        for number in range(count):
            size += item_size(item := item_of(number, dice.randbytes))
            print(json.dumps({"Item": item}), file=file)
    return size


def _steps(client: RouterClient, data: Path, count: int) -> dict[str, Callable[[], object]]:
    prefixes = {"input": "input"}

    def export(kind: str) -> None:
        arn = client.call("DescribeTable", TableName="input")["Table"]["TableArn"]
        started = client.call("ExportTableToPointInTime", TableArn=arn, S3Bucket="bench", ExportFormat=kind)
        done = _wait(client, "Export", started)
        assert done["ItemCount"] == count, done
        prefixes[kind] = done["ExportManifest"].rpartition("/")[0] + "/data/"

    def load(name: str, **members: str) -> None:
        source, table = {"S3Bucket": "bench", "S3KeyPrefix": prefixes[name]}, SCHEMA | {"TableName": name}
        started = client.call("ImportTable", S3BucketSource=source, TableCreationParameters=table, **members)
        done = _wait(client, "Import", started)
        assert done["ImportedItemCount"] == count, done

    def command(*arguments: str | Path) -> None:
        program = [sys.executable, "-m", "trizone", "table"]
        subprocess.run([*program, *arguments, "--data", data], check=True, stdout=subprocess.DEVNULL)

    return {
        "ImportTable, JSON": partial(load, "input", InputFormat="DYNAMODB_JSON"),
        "export, JSON": partial(export, "DYNAMODB_JSON"),
        "export, Ion": partial(export, "ION"),
        "ImportTable, Ion, gzip": partial(load, "ION", InputFormat="ION", InputCompressionType="GZIP"),
        "trizone table export": partial(command, "export", "input", data.parent / "copy"),
        "trizone table import": partial(command, "import", data.parent / "copy", "--name", "copy"),
    }


def _wait(client: RouterClient, noun: str, response: dict[str, Any]) -> Any:
    while "EndTime" not in (found := next(iter(response.values()))):
        time.sleep(0.05)
        response = client.call(f"Describe{noun}", **{f"{noun}Arn": found[f"{noun}Arn"]})
    return found


def _p99_during(step: Callable[[], object], client: RouterClient) -> float:
    """In milliseconds, of one GetItem every 10 ms."""
    seconds: list[float] = []
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(step)
        while not (seconds and running.done()):
            began = time.monotonic()
            client.call("GetItem", TableName="probe", Key={"pk": {"S": "a"}, "sk": {"S": "a"}})
            seconds.append(time.monotonic() - began)
            time.sleep(0.01)
        running.result()
    return 1000 * sorted(seconds)[len(seconds) * 99 // 100]


if __name__ == "__main__":
    main()
