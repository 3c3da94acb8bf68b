"""Time until every partition of many tables has a leader again: python -m bench.elections --help"""

import argparse
import asyncio
import os
import signal
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial
from pathlib import Path

from bench.harness.busy import busy_core
from bench.harness.calls import call, prepare
from bench.harness.server import cpu_seconds, megabytes, running_cluster
from trizone.cluster.configuration import read_settings
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import TransportError
from trizone.cluster.settings import StorageNodeSettings
from trizone.cluster.wire import node_pb2
from trizone.toolkit.local.data_directory import DataDirectory

GATHERED = ("--leaders", "gathered")
PARTITIONS_PER_TABLE = 3
STALL_SECONDS = 1.5
POLL_SECONDS = 0.2
STEADY_SECONDS = 3.0
GIVE_UP_SECONDS = 120.0
MOVING_MAX = 128
"""The most partitions that may be moving back to their preferred leader during one poll."""


class Nodes:
    """The storage nodes of a running `trizone up`. Each fault returns the seconds to recover."""

    def __init__(self, data: Path, tables: int) -> None:
        self._data = data
        self._partitions = tables * PARTITIONS_PER_TABLE
        settings = read_settings(StorageNodeSettings, [str(data / "config" / "us-east-1a-1.toml")], {})
        self._request = node_pb2.CatalogRequest(cluster_id=settings.cluster_id).SerializeToString()

    def kill_leader(self) -> float:
        """SIGKILL the node that leads most. The launcher starts it again."""
        serving = self.settle()
        address = max(serving, key=lambda address: len(serving[address]))
        os.kill(self._pids()[address], signal.SIGKILL)
        return self.recovery()

    def stall(self) -> float:
        """Stop all nodes for `STALL_SECONDS`; recovery counts from when they go on."""
        self.settle()
        pids = self._pids().values()
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            time.sleep(STALL_SECONDS)
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
        return self.recovery()

    def recovery(self) -> float:
        """Seconds until each partition has been seen serving, with no relapse in the `STEADY_SECONDS` after that."""
        began, recovered = time.monotonic(), None
        seen: set[int] = set()
        for serving in self._polls(POLL_SECONDS):
            elapsed, led = time.monotonic() - began, set().union(*serving.values())
            if len(led) < self._partitions - MOVING_MAX:
                seen, recovered = set(), None
            seen |= led
            if recovered is None and len(seen) >= self._partitions:
                recovered = elapsed
            if recovered is not None and elapsed > recovered + STEADY_SECONDS:
                return recovered
        raise TimeoutError(f"only {len(seen)} of {self._partitions} partitions have a leader")

    def settle(self) -> dict[str, set[int]]:
        """Wait until all nodes answer and one of them leads everything, which is the worst case for a kill."""
        for serving in self._polls(1.0):
            if len(serving) == len(self._pids()) and max(map(len, serving.values())) >= self._partitions:
                return serving
        raise TimeoutError("the leaders did not gather on one node")

    def _pids(self) -> dict[str, int]:
        run = DataDirectory(self._data).run_file()
        assert run is not None
        return {each.address: each.pid for each in run.processes if each.role == "storagenode" and each.pid}

    def _polls(self, pause_s: float) -> Iterator[dict[str, set[int]]]:
        until = time.monotonic() + GIVE_UP_SECONDS
        while time.monotonic() < until:
            time.sleep(pause_s)
            yield asyncio.run(self._serving())

    async def _serving(self) -> dict[str, set[int]]:
        transport, serving = GrpcTransport(), {}

        async def ask(address: str) -> None:
            try:
                report = node_pb2.Report.FromString(await transport.call(address, "Node/Status", self._request, 5.0))
            except TransportError:
                return
            serving[address] = {replica.partition for replica in report.replicas if replica.serving}

        await asyncio.gather(*map(ask, self._pids()))
        await transport.close()
        return serving


def create_tables(endpoint: str, tables: int) -> list[str]:
    """Create the missing tables and return the names of all."""
    names = [f"t{number:04}" for number in range(tables)]
    page = call(endpoint, "ListTables", {})
    existing = set(page["TableNames"])
    while last := page.get("LastEvaluatedTableName"):
        page = call(endpoint, "ListTables", {"ExclusiveStartTableName": last})
        existing.update(page["TableNames"])
    missing = [name for name in names if name not in existing]
    with ThreadPoolExecutor(4) as pool:
        for first in range(0, len(missing), 100):
            began, some = time.monotonic(), missing[first : first + 100]
            list(pool.map(partial(prepare, endpoint), some))
            print(f"  created up to {some[-1]}: {len(some) / (time.monotonic() - began):.0f} tables/s", flush=True)
    return names


def measure(data: Path, tables: int) -> dict[str, float]:
    """Restart the cluster, stall it and kill its leading node. Print the figures, and return them."""
    began = time.monotonic()
    with running_cluster(data, GATHERED) as (_, pids):
        ready_s, nodes = time.monotonic() - began, Nodes(data, tables)
        led_s = nodes.recovery()
        print(f"  restart: ready after {ready_s:.1f} s, all led {led_s:.1f} s later", flush=True)
        stall_s = nodes.stall()
        print(f"  stall of all nodes: {stall_s:.1f} s", flush=True)
        used = cpu_seconds(pids)
        time.sleep(STEADY_SECONDS)
        cores, memory_mib = (cpu_seconds(pids) - used) / STEADY_SECONDS, megabytes(pids)
        print(f"  at rest: {cores:.2f} cores, {memory_mib:.0f} MB")
        death_s = nodes.kill_leader()
        print(f"  death of the leading node: {death_s:.1f} s", flush=True)
    return {
        "restart_s": ready_s + led_s,
        "stall_s": stall_s,
        "idle_cores": cores,
        "memory_mib": memory_mib,
        "death_s": death_s,
    }


def main() -> None:
    """Measure each number of tables, on the machine as it is and with one core busy."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tables", type=int, nargs="*", default=[333, 1000])
    parser.add_argument("--data", type=Path, help="keep the clusters' data in this folder, and reuse it")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="trizone-bench-") as folder:
        for tables in arguments.tables:
            data = (arguments.data or Path(folder)) / f"tables-{tables}"
            if not data.exists():
                with running_cluster(data, GATHERED) as (endpoint, _):
                    create_tables(endpoint, tables)
            for label, load in (("", nullcontext()), (", one core busy", busy_core())):
                print(f"{tables} tables{label}", flush=True)
                with load:
                    measure(data, tables)


if __name__ == "__main__":
    main()
