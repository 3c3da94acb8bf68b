"""What a run has measured, as it is saved and shown, and the limits that it must keep. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from bench.gigabytes.ratios import Ratio

DISK_MAX = 2.2
"""A node's disk as a multiple of the items, outside of splits and compactions."""
CPU_GROWTH_MAX, HEAP_GROWTH_MAX = 1.5, 2.0
"""From a smaller run to a larger one: a step's CPU for each GB, and a node's heap."""


class StepRecord(msgspec.Struct, frozen=True):
    """One step. The CPU is that of all processes, the heap and disk are the peaks of the largest node.

    `lasting_disk_bytes` omits snapshots and staged copies. The reads and writes are those of the whole device.
    `elections` counts every new epoch of the partition, so hand-overs too.
    """

    item_bytes: int
    seconds: float
    cpu_seconds: float
    heap_bytes: float
    disk_bytes: int
    lasting_disk_bytes: int
    disk_reads: int
    disk_writes: int
    gets_per_second: float
    puts_per_second: float
    get_p99_seconds: float
    put_p99_seconds: float
    reconnections: int
    elections: int

    def __str__(self) -> str:
        return (
            f"{self.seconds:,.1f} s; CPU {self.cpu_seconds:,.1f} s; heap {self.heap_bytes / 1e6:,.0f} MB; "
            f"disk {self.lasting_disk_bytes / self.item_bytes:.2f} x the items, and with copies "
            f"{self.disk_bytes / self.item_bytes:.2f} x; {self.disk_reads:,} reads, {self.disk_writes:,} writes; "
            f"{self.gets_per_second:,.0f} gets and {self.puts_per_second:,.0f} puts a second, "
            f"p99 {1e3 * self.get_p99_seconds:,.1f} and {1e3 * self.put_p99_seconds:,.1f} ms; "
            f"{self.reconnections} reconnections; {self.elections} elections"
        )


class RunRecord(msgspec.Struct):
    """The finished steps of a run, by name."""

    partition_bytes: int
    steps: dict[str, StepRecord] = {}


def limits(steps: Mapping[str, StepRecord], smaller: Mapping[str, StepRecord]) -> Iterator[Ratio]:
    """Yield each limit of these steps, and of their growth from those of a smaller run."""
    for name, step in steps.items():
        if name != "kill":
            yield Ratio(f"{name}: elections", step.elections, 0)
        if name != "split":
            yield Ratio(f"{name}: disk / items", step.lasting_disk_bytes / step.item_bytes, DISK_MAX)
        if small := smaller.get(name):
            growth = step.cpu_seconds / step.item_bytes / (small.cpu_seconds / small.item_bytes)
            yield Ratio(f"{name}: CPU for a GB / the smaller run's", growth, CPU_GROWTH_MAX)
            yield Ratio(f"{name}: heap / the smaller run's", step.heap_bytes / small.heap_bytes, HEAP_GROWTH_MAX)
