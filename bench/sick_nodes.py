"""What a sick node costs clients, beside a killed one: python -m bench.sick_nodes --help"""

import argparse
import asyncio
import math
import random
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from bench.harness.calls import prepare
from bench.harness.load import Measured, content_length
from bench.harness.requests import http_request, item_of, key_of
from bench.harness.server import exiting_on_sigterm, started_cluster
from trizone.faults import Faults
from trizone.toolkit.client import connect
from trizone.toolkit.terminal.arguments import number_between

WRITTEN, IDLE = "written", "idle"
KEYS: Final = 61
"""Odd, so that each of the two routers gets every key."""
TIMEOUT_S: Final = 5.0
WARM_UP_S: Final = 3.0
ROWS: Final[Mapping[str, Callable[[Faults, str], object]]] = {
    "killed": lambda faults, node: faults.kill(node),
    "none": lambda _faults, _node: None,
    "slow-disk": lambda faults, node: faults.slow_disk(node, delay=0.2),
    "hung-disk": lambda faults, node: faults.slow_disk(node),
    "starved": lambda faults, node: faults.slow_node(node, share=0.1, period=0.5),
    "cut-link": lambda faults, node: faults.cut_link("router-1", node),
}
"""Each sets its fault on the given node."""
_LINE: Final = "{:<10} {:>9} {:>7} {:>9} {:>9} {:>9} {:>9}"


@dataclass(frozen=True)
class Load:
    """`rate` puts a second and as many reads, for `seconds`. Those of the first `grace_s` do not count."""

    seconds: float
    grace_s: float
    rate: float


@dataclass(frozen=True)
class Measurement:
    """What clients saw with one fault. A request that failed has an infinite latency."""

    puts: Measured
    reads: Measured

    @property
    def p99s_s(self) -> tuple[float, float]:
        """The p99 of the puts and of the reads."""
        return self.puts.percentile(0.99), self.reads.percentile(0.99)


class RouterConnections:
    """Connections to one router. A request that finds none idle opens one, so that it never waits for another."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint
        self._idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []

    async def timed(self, request: bytes) -> float:
        """Send a request once. Return its seconds, or infinity without a success within `TIMEOUT_S`."""
        began = time.perf_counter()
        try:
            async with asyncio.timeout(TIMEOUT_S):
                has_succeeded = await self._exchange(request)
        except OSError, EOFError:  # a timeout is an OSError
            return math.inf
        return time.perf_counter() - began if has_succeeded else math.inf

    def close(self) -> None:
        """Close the idle connections."""
        while self._idle:
            self._idle.pop()[1].close()

    async def _exchange(self, request: bytes) -> bool:
        address = urlsplit(self.endpoint)
        self._idle = [(reader, writer) for reader, writer in self._idle if not reader.at_eof()]
        reader, writer = (
            self._idle.pop() if self._idle else await asyncio.open_connection(address.hostname, address.port)
        )
        try:
            writer.write(request)
            head = await reader.readuntil(b"\r\n\r\n")
            await reader.readexactly(content_length(head))
        except BaseException:
            writer.close()
            raise
        self._idle.append((reader, writer))
        return head.startswith(b"HTTP/1.1 200")


def _put(endpoint: str, number: int) -> bytes:
    return http_request(endpoint, "PutItem", {"TableName": WRITTEN, "Item": item_of(number % KEYS, random.randbytes)})


def _read(endpoint: str, number: int) -> bytes:
    return http_request(endpoint, "GetItem", {"TableName": IDLE, "Key": key_of(number % KEYS), "ConsistentRead": True})


async def _send(routers: Sequence[RouterConnections], make: Callable[[str, int], bytes], load: Load) -> Measured:
    """Start one request in each interval, at a random moment, so that none keeps step with a periodic fault."""
    began, requests = time.perf_counter(), []
    async with asyncio.TaskGroup() as group:
        for number in range(round(load.seconds * load.rate)):
            await asyncio.sleep(began + (number + random.random()) / load.rate - time.perf_counter())
            router = routers[number % len(routers)]
            requests.append(group.create_task(router.timed(make(router.endpoint, number))))
    latencies = [each.result() for each in requests[round(load.grace_s * load.rate) :]]
    return Measured(latencies, errors=latencies.count(math.inf))


async def run_load(endpoints: Sequence[str], load: Load) -> Measurement:
    """Send puts to one table and strong reads to an idle one, through the routers in turn."""
    routers = [RouterConnections(each) for each in endpoints]
    try:
        return Measurement(*await asyncio.gather(_send(routers, _put, load), _send(routers, _read, load)))
    finally:
        for router in routers:
            router.close()


def _main_leader(data: Path) -> str:
    """Return the node that leads most partitions of the two tables."""
    partitions = connect(data).status().partitions
    leaders = Counter(each.leader for each in partitions if each.leader and each.table in (WRITTEN, IDLE))
    return leaders.most_common(1)[0][0]


def measure(row: str, load: Load, arguments: Sequence[str] = ()) -> Measurement:
    """Measure one row on a new cluster, which has no memory of an earlier fault. `arguments` go to `trizone up`."""
    with started_cluster(["--routers", "2", *arguments]) as (endpoint, _, data):
        for table in (WRITTEN, IDLE):
            prepare(endpoint, table)
        endpoints = [f"http://{address}" for address in connect(data).status().own_addresses]
        asyncio.run(run_load(endpoints, Load(WARM_UP_S, 0.0, load.rate)))
        ROWS[row](Faults(endpoint, ("", "")), _main_leader(data))
        return asyncio.run(run_load(endpoints, load))


def line(row: str, found: Measurement, killed: Measurement) -> str:
    """Return a row of the table. Its ratio is the worse of the two p99s'."""
    latencies = found.puts.latencies + found.reads.latencies
    shown = ("failed" if math.isinf(each) else f"{1000 * each:.1f}" for each in (*found.p99s_s, max(latencies)))
    ratio = max(own / dead for own, dead in zip(found.p99s_s, killed.p99s_s, strict=True))
    return _LINE.format(row, len(latencies), found.puts.errors + found.reads.errors, *shown, f"{ratio:.1f}")


@exiting_on_sigterm()
def main() -> None:
    """Measure the rows that the command line names, and print a line for each."""
    parser = argparse.ArgumentParser(prog="python -m bench.sick_nodes", description=__doc__)
    parser.add_argument("rows", nargs="*", help=f"some of {', '.join(ROWS)} (default: all); killed is always measured")
    parser.add_argument("--seconds", type=number_between(1, 3600), default=25, help="how long each fault lasts")
    parser.add_argument(
        "--grace", type=number_between(0, 3600), default=10, help="the first seconds, which do not count"
    )
    parser.add_argument("--rate", type=number_between(1, 10_000), default=40, help="puts a second, and as many reads")
    parser.add_argument("--leaders", choices=("gathered", "spread"), help="as for trizone up")
    options = parser.parse_args()
    if unknown := set(options.rows) - ROWS.keys():
        parser.error(f"there is no row {min(unknown)!r}")
    if options.grace >= options.seconds:
        parser.error("--seconds must be more than --grace")
    load = Load(options.seconds, options.grace, options.rate)
    arguments = ["--leaders", options.leaders] if options.leaders else []
    print(f"From {load.grace_s:g} to {load.seconds:g} s after the fault began; times in ms.")
    print(_LINE.format("fault", "requests", "errors", "put p99", "read p99", "slowest", "x killed"))
    measured: dict[str, Measurement] = {}
    for row in dict.fromkeys(["killed", *(options.rows or ROWS)]):
        measured[row] = measure(row, load, arguments)
        print(line(row, measured[row], measured["killed"]), flush=True)


if __name__ == "__main__":
    main()
