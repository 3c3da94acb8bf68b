"""Time until splits have spread 90 % of the writes, on 20 keys of one partition: python -m bench.heat --help"""

import argparse
import asyncio
import sys
import time
from collections.abc import Iterator
from itertools import count, cycle, islice
from pathlib import Path
from typing import Any

from bench.harness import load
from bench.harness.calls import call, prepare
from bench.harness.requests import http_request
from bench.harness.server import started_cluster
from trizone.dynamo.keys import partition_hash
from trizone.toolkit.client import connect

TABLE = "heat"
HOT_KEYS = 20
SHARE_MAX = 0.6
GIVE_UP_SECONDS = 300
TICKS_PER_SECOND, CONNECTIONS = 5, 16
CHECK_SECONDS = 5
RATES = {"throttling": 1_500, "cpu": 450}
LIST_LENGTH, LIST_SEARCHES = 1_000, 20


def keys() -> Iterator[str]:
    """Nine in ten are hot. Their hashes lie in the first sixteenth, so halving ranges would not separate them."""
    candidates = (f"hot-{number}" for number in count())
    hot = cycle(islice((key for key in candidates if partition_hash("S", key)[0] < 16), HOT_KEYS))
    return (next(hot) if number % 10 else f"cold-{number}" for number in count())


def update(key: str) -> dict[str, Any]:
    """Counts up. On an item with a long list, the condition makes the leader the only busy process."""
    return {
        "TableName": TABLE,
        "Key": {"pk": {"S": key}, "sk": {"S": "0"}},
        "UpdateExpression": "ADD visits :one",
        "ConditionExpression": " AND ".join(["NOT contains(seen, :one)"] * LIST_SEARCHES),
        "ExpressionAttributeValues": {":one": {"N": "1"}},
    }


def add_lists(endpoint: str) -> None:
    """Give each hot item a long list."""
    for key in {key for key in islice(keys(), 2 * HOT_KEYS) if key.startswith("hot")}:
        item = update(key)["Key"] | {"seen": {"L": [{"N": "2"}] * LIST_LENGTH}}
        call(endpoint, "PutItem", {"TableName": TABLE, "Item": item})


async def write(endpoint: str, batch: list[str], rate: int) -> int:
    """Update the item of each key, at most `rate` a second. Returns how many updates were throttled or failed."""
    requests = [http_request(endpoint, "UpdateItem", update(key)) for key in batch]
    step, began, errors = max(1, rate // TICKS_PER_SECOND), time.monotonic(), 0
    for first in range(0, len(requests), step):
        await asyncio.sleep(began + first / rate - time.monotonic())
        errors += (await load.run(endpoint, load.all_of(requests[first : first + step]), CONNECTIONS)).errors
    return errors


def spread(endpoint: str, data: Path, rate: int) -> bool:
    """Write until two checks in a row find no partition with more than `SHARE_MAX` of the writes sent."""
    began, source, balanced = time.monotonic(), keys(), 0
    while balanced < 2 and time.monotonic() - began < GIVE_UP_SECONDS:
        batch = list(islice(source, rate * CHECK_SECONDS))
        errors, status = asyncio.run(write(endpoint, batch, rate)), connect(data).status()
        hashes = [partition_hash("S", key).hex() for key in batch]
        ranges = [partition.range for partition in status.partitions if partition.table == TABLE]
        share = max(sum(low <= each <= high for each in hashes) for low, high in ranges) / len(hashes)
        balanced += share <= SHARE_MAX
        print(f"{time.monotonic() - began:4.0f} s: {len(ranges)} partitions, hottest {share:.0%}, {errors} refused")
    for job in connect(data).status().jobs.values():
        print(f"{job.kind} of {job.subject}: {job.state}")
    return balanced > 0


def main() -> None:
    """Exit with 1 if the load is not spread in time."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cause", choices=("throttling", "cpu"), default="throttling")
    parser.add_argument("--rate", type=int, help=f"writes a second {RATES}")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="as for trizone up")
    options = parser.parse_args()
    arguments = ["--throttling", "dynamodb"] if options.cause == "throttling" else ["--leaders", "spread"]
    with started_cluster([*arguments, *(f"--set={setting}" for setting in options.set)]) as (endpoint, _, data):
        prepare(endpoint, TABLE)
        if options.cause == "cpu":
            add_lists(endpoint)
        done = spread(endpoint, data, options.rate or RATES[options.cause])
    sys.exit(0 if done else 1)


if __name__ == "__main__":
    main()
