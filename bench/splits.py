"""Splits on real processes: python -m bench.splits {pauses,size,memory}. Exits with 1 if a limit is missed."""

import argparse
import asyncio
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import cycle
from pathlib import Path
from typing import Any

from bench.harness.calls import call, prepare
from bench.harness.load import Measured, all_of, run
from bench.harness.requests import http_request
from bench.harness.server import megabytes, started_cluster
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.clients.commands import AdminConnection, SplitPartition, follow_job
from trizone.toolkit.client import connect

TABLE = "splits"
PAUSE_S_MAX = 0.3
MEMORY_MB_MAX = 0.7
"""Per partition."""
LARGE_ITEM_BYTES = 40_000
SMALL_ITEMS = 10_000
COLLECTION_ITEMS = 10
SPLITS_AT_ONCE = 16
QUIET_S = 5.0
DEADLINE_S = 1_800.0
PROVISIONED = {
    "BillingMode": "PROVISIONED",
    "ProvisionedThroughput": {"ReadCapacityUnits": 1_000, "WriteCapacityUnits": 1_000},
}


def _key(number: int) -> dict[str, Any]:
    return {"pk": {"S": str(number // COLLECTION_ITEMS)}, "sk": {"S": str(number)}}


def _while(running: asyncio.Future[Any], requests: Iterator[bytes]) -> Callable[[], bytes | None]:
    return lambda: None if running.done() else next(requests)


class Scenarios:
    """Each scenario starts with a table of one partition, prints its figures, and returns whether they pass."""

    def __init__(self, endpoint: str, pids: list[int], data: Path, admin: AdminConnection) -> None:
        self._endpoint = endpoint
        self._pids = pids
        self._data = data
        self._admin = admin

    def _request(self, operation: str, **body: Any) -> bytes:
        return http_request(self._endpoint, operation, {"TableName": TABLE, **body})

    def _put(self, number: int, size: int) -> bytes:
        return self._request("PutItem", Item={**_key(number), "data": {"S": "x" * size}})

    def _reads(self, number: int) -> list[bytes]:
        key = _key(number)
        return [
            self._request("GetItem", Key=key, ConsistentRead=bool(number % 2)),
            self._request("Query", KeyConditionExpression="pk = :p", ExpressionAttributeValues={":p": key["pk"]}),
            self._request("Scan", Limit=20, ExclusiveStartKey=key),
        ]

    async def _split(self, partition: int = 0, linger_s: float = 0.0) -> None:
        job = await follow_job(self._admin.run, await self._admin.run(SplitPartition(TABLE, partition=partition)))
        if job.state != "COMPLETED":
            sys.exit(f"A split failed: {job.note}")
        await asyncio.sleep(linger_s)

    async def _partitions(self) -> tuple[list[Partition], bool]:
        """The active partitions, and whether a split runs or a parent remains."""
        topology = await self._admin.topology()
        (table,) = [record.table.id for record in topology.tables.values() if record.table.name == TABLE]
        active = list(topology.partitions_of(table))
        count = sum(each.table == table for each in topology.partitions.values())
        return active, count > len(active) or any(each.split for each in active)

    async def _settled(self) -> int:
        """Wait until no split has run and no parent has existed for `QUIET_S`. Returns the partition count."""
        began = quiet_since = time.monotonic()
        while (now := time.monotonic()) - began < DEADLINE_S:
            active, busy = await self._partitions()
            if busy:
                quiet_since = now
            elif now - quiet_since > QUIET_S:
                return len(active)
            await asyncio.sleep(0.25)
        sys.exit("The splits did not end.")

    async def pauses(self, count: int) -> bool:
        """64 connections of puts, gets, queries and scans. The slowest put bounds a split's pause."""
        numbers = [number * 7_919 % SMALL_ITEMS for number in range(SMALL_ITEMS)]  # neighbours differ in collection
        puts = [self._put(number, 1_000) for number in numbers]
        passed = not (await run(self._endpoint, all_of(puts), 64)).errors
        writes, reads = cycle(puts), cycle([request for number in numbers for request in self._reads(number)])
        print("split  requests  failed  median put ms  slowest put ms  slowest read ms")
        for number in range(count + 1):
            step = asyncio.ensure_future(self._split(linger_s=2.0) if number else asyncio.sleep(2.0))
            wrote, read, _ = await asyncio.gather(
                run(self._endpoint, _while(step, writes), 32), run(self._endpoint, _while(step, reads), 32), step
            )
            failed = wrote.errors + read.errors
            print(
                f"{number or 'none':>5} {len(wrote.latencies) + len(read.latencies):9,} {failed:7}"
                f" {1e3 * wrote.percentile(0.5):14.0f} {1e3 * wrote.percentile(1):15.0f}"
                f" {1e3 * read.percentile(1):16.0f}",
                flush=True,
            )
            passed &= not failed and wrote.percentile(1) <= PAUSE_S_MAX
        return passed

    async def size(self, total_mb: int) -> bool:
        """Load 40 KB items into a table that splits at a third of their size, beside four small puts a second."""
        count, began = total_mb * 10**6 // LARGE_ITEM_BYTES, time.monotonic()
        puts = (self._put(number, LARGE_ITEM_BYTES) for number in range(count))

        async def load() -> tuple[int, int]:
            loaded = await run(self._endpoint, lambda: next(puts, None), 8)
            print(f"loaded {total_mb:,} MB in {loaded.seconds:.0f} s", flush=True)
            return loaded.errors, await self._settled()

        loading = asyncio.ensure_future(load())
        served, peak, disk, turn = Measured(), 0, 0, 0
        while not (await asyncio.wait([loading], timeout=0.25))[0]:
            turn += 1
            served.add(await run(self._endpoint, all_of([self._put(-turn * COLLECTION_ITEMS, 100)]), 1))
            disk = await asyncio.to_thread(self._disk_bytes)
            peak = max(peak, disk)
            if turn % 80 == 0:
                active, _ = await self._partitions()
                print(f"{time.monotonic() - began:.0f} s: {len(active)} partitions, {disk / 1e9:.1f} GB", flush=True)
        failed, partitions = loading.result()
        jobs = sorted(JOBS.all((await self._admin.topology()).records).values(), key=lambda job: job.started)
        print("seconds from order to seal:", ", ".join(f"{job.ended - job.started:.1f}" for job in jobs))
        gigabytes, seconds = total_mb / 1e3, time.monotonic() - began
        print(f"{partitions} partitions and no parent left after {seconds:.0f} s, {seconds / gigabytes:.0f} s per GB")
        print(f"disk of one node per GB: peak {peak / 1e9 / gigabytes:.2f} GB, then {disk / 1e9 / gigabytes:.2f} GB")
        print(f"{failed + served.errors} failed requests; slowest small put {1e3 * served.percentile(1):.0f} ms")
        missing = count + turn - await asyncio.to_thread(self._count)
        print(f"{missing} items missing")
        return partitions >= 3 and not (failed or served.errors or missing)

    def _disk_bytes(self) -> int:
        total = 0
        for folder, _, names in os.walk(min((self._data / "nodes").iterdir())):
            for name in names:
                with suppress(FileNotFoundError):
                    total += Path(folder, name).stat().st_blocks * 512
        return total

    def _count(self) -> int:
        body, count = {"TableName": TABLE, "Select": "COUNT", "ConsistentRead": True}, 0
        while True:
            page = call(self._endpoint, "Scan", body)
            count += page["Count"]
            if "LastEvaluatedKey" not in page:
                return count
            body["ExclusiveStartKey"] = page["LastEvaluatedKey"]

    async def memory(self, count: int) -> bool:
        """The memory of all processes, before and after this many splits of an empty table."""
        before, left = megabytes(self._pids), count
        while left:
            oldest = sorted(each.id for each in (await self._partitions())[0])[: min(left, SPLITS_AT_ONCE)]
            await asyncio.gather(*map(self._split, oldest))
            left -= len(oldest)
        await self._settled()
        added = megabytes(self._pids) - before
        print(f"{count:,} more partitions: {added:.0f} MB more than {before:.0f} MB")
        return added <= MEMORY_MB_MAX * count


AMOUNTS = {"pauses": 20, "size": 3_000, "memory": 1_000}


def main() -> int:
    """Run one scenario on a cluster of its own."""
    parser = argparse.ArgumentParser(prog="python -m bench.splits", description=__doc__)
    parser.add_argument("scenario", choices=AMOUNTS)
    parser.add_argument("amount", type=int, nargs="?", help=f"splits, or megabytes for size; default: {AMOUNTS}")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="as for trizone up")
    arguments = parser.parse_args()
    amount = arguments.amount or AMOUNTS[arguments.scenario]
    automatic = f"partition_bytes={amount * 10**6 // 3}" if arguments.scenario == "size" else "splits_at_once=0"
    # Parents go after log_keep_seconds, so that their removal is part of the run.
    settings = [automatic, "log_keep_seconds=5", *arguments.set]
    with started_cluster([f"--set={setting}" for setting in settings]) as (endpoint, pids, data):
        prepare(endpoint, TABLE, **PROVISIONED)

        async def measure() -> int:
            async with connect(data).admin() as admin:
                return 0 if await getattr(Scenarios(endpoint, pids, data, admin), arguments.scenario)(amount) else 1

        return asyncio.run(measure())


if __name__ == "__main__":
    sys.exit(main())
