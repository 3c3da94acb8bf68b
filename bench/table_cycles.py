"""Each process's anonymous memory, in MB, while tables are created, used and deleted. It should level off.

python -m bench.table_cycles
"""

import argparse
import json
import random
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from bench.harness.calls import call, prepare
from bench.harness.requests import item_of, key_of
from bench.harness.server import anonymous_megabytes, exiting_on_sigterm, settle, started_cluster

_INDEX = {"IndexName": "inverted", "KeySchema": [{"AttributeName": "sk", "KeyType": "HASH"}]}
_FEATURES: dict[str, Any] = {
    "GlobalSecondaryIndexes": [{**_INDEX, "Projection": {"ProjectionType": "ALL"}}],
    "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
}


@exiting_on_sigterm()
def main() -> None:
    """Print a row after each step."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cycles", type=int, default=5_000)
    parser.add_argument("--step", type=int, default=500)
    parser.add_argument("--threads", type=int, default=8)
    arguments = parser.parse_args()
    with started_cluster([]) as (endpoint, pids, data), ThreadPoolExecutor(arguments.threads) as pool:
        names = [each["name"] for each in json.loads((data / "run.json").read_text())["processes"]]
        print(*[f"{name:>12}" for name in ("cycles", "seconds", *names)])
        done = 0
        for end in (*range(0, arguments.cycles, arguments.step), arguments.cycles):
            began = time.monotonic()
            list(pool.map(partial(_cycle, endpoint), range(done, end)))
            done, seconds = end, time.monotonic() - began
            settle(pids)
            sizes = [anonymous_megabytes([pid]) for pid in pids]
            print(f"{done:>12,}", *[f"{value:>12.1f}" for value in (seconds, *sizes)], flush=True)


def _cycle(endpoint: str, number: int) -> None:
    """Every fourth table has an index and a stream."""
    table = f"cycle-{number}"
    prepare(endpoint, table, **({} if number % 4 else _FEATURES))
    call(endpoint, "PutItem", {"TableName": table, "Item": item_of(number, random.Random(number).randbytes)})
    assert "Item" in call(endpoint, "GetItem", {"TableName": table, "Key": key_of(number), "ConsistentRead": True})
    call(endpoint, "DeleteTable", {"TableName": table})


if __name__ == "__main__":
    main()
