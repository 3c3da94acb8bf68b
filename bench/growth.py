"""Measures a large table: reads and writes against a small table, and a scan concurrent with reads."""

import asyncio
import json
import random
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from itertools import cycle
from multiprocessing import get_context
from typing import Any

import uvloop

from bench.harness.calls import call_raw, prepare
from bench.harness.load import Measured, for_seconds, run
from bench.harness.requests import Requests, item_of, key_of
from bench.harness.server import cpu_seconds, started_cluster

SMALL = 10_000
BATCH = 25
LOAD_CONNECTIONS = 16
CONNECTIONS = 64
SCAN_BESIDE_CONNECTIONS = (4, 16, 64)
SEGMENTS = 3
"""Scan segments. Only the first is read, which is about one partition of a new table."""
TABLE, SMALL_TABLE = "grown", "small"
DISTINCT = 50_000
"""The number of random items with prebuilt requests: enough to exceed the CPU caches."""
ROUNDS = 4
"""Rounds that alternate between the two tables, since a machine's speed can double within minutes."""
REST_CORES = 0.3
"""A cluster that uses fewer cores than this for `REST_SECONDS` is idle."""
REST_SECONDS, REST_SECONDS_MAX = 5, 300


def _loading(requests: Requests, first: int, count: int) -> Iterator[bytes]:
    dice = random.Random(first)
    for start in range(first, first + count, BATCH):
        numbers = range(start, min(start + BATCH, first + count))
        puts = [{"PutRequest": {"Item": item_of(number, dice.randbytes)}} for number in numbers]
        yield requests.raw("BatchWriteItem", {"RequestItems": {requests.table: puts}})


async def _load(requests: Requests, first: int, count: int) -> float:
    """Items a second."""
    loading = _loading(requests, first, count)
    began = time.perf_counter()
    measured = await run(requests.endpoint, lambda: next(loading, None), LOAD_CONNECTIONS)
    if measured.errors:
        sys.exit(f"{measured.errors} batches could not be loaded.")
    return count / (time.perf_counter() - began)


def _gets(requests: Requests, items: int) -> list[bytes]:
    dice = random.Random(1)
    return [
        requests.raw("GetItem", {"TableName": requests.table, "Key": key_of(dice.randrange(items))})
        for _ in range(DISTINCT)
    ]


def _puts(requests: Requests, items: int) -> list[bytes]:
    dice = random.Random(2)
    numbers = [dice.randrange(items) for _ in range(DISTINCT)]
    return [
        requests.raw("PutItem", {"TableName": requests.table, "Item": item_of(number, dice.randbytes)})
        for number in numbers
    ]


async def _measure(requests: Requests, stream: Iterator[bytes], seconds: float) -> Measured:
    return await run(requests.endpoint, for_seconds(stream, seconds), CONNECTIONS)


def _row(what: str, measured: Measured, beside: Measured | None = None) -> str:
    rate = len(measured.latencies) / measured.seconds
    line = f"{what:34} {rate:9,.0f} {1e3 * measured.percentile(0.5):8.2f} {1e3 * measured.percentile(0.99):8.2f}"
    if beside is not None:
        line += f"   {rate / (len(beside.latencies) / beside.seconds):.2f} x"
    return f"{line}{f'   {measured.errors} errors' if measured.errors else ''}"


def _scan(requests: Requests, seconds: float) -> tuple[float, float]:
    """(megabytes of items a second, seconds) of one reader that takes a segment's pages one after the other."""
    body: dict[str, Any] = {"TableName": requests.table, "Segment": 0, "TotalSegments": SEGMENTS}
    taken, began = 0, time.perf_counter()
    while time.perf_counter() - began < seconds:
        answer = call_raw(requests.endpoint, "Scan", body)
        taken += len(answer)
        key_at = answer.rfind(b'"LastEvaluatedKey"')
        if key_at < 0:
            break
        body["ExclusiveStartKey"] = json.loads(b"{" + answer[key_at:])["LastEvaluatedKey"]
    took = time.perf_counter() - began
    return taken / 1e6 / took, took


async def _rest(pids: list[int]) -> float:
    """Wait until the cluster has snapshotted the loaded data. Returns the seconds waited."""
    began, quiet = time.perf_counter(), 0
    while quiet < REST_SECONDS and time.perf_counter() - began < REST_SECONDS_MAX:
        before = cpu_seconds(pids)
        await asyncio.sleep(1)
        quiet = quiet + 1 if cpu_seconds(pids) - before < REST_CORES else 0
    return time.perf_counter() - began


async def _in_turns(
    small: Requests, large: Requests, made: Callable[[Requests, int], list[bytes]], items: int, seconds: float
) -> tuple[Measured, Measured]:
    """The same load on a table of `SMALL` items and on one of `items`."""
    loads = [(small, cycle(made(small, SMALL)), Measured()), (large, cycle(made(large, items)), Measured())]
    for _ in range(ROUNDS):
        for requests, stream, total in loads:
            total.add(await _measure(requests, stream, seconds / ROUNDS))
    return loads[0][2], loads[1][2]


async def _grow(small: Requests, large: Requests, items: int, seconds: float, pids: list[int]) -> None:
    await _load(small, 0, SMALL)
    rate = await _load(large, 0, items)
    print(f"{items:,} items of 1 KB were loaded at {rate:,.0f} a second.", flush=True)
    print("growth                                 req/s   p50 ms   p99 ms")
    print(
        _row(f"put of {items:,} right after that", await _measure(large, cycle(_puts(large, items)), seconds)),
        flush=True,
    )
    print(f"The cluster was at rest {await _rest(pids):.0f} s later.", flush=True)
    for what, made in (("get", _gets), ("put", _puts)):
        before, after = await _in_turns(small, large, made, items, seconds)
        print(_row(f"{what} of {SMALL:,}", before))
        print(_row(f"{what} of {items:,}", after, before), flush=True)


async def _scan_beside_reads(requests: Requests, items: int, seconds: float) -> None:
    """The scan runs in a separate process, because here it would delay the responses to the gets."""
    stream = cycle(_gets(requests, items))
    with ProcessPoolExecutor(1, get_context("spawn")) as reader:
        reader.submit(_scan, requests, 0.0).result()
        for connections in SCAN_BESIDE_CONNECTIONS:
            alone = await run(requests.endpoint, for_seconds(stream, seconds), connections)
            print(_row(f"get, {connections} connections", alone))
            scanning = reader.submit(_scan, requests, seconds)
            beside = await run(requests.endpoint, for_seconds(stream, seconds), connections)
            rate, _ = scanning.result()
            factor = beside.percentile(0.99) / alone.percentile(0.99)
            print(_row("the same beside a scan", beside, alone) + f"   p99 {factor:.2f} x, scan at {rate:.0f} MB/s")
        rate, took = reader.submit(_scan, requests, seconds).result()
    print(f"A scan alone, one reader: {rate:.0f} MB/s over {took:.0f} s.", flush=True)


def growth(items: int, seconds: float) -> None:
    """Compare a large table with a small one, scan it, and print the results."""
    with started_cluster([]) as (address, pids, _):
        requests, small = Requests(address.rstrip("/"), TABLE), Requests(address.rstrip("/"), SMALL_TABLE)
        for table in (TABLE, SMALL_TABLE):
            prepare(requests.endpoint, table)
        uvloop.run(_grow(small, requests, items, seconds, pids))
        uvloop.run(_scan_beside_reads(requests, items, seconds))
