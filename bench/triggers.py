"""Delay, rate, idle cost and isolation of triggers: python -m bench.triggers --help"""

import argparse
import asyncio
import os
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import orjson
import uvloop

from bench.harness import load
from bench.harness.calls import call, prepare
from bench.harness.requests import http_request, item_of
from bench.harness.server import cpu_seconds, settle, started_cluster
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
WRITES, PAUSE_S = 200, 0.03
IDLE_MAPPINGS, IDLE_S = 100, 20
BAD_MAPPINGS, TURNS = 10, 2
HANDLER = """import socket
def handler(event, context):
    socket.create_connection(("127.0.0.1", %d)).sendall(b"POST /local/ HTTP/1.1\\r\\ncontent-length: 0\\r\\n\\r\\n")
"""


class Functions:
    """An Invoke server. Functions named hangs… and fails… do that; the others count their records."""

    def __init__(self) -> None:
        self.port = 0
        self.records: Counter[str] = Counter()
        self.called = asyncio.Event()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """One connection."""
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
                body = await reader.readexactly(int(head.partition("content-length:")[2].split()[0]))
                name, answer = head.split()[1].split("/")[-2], b"content-length: 4\r\n\r\nnull"
                if name.startswith("hangs"):
                    await reader.read()
                    return
                if name.startswith("fails"):
                    answer = b"x-amz-function-error: Unhandled\r\n" + answer
                else:
                    self.records[name] += len(orjson.loads(body)["Records"]) if body else 1
                    self.called.set()
                writer.write(b"HTTP/1.1 200 OK\r\n" + answer)
        except asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError:
            writer.close()

    async def until(self, name: str, count: int) -> None:
        """Wait until the function has so many records."""
        async with asyncio.timeout(120):
            while self.records[name] < count:
                self.called.clear()
                await self.called.wait()


class Bench:
    """The measurements, on one cluster."""

    def __init__(self, endpoint: str, pids: list[int], functions: Functions, records: int) -> None:
        self._endpoint, self._pids, self._functions, self._records = endpoint, pids, functions, records
        self._mappings = MappingClient(RouterClient(parse_endpoint(endpoint)))

    async def delay(self) -> None:
        """From sending a write until the function is called."""
        self._map(self._table("delay"), "delay")
        print("delay through lambda_endpoint:", await self._delays("delay", "delay"))
        self._table("local")
        with tempfile.TemporaryDirectory() as folder:
            await asyncio.to_thread(Path(folder, "app.py").write_text, HANDLER % self._functions.port)
            command = ("trigger", "run", "local", "--handler", "app.handler", "--endpoint", self._endpoint)
            child = await asyncio.create_subprocess_exec(
                sys.executable, "-m", "trizone", *command, cwd=folder, stdout=asyncio.subprocess.DEVNULL
            )
            try:
                while not self._functions.records["local"]:
                    await self._put("local", 0)
                    await asyncio.sleep(0.5)
                print("delay through trizone trigger run:", await self._delays("local", "local"))
            finally:
                child.terminate()
                await child.wait()

    async def rate(self) -> None:
        """One mapping with default options, on items of 1 KB."""
        arn, count = self._table("rate"), self._records
        print(f"without a mapping: {count / await self._fill(0):,.0f} writes a second")
        settle(self._pids)
        began = time.monotonic()
        self._map(arn, "rate", StartingPosition="TRIM_HORIZON")
        await self._functions.until("rate", count)
        print(f"a backlog: {count / (time.monotonic() - began):,.0f} records a second")
        seconds = await self._fill(count)
        began = time.monotonic() - seconds
        await self._functions.until("rate", 2 * count)
        print(f"beside its {count / seconds:,.0f} writes a second: {count / (time.monotonic() - began):,.0f} records")

    async def idle(self) -> None:
        """All processes, with a table of three shards for each mapping."""
        arns = [self._table(f"idle-{number}") for number in range(IDLE_MAPPINGS)]
        without = await self._cores()
        for arn in arns:
            self._map(arn, "idle")
        print(f"idle: {await self._cores():.1%} of a core with {len(arns)} mappings, {without:.1%} without")

    async def isolation(self) -> None:
        """Other mappings of the same stream hang and fail, in turns with their absence."""
        arn, names = self._table("shared"), [f"{how}-{at}" for how in ("hangs", "fails") for at in range(BAD_MAPPINGS)]
        self._map(arn, "shared")
        for _ in range(TURNS):
            print("alone:", await self._delays("shared", "shared"))
            uuids = [self._map(arn, name, StartingPosition="TRIM_HORIZON") for name in names]
            await asyncio.sleep(IDLE_S / 2)  # until the pauses between retries have grown
            print(f"beside {BAD_MAPPINGS} that hang and as many that fail:", await self._delays("shared", "shared"))
            for uuid in uuids:
                self._mappings.delete(uuid)
        print("alone:", await self._delays("shared", "shared"))

    def _table(self, name: str) -> str:
        prepare(self._endpoint, name, StreamSpecification=STREAM)
        return str(call(self._endpoint, "DescribeTable", {"TableName": name})["Table"]["LatestStreamArn"])

    def _map(self, arn: str, function: str, **members: Any) -> str:
        members = {"EventSourceArn": arn, "FunctionName": function, "StartingPosition": "LATEST"} | members
        return str(self._mappings.create(**members)["UUID"])

    async def _put(self, table: str, number: int) -> None:
        request = http_request(self._endpoint, "PutItem", {"TableName": table, "Item": item_of(number, os.urandom)})
        await load.run(self._endpoint, load.all_of([request]), 1)

    async def _fill(self, first: int) -> float:
        puts = [{"PutRequest": {"Item": item_of(first + number, os.urandom)}} for number in range(self._records)]
        bodies = ({"RequestItems": {"rate": puts[at : at + 25]}} for at in range(0, len(puts), 25))
        requests = [http_request(self._endpoint, "BatchWriteItem", body) for body in bodies]
        began = time.monotonic()
        await load.run(self._endpoint, load.all_of(requests), 4)
        return time.monotonic() - began

    async def _delays(self, table: str, function: str) -> str:
        puts, delays = [], []
        for number in range(WRITES):
            await asyncio.sleep(PAUSE_S)
            count, began = self._functions.records[function], time.monotonic()
            await self._put(table, number)
            puts.append(time.monotonic() - began)
            await self._functions.until(function, count + 1)
            delays.append(time.monotonic() - began)
        p50, p99 = (statistics.quantiles(delays, n=100)[at] * 1000 for at in (49, 98))
        return f"p50 {p50:.1f} ms, p99 {p99:.1f} ms; of these the put, p50 {statistics.median(puts) * 1000:.1f} ms"

    async def _cores(self) -> float:
        await asyncio.sleep(IDLE_S / 2)
        before = cpu_seconds(self._pids)
        await asyncio.sleep(IDLE_S)
        return (cpu_seconds(self._pids) - before) / IDLE_S


PARTS: dict[str, Callable[[Bench], Awaitable[None]]] = {
    part.__name__: part for part in (Bench.delay, Bench.rate, Bench.idle, Bench.isolation)
}


async def run(parts: list[str], records: int) -> None:
    """Each part on a new cluster."""
    functions = Functions()
    server = await asyncio.start_server(functions.serve, "127.0.0.1", 0, limit=1 << 20)
    functions.port = server.sockets[0].getsockname()[1]
    for part in parts:
        with started_cluster([f"--set=lambda_endpoint=http://127.0.0.1:{functions.port}"]) as (endpoint, pids, _):
            await PARTS[part](Bench(endpoint, pids, functions, records))


def main() -> None:
    """Print each part's figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--records", type=int, default=50_000, help="of the part rate (50,000)")
    options = parser.parse_args()
    uvloop.run(run(options.parts, options.records))


if __name__ == "__main__":
    main()
