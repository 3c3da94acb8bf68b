"""Gives the servers the same loads in turns, and takes the figures of each turn."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from bench.gigabytes.cluster import RunningCluster
from bench.gigabytes.jobs import back_up, rebuild_follower, split_largest
from bench.harness.server import cpu_seconds, machine_cpu_seconds
from bench.steady.generating import Sample, Trace, generating, latencies
from bench.steady.items import TABLE
from bench.steady.loads import Load
from bench.steady.servers import Server, Version, filled_etcd, filled_trizone

STORES = {"small": 4_000, "large": 200_000}
"""Their items. One partition of the second is far above `large_store_bytes`, and still fits in memory."""
KINDS = ("get", "put")
PERCENTILES = {"p50": 0.5, "p99": 0.99, "max": 1.0}
WARM_UP_S = 0.5
JOB_POLL_S = 0.5
"""Asking more often whether a job has ended would itself delay requests."""
JOBS: dict[str, Callable[[RunningCluster], object]] = {
    "backup": lambda cluster: back_up(cluster.endpoint, TABLE, JOB_POLL_S),
    "rebuild": lambda cluster: rebuild_follower(cluster, TABLE, JOB_POLL_S),
    "split": lambda cluster: split_largest(cluster.client, TABLE, JOB_POLL_S),
}


@dataclass(frozen=True)
class Plan:
    """The servers and the sizes of a comparison. `etcd` is the path of its program, if it takes part."""

    versions: Sequence[Version]
    etcd: str | None
    mode: str
    items: int
    loads: Sequence[Load]
    rounds: int
    seconds: float
    partitions: int = 1


class Turn(NamedTuple):
    """One server under one load. `phase` is empty, or says how it lies to a job. Rounds count from 1."""

    server: str
    load: Load
    phase: str
    round: int
    figures: dict[str, float]
    samples: list[Sample]


type _Phases = dict[str, Callable[[], object]]


class _Reading(NamedTuple):
    at: float
    server_cpu_s: float
    generator_cpu_s: float
    machine_cpu_s: float


def measure(plan: Plan) -> Iterator[Turn]:
    """Start all servers, and yield the turns of each load. The order alternates, so that drift affects all alike."""
    with _running(plan) as servers:
        for load in plan.loads:
            for number in range(1, plan.rounds + 1):
                for server in servers if number % 2 else reversed(servers):
                    yield from _turns(server, plan, load, number, {"": partial(time.sleep, plan.seconds)})


def measure_beside(plan: Plan, job: str) -> Iterator[Turn]:
    """Yield the turns before and beside a job. Each job gets a new cluster, since it changes its own."""
    for load in plan.loads:
        for number in range(1, plan.rounds + 1):
            for version in plan.versions if number % 2 else reversed(plan.versions):
                with filled_trizone(version, plan.mode, plan.items, plan.partitions) as server:
                    assert server.cluster is not None
                    phases: _Phases = {
                        f"before a {job}": partial(time.sleep, plan.seconds),
                        f"beside a {job}": partial(JOBS[job], server.cluster),
                    }
                    turns = _turns(server, plan, load, number, phases)
                yield from turns


@contextmanager
def _running(plan: Plan) -> Iterator[list[Server]]:
    starts = [filled_trizone(version, plan.mode, plan.items, plan.partitions) for version in plan.versions]
    if plan.etcd:
        starts.append(filled_etcd(plan.etcd, plan.mode, plan.items))
    with ExitStack() as stack:
        yield [stack.enter_context(start) for start in starts]


def _turns(server: Server, plan: Plan, load: Load, number: int, phases: _Phases) -> list[Turn]:
    """Send one unbroken load while the phases run, and return a turn for each."""
    server.warm()
    with generating([*server.flags(), f"-seed={number}"], server.items, plan.items, load, WARM_UP_S) as trace:
        readings = [_read(server, trace)]
        for run_phase in phases.values():
            run_phase()
            readings.append(_read(server, trace))
    turns = []
    for phase, first, last in zip(phases, readings, readings[1:], strict=False):
        samples = trace.due_between(first.at, last.at)
        turns.append(Turn(server.name, load, phase, number, _figures(trace, samples, load, first, last), samples))
    return turns


def _read(server: Server, trace: Trace) -> _Reading:
    return _Reading(time.monotonic(), server.cpu_seconds(), cpu_seconds([trace.pid]), machine_cpu_seconds())


def _figures(trace: Trace, samples: list[Sample], load: Load, first: _Reading, last: _Reading) -> dict[str, float]:
    """Return a turn's figures. Its rate counts the answers that came in time, so it falls if the server lags."""
    seconds = last.at - first.at
    figures = {
        f"{kind} {name}, ms": 1e3 * latencies(samples, kind).percentile(fraction)
        for kind, share in zip(KINDS, (load.gets, load.puts), strict=True)
        if share
        for name, fraction in PERCENTILES.items()
    }
    cores = (last.server_cpu_s - first.server_cpu_s) / seconds
    generator_cores = (last.generator_cpu_s - first.generator_cpu_s) / seconds
    machine_cores = (last.machine_cpu_s - first.machine_cpu_s) / seconds
    return figures | {
        "cores": cores,
        "generator's cores": generator_cores,
        "other programs' cores": max(0.0, machine_cores - cores - generator_cores),
        "answers a second": len(trace.answered_between(first.at, last.at)) / seconds,
        "retried": sum(bool(each.refusals or each.reconnections) for each in samples),
        "seconds": seconds,
    }
