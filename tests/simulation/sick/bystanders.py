"""Measures what a fault on one node's links costs a table of small items, beside one that gets large items.

`python -m tests.simulation.sick.bystanders "large lost"` prints the rows that have these words in their names.
"""

import argparse
import asyncio
import gc
import math
from dataclasses import dataclass
from typing import Final

from tests.simulation.faults.links import LINK_FAULTS
from tests.simulation.faults.sickness import ROWS, Sickness, busiest
from tests.simulation.sick.comparison import timed
from tests.simulation.sick.stories import TABLE, Ward, definition, run

GRACE_S: Final = 15.0
"""After this long, no fault of one node may cost more than its death."""
PUTS_PER_SECOND: Final = 4
LARGE, LARGE_BYTES = "large", 40_000
_LINE = "{:<34} {:>6} {:>8} {:>12} {:>9}  {}"


@dataclass(frozen=True)
class Bystanders:
    """The seconds of each request that began after `GRACE_S`, and what the status said about the node at the end."""

    small: list[float]
    large: list[float]
    elections: int
    named_as: list[str]


async def write_both(ward: Ward, seconds: float, large_bytes: int = LARGE_BYTES) -> tuple[list[float], list[float]]:
    """Put small items, and put and get large ones, through both routers. Return their seconds after `GRACE_S`."""
    small, large = [], []
    for number in range(round(seconds * PUTS_PER_SECOND)):
        clients, key = (ward.writer, ward.reader), {"id": {"S": f"key-{number % 31}"}}
        small.append(asyncio.create_task(timed(clients[number % 2], "PutItem", {"TableName": TABLE, "Item": key})))
        if number % 2:
            operation, body = "PutItem", {"Item": {**key, "data": {"S": "x" * large_bytes}}}
        else:
            operation, body = (
                "GetItem",
                {"Key": {"id": {"S": f"key-{max(0, number - 5) % 31}"}}, "ConsistentRead": True},
            )
        large.append(asyncio.create_task(timed(clients[number // 2 % 2], operation, {"TableName": LARGE, **body})))
        await asyncio.sleep(1 / PUTS_PER_SECOND)
    skipped = round(GRACE_S * PUTS_PER_SECOND)
    return (await asyncio.gather(*small))[skipped:], (await asyncio.gather(*large))[skipped:]


async def prepare(ward: Ward) -> None:
    """Add the table of large items, and wait until the leaders have reached their places."""
    await ward.ask(ward.writer, "CreateTable", **definition(LARGE))
    await asyncio.sleep(8)


def measure(
    fault: Sickness, seed: int = 1, seconds: float = 40.0, large_bytes: int = LARGE_BYTES, **shape
) -> Bystanders:
    """Give the fault to the node that leads most partitions. Afterwards the replicas must become equal."""
    found = []

    async def story(ward: Ward) -> None:
        await prepare(ward)
        node, before = busiest(ward.cluster.nodes), ward.elections()
        async with fault(ward.cluster, node):
            small, large = await write_both(ward, seconds, large_bytes)
            status = await ward.status()
            named = {each.reason for each in status.impaired if each.node == node.name}
            named |= {f"{each.fault} link" for each in status.broken_links if node.name in (each.source, each.target)}
            named |= {"absent"} if node.name in status.absent_nodes else set()
            found.append(Bystanders(small, large, ward.elections() - before, sorted(named)))
        await ward.settle(60)

    run(story, seed, **shape)
    return found[0]


def main() -> None:
    """Measure the rows that the command line names, and print a line for each."""
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.sick.bystanders", description=__doc__)
    parser.add_argument("words", nargs="*", help="parts of the rows' names (default: all)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=60.0, help="virtual seconds of each fault")
    parser.add_argument("--large-bytes", type=int, default=LARGE_BYTES)
    options = parser.parse_args()
    gc.freeze()
    print(_LINE.format("fault, links to, direction", "failed", "over 1 s", "large failed", "elections", "status"))
    for row, fault in {"killed": ROWS["killed"], **LINK_FAULTS}.items():
        if any(word in row for word in options.words or [""]):
            found = measure(fault, options.seed, options.seconds, options.large_bytes)
            counts = found.small.count(math.inf), sum(each > 1 for each in found.small), found.large.count(math.inf)
            print(_LINE.format(row, *counts, max(found.elections, 0), ", ".join(found.named_as) or "-"), flush=True)


if __name__ == "__main__":
    main()
