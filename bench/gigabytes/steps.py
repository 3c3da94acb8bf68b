"""The steps of one run. Each prints its figures as soon as it has them, and raises if an item is wrong or missing."""

import asyncio
import copy
import os
import shutil
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import uvloop

from bench.gigabytes.cluster import Cluster, wait_until
from bench.gigabytes.items import ITEM_BYTES, Items
from bench.gigabytes.jobs import back_up, split_largest, wait_for_first_replica
from bench.gigabytes.usage import NODE, ROLES, device_bytes, disk_bytes, files_in, reads_and_faults
from bench.harness import load
from bench.harness.calls import call, prepare

STEPS = ("rest", "idle-cut", "restart", "rebuild", "busy-rebuild", "busy-cut", "backup", "split", "delete", "restore")
"""In the order in which they run, after the load."""
NEEDS = {"idle-cut": "rest", "rebuild": "rest", "delete": "rest", "restore": "backup"}
QUIET_S = 10.0
"""Nodes are at rest once they have written less than `QUIET_BYTES`, and freed nothing, for this long."""
QUIET_BYTES = 1 << 20
QUIET_CPU_S = 2.0
"""They must also have used less CPU than this, since verifying a large store writes nothing."""
CLIENTS = 4
RESTARTS = 3


class Steps:
    """Measures one cluster with one table. `figures` collects the results by name."""

    def __init__(self, cluster: Cluster, count: int, options: Namespace) -> None:
        self.figures: dict[str, float] = {}
        self._cluster = cluster
        self._options = options
        self._items = Items("items", count)
        self._bytes = count * ITEM_BYTES
        self._device_bytes = 0
        self._backup: tuple[str, Items] | None = None

    def load(self) -> None:
        """Fill the table with batches."""
        prepare(self._cluster.endpoint, self._items.table)
        self._device_bytes, own_cpu = device_bytes(self._cluster.data), time.process_time()
        with self._timed("load"):
            uvloop.run(self._items.load(self._cluster.endpoint))
        rate, own_cpu = len(self._items.present) / self.figures["load"], time.process_time() - own_cpu
        _say("", f"{rate:,.0f} items a second; the load generator took {own_cpu:.1f} s of CPU")

    def rest(self) -> None:
        """Wait for the checkpoints and syncs that the load has left, then measure writes, disk and memory."""
        with self._timed("rest"):
            self._wait_for_rest()
        totals, put = self._cluster.meter.totals(), self._bytes * len(self._cluster.nodes)
        passed = self.figures["passed"] = totals[NODE, "passed"] / put
        _say("writes", f"for each byte put: {passed:.1f} in system calls, {totals[NODE, 'written'] / put:.1f} in pages")
        if self._device_bytes:
            self.figures["device"] = (device_bytes(self._cluster.data) - self._device_bytes) / put
            _say("", f"{self.figures['device']:.1f} reached the device, with those of all other programs")
        self._show_disk("disk")
        memory = self._cluster.meter.take_peaks()
        self.figures["heap"] = memory[NODE, "heap"]
        self.figures["peak heap"] = max(self.figures["load heap"], self.figures["rest heap"])
        _say("memory", f"heap {memory[NODE, 'heap'] / 1e6:.0f} MB, mapped files {memory[NODE, 'mapped'] / 1e6:.0f} MB")

    def idle_cut(self) -> None:
        """Cut the power of a cluster at rest."""
        self._cluster.cut_power()
        self._recover("idle-cut")

    def restart(self) -> None:
        """Stop cleanly and start, and take the median of a few times until strong reads return."""
        times = []
        for _ in range(RESTARTS):
            self._cluster.stop()
            began = time.monotonic()
            self._start()
            times.append(time.monotonic() - began)
        self.figures["restart"] = sorted(times)[RESTARTS // 2]
        _say("restart", f"{self.figures['restart']:.1f} s, the median of {', '.join(f'{each:.1f}' for each in times)}")

    def rebuild(self) -> None:
        """Replace a node's disk in an idle cluster, then copy and sync the files that the node has got."""
        node = self._cluster.nodes[-1]
        self._wait_for_replicas()
        self._cluster.lose_disk(node)
        with self._timed("rebuild"):
            _show_first_replica(node)
            self._wait_for_replicas()
        os.sync()
        size, self.figures["copy"] = _copy(node / "partitions", self._cluster.data.parent)
        _say("copy", f"{size / 1e6:,.0f} MB in {self.figures['copy']:.2f} s")

    def busy_rebuild(self) -> None:
        """Compare clients' latency before and during a rebuild. They stop early if it is long."""
        cluster, seconds = self._cluster, self._options.seconds
        traffic = self._items.traffic(cluster.endpoint)
        self._wait_for_replicas()
        before = uvloop.run(load.run(cluster.endpoint, load.for_seconds(traffic, seconds / 3), CLIENTS))
        self._show_latency("p99", before)

        async def beside_rebuild() -> load.Measured:
            is_rebuilt, source, done = cluster.catching_up(), load.for_seconds(traffic, seconds), False
            clients = asyncio.ensure_future(load.run(cluster.endpoint, lambda: None if done else source(), CLIENTS))
            while not (await asyncio.wait([clients], timeout=1.0))[0]:
                done = await asyncio.to_thread(is_rebuilt)
            return clients.result()

        cluster.lose_disk(node := cluster.nodes[-1])
        with self._timed("busy-rebuild"):
            _show_first_replica(node)
            self._show_latency("p99 rebuilding", uvloop.run(beside_rebuild()))
            self._wait_for_replicas()

    def busy_cut(self) -> None:
        """Cut the power while items are being overwritten at full speed."""
        cluster = self._cluster
        sent = uvloop.run(self._items.overwrite_until_cut(cluster.endpoint, self._options.seconds, cluster.cut_power))
        _say("overwritten", f"{sum(self._items.versions):,} items were acknowledged before the cut")
        self._recover("busy-cut", sent)

    def backup(self) -> None:
        """Back the table up to the archive."""
        with self._timed("backup"):
            arn = back_up(self._cluster.endpoint, self._items.table)
        self._backup = arn, copy.deepcopy(self._items)
        _say("", f"the archive takes {disk_bytes(self._cluster.data / 'archive').total() / 1e6:,.0f} MB")

    def split(self) -> None:
        """Split the largest partition, until its children serve."""
        with self._timed("split"):
            size_bytes = split_largest(self._cluster.client, self._items.table)
        _say("", f"the partition had {size_bytes / 1e6:,.0f} MB of items")
        self._check(self._items)

    def delete(self) -> None:
        """Delete nine tenths of the items, and measure the disk at rest."""
        with self._timed("delete"):
            uvloop.run(self._items.delete_nine_tenths(self._cluster.endpoint))
        self._wait_for_rest()
        self._show_disk("disk left")
        self._check(self._items)

    def restore(self) -> None:
        """Restore the backup to a new table."""
        assert self._backup is not None
        endpoint, (arn, items) = self._cluster.endpoint, self._backup
        items.table = "restored"
        with self._timed("restore"):
            call(endpoint, "RestoreTableFromBackup", {"BackupArn": arn, "TargetTableName": items.table})
            table = {"TableName": items.table}
            wait_until(lambda: call(endpoint, "DescribeTable", table)["Table"]["TableStatus"] == "ACTIVE", "a restore")
        self._check(items)

    @contextmanager
    def _timed(self, name: str) -> Iterator[None]:
        """Print the block's time, and what the processes used in it."""
        meter = self._cluster.meter
        meter.take_peaks()
        before, began = meter.totals(), time.monotonic()
        yield
        self.figures[name] = time.monotonic() - began
        used, peaks = meter.totals() - before, meter.take_peaks()
        self.figures[f"{name} heap"] = peaks[NODE, "heap"]

        def by_role(value: Callable[[str], str]) -> str:
            return " / ".join(map(value, ROLES))

        cpu = by_role(lambda role: f"{used[role, 'cpu']:.1f}")
        written = by_role(lambda role: f"{used[role, 'passed'] / 1e6:,.0f}")
        heap = by_role(lambda role: f"{peaks.get((role, 'heap'), 0) / 1e6:.0f}")
        _say(name, f"{self.figures[name]:.1f} s; CPU {cpu} s; wrote {written} MB; peak heap {heap} MB")
        _say("", reads_and_faults(used))

    def _start(self) -> None:
        self._cluster.start()
        wait_until(lambda: uvloop.run(self._items.are_served(self._cluster.endpoint)), "strong reads")

    def _recover(self, name: str, overwritten: Sequence[int] = ()) -> None:
        began = time.monotonic()
        with self._timed(name):
            self._start()
        self._wait_for_replicas()
        _say("", f"all replicas worked after {time.monotonic() - began:.1f} s")
        self._check(self._items, overwritten)

    def _wait_for_replicas(self) -> None:
        wait_until(self._cluster.catching_up(), "all replicas")

    def _check(self, items: Items, overwritten: Sequence[int] = ()) -> None:
        began = time.monotonic()
        uvloop.run(items.check(self._cluster.endpoint, overwritten))
        _say("", f"all {len(items.present):,} items are there (checked in {time.monotonic() - began:.1f} s)")

    def _wait_for_rest(self) -> None:
        cluster, idle_s = self._cluster, self._options.idle_seconds
        began = changed = time.monotonic()
        last = 0.0, 0, 0.0

        def is_at_rest() -> bool:
            nonlocal changed, last
            used, disk = cluster.meter.totals(), sum(disk_bytes(node).total() for node in cluster.nodes)
            now, limits = (used[NODE, "written"], disk, used[NODE, "cpu"]), (QUIET_BYTES, QUIET_BYTES, QUIET_CPU_S)
            if any(abs(new - old) > limit for new, old, limit in zip(now, last, limits, strict=True)):
                changed, last = time.monotonic(), now
            return time.monotonic() >= max(began + idle_s, changed + min(QUIET_S, idle_s))

        wait_until(is_at_rest, "the nodes to come to rest")

    def _show_disk(self, name: str) -> None:
        sizes: Counter[str] = max(map(disk_bytes, self._cluster.nodes), key=lambda each: each.total() - each["trash"])
        total = self.figures[name] = sizes.total() - sizes["trash"]
        parts = ", ".join(f"{part} {size / 1e6:,.0f}" for part, size in sizes.most_common() if size >= 1e6)
        _say(name, f"{total / 1e6:,.0f} MB without the trash, {total / self._bytes:.2f} x the loaded items: {parts}")

    def _show_latency(self, name: str, measured: load.Measured) -> None:
        self.figures[name] = measured.percentile(0.99)
        rate = f"{len(measured.latencies) / measured.seconds:,.0f} requests a second for {measured.seconds:.0f} s"
        slowest = f"the slowest took {1e3 * measured.percentile(1):.0f} ms"
        _say(name, f"{1e3 * self.figures[name]:.1f} ms at {rate}; {slowest}; {measured.errors} failed")


def _show_first_replica(node: Path) -> None:
    """Wait until an emptied node has begun to rebuild, and say how long that took."""
    began = time.monotonic()
    wait_for_first_replica(node)
    _say("", f"the empty node began its first replica after {time.monotonic() - began:.1f} s")


def _copy(folder: Path, scratch: Path) -> tuple[int, float]:
    """Copy and sync each of a folder's files. Return the bytes and the seconds."""
    size, seconds = 0, 0.0
    for path in files_in(folder):
        began = time.monotonic()
        try:
            with path.open("rb") as source, (scratch / "copy").open("wb") as target:
                shutil.copyfileobj(source, target, 1 << 20)
                target.flush()
                os.fsync(target.fileno())
                size += target.tell()
        except FileNotFoundError:  # the node has just replaced it
            continue
        seconds += time.monotonic() - began
        (scratch / "copy").unlink()
    return size, seconds


def _say(name: str, text: str) -> None:
    print(f"{name:15} {text}", flush=True)
