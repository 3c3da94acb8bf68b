"""What recovery and backups cost a PutItem of 1 KB.

python -m bench.backups [--megabytes N] [--item-kilobytes N] [--seconds N]
"""

from __future__ import annotations

import argparse
import asyncio
import base64
import itertools
import random
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from bench.harness import load
from bench.harness.requests import WORKLOADS, Requests, create_table, key_of
from bench.harness.server import cpu_seconds, started_cluster
from trizone.client import connect
from trizone.client.router_client import RouterClient

TABLE = "source"
BATCH_ITEMS = 25
CONNECTIONS = 16
ROUNDS = 3


def main() -> None:
    """Print one line for each measurement."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=1_000)
    parser.add_argument("--item-kilobytes", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=3.0, help="of each round of puts")
    options = parser.parse_args()
    with started_cluster([]) as (endpoint, pids, data), connect(data).api() as client:
        _recovery_cost(client, endpoint, pids, options.seconds)
        client.call("CreateTable", **create_table(TABLE))
        requests = Requests(endpoint, TABLE)
        batches = _batches(requests, options.megabytes * 1000 // options.item_kilobytes, options.item_kilobytes)
        assert not asyncio.run(load.run(endpoint, lambda: next(batches, None), 4)).errors
        _backup_under_load(client, requests, options.seconds * ROUNDS)


def _puts(requests: Requests) -> Iterator[bytes]:
    return requests.workload("put", WORKLOADS["put 1 KB"])


def _recovery_cost(client: RouterClient, endpoint: str, pids: list[int], seconds: float) -> None:
    """Write to a table with recovery and to one without, in turns."""
    results = {name: load.Measured() for name in ("plain", "recovery")}
    cpu = dict.fromkeys(results, 0.0)
    for name in results:
        client.call("CreateTable", **create_table(name))
    enabled = {"PointInTimeRecoveryEnabled": True}
    client.call("UpdateContinuousBackups", TableName="recovery", PointInTimeRecoverySpecification=enabled)
    for name in ROUNDS * list(results):
        puts, before = _puts(Requests(endpoint, name)), cpu_seconds(pids)
        results[name].add(asyncio.run(load.run(endpoint, load.for_seconds(puts, seconds), CONNECTIONS)))
        client.call("DescribeContinuousBackups", TableName=name)  # archives the rest
        cpu[name] += cpu_seconds(pids) - before
    for name, result in results.items():
        print(f"puts, {name} table: {_shown(result)}, CPU {cpu[name] / len(result.latencies) * 1e6:.0f} µs each")


def _batches(requests: Requests, count: int, kilobytes: int) -> Iterator[bytes]:
    dice = random.Random(1)
    for first in range(0, count, BATCH_ITEMS):
        fillings = (base64.b64encode(dice.randbytes(750 * kilobytes)).decode() for _ in range(BATCH_ITEMS))
        items = ({**key_of(at), "sk": {"S": "large"}, "data": {"S": text}} for at, text in enumerate(fillings, first))
        yield requests.raw(
            "BatchWriteItem", {"RequestItems": {TABLE: [{"PutRequest": {"Item": each}} for each in items]}}
        )


def _backup_under_load(client: RouterClient, requests: Requests, seconds: float) -> None:
    def back_up() -> None:
        began = time.monotonic()
        details = client.call("CreateBackup", TableName=TABLE, BackupName="bench")["BackupDetails"]
        _until(lambda: client.call("ListBackups")["BackupSummaries"][0]["BackupStatus"] == "AVAILABLE")
        print(f"backup: {details['BackupSizeBytes'] / 1e6:.0f} MB in {time.monotonic() - began:.1f} s")

    puts = _puts(requests)
    before = asyncio.run(load.run(requests.endpoint, load.for_seconds(puts, seconds), CONNECTIONS))
    with ThreadPoolExecutor(1) as pool:
        backup = pool.submit(back_up)
        meanwhile = itertools.takewhile(lambda _: not backup.done(), puts)
        during = asyncio.run(load.run(requests.endpoint, lambda: next(meanwhile, None), CONNECTIONS))
    print(f"puts before it: {_shown(before)}\nputs during it: {_shown(during)}", flush=True)
    backup.result()


def _shown(result: load.Measured) -> str:
    rate = len(result.latencies) / result.seconds
    return f"{rate:.0f}/s, p99 {result.percentile(0.99) * 1000:.1f} ms, {result.errors} errors"


def _until(condition: Callable[[], bool]) -> None:
    while not condition():
        time.sleep(0.1)


if __name__ == "__main__":
    main()
