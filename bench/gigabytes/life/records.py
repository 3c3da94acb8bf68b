"""What a run has measured, as it is saved and shown, and the limits that it must keep. Pure."""

from collections.abc import Iterator, Mapping

import msgspec

from bench.gigabytes.ratios import Ratio

DISK_MAX = 2.2
"""A node's disk as a multiple of the items, outside of splits."""
STALL_S = 3.0
"""No request may take longer, unless all processes were killed."""
CPU_GROWTH_MAX, HEAP_GROWTH_MAX = 1.5, 2.0
"""From a smaller run to a larger one: a step's CPU for each GB, and a node's heap."""


class StepRecord(msgspec.Struct, frozen=True):
    """One step. The CPU is that of all processes, the heap and disk are the peaks of the largest node.

    The reads and writes are those of the whole device. The last three counts include the check that follows the step.
    `elections` counts every new epoch, so hand-overs too, and `mismatches` the damage that scrubs have found.
    A step that `is_resumed` was interrupted, and its figures cover only the rest. `rounds` is how often the step has
    done its work: a scrub lasts until the slowest node has checked all rows, and the others begin again meanwhile.
    """

    item_bytes: int
    seconds: float
    cpu_seconds: float
    heap_bytes: float
    disk_bytes: int
    disk_reads: int
    disk_writes: int
    gets_per_second: float
    puts_per_second: float
    get_p99_seconds: float
    put_p99_seconds: float
    slowest_seconds: float
    retried: int
    elections: int
    restarts: int
    mismatches: int
    is_resumed: bool = False
    rounds: float = 1.0

    def __str__(self) -> str:
        rounds = "" if self.rounds == 1 else f" for {self.rounds:.2f} rounds"
        return (
            f"{self.seconds:,.1f} s; CPU {self.cpu_seconds:,.1f} s{rounds}; heap {self.heap_bytes / 1e6:,.0f} MB; "
            f"disk {self.disk_bytes / self.item_bytes:.2f} x the items; "
            f"{self.disk_reads:,} reads, {self.disk_writes:,} writes; "
            f"{self.gets_per_second:,.0f} gets and {self.puts_per_second:,.0f} puts a second, "
            f"p99 {1e3 * self.get_p99_seconds:,.1f} and {1e3 * self.put_p99_seconds:,.1f} ms, "
            f"slowest {1e3 * self.slowest_seconds:,.0f} ms; {self.retried} retried; "
            f"{self.elections} elections{'; only the rest after an interruption' if self.is_resumed else ''}"
        )


class RunRecord(msgspec.Struct):
    """The finished steps of a run, by name. `begun` names a step that has begun and not finished."""

    partition_bytes: int
    steps: dict[str, StepRecord] = {}
    begun: str = ""


def limits(steps: Mapping[str, StepRecord], smaller: Mapping[str, StepRecord]) -> Iterator[Ratio]:
    """Yield each limit of these steps, and of their growth from those of a smaller run."""
    for name, step in steps.items():
        yield Ratio(f"{name}: mismatches", step.mismatches, 0)
        if name != "kill":
            yield Ratio(f"{name}: elections", step.elections, 0)
            yield Ratio(f"{name}: restarts", step.restarts, 1 if name == "rebuild" else 0)
            yield Ratio(f"{name}: retried", step.retried, 0)
            yield Ratio(f"{name}: slowest request / a second", step.slowest_seconds, STALL_S)
        if name != "split":
            yield Ratio(f"{name}: disk / items", step.disk_bytes / step.item_bytes, DISK_MAX)
        if (small := smaller.get(name)) and not (small.is_resumed or step.is_resumed):
            unit, cost = ("request", _cpu_for_a_request) if name == "serve" else ("GB", _cpu_for_a_byte)
            yield Ratio(f"{name}: CPU for a {unit} / the smaller run's", cost(step) / cost(small), CPU_GROWTH_MAX)
            yield Ratio(f"{name}: heap / the smaller run's", step.heap_bytes / small.heap_bytes, HEAP_GROWTH_MAX)


def _cpu_for_a_byte(step: StepRecord) -> float:
    return step.cpu_seconds / (step.item_bytes * step.rounds)


def _cpu_for_a_request(step: StepRecord) -> float:
    return step.cpu_seconds / (step.seconds * (step.gets_per_second + step.puts_per_second))
