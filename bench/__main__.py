"""`make bench`: requests per second, latency, and CPU per request over all processes of a cluster.

Starts a cluster of its own with the defaults, and then as it is deployed, with 3 and with 100 partitions. Or it
measures one that runs: --url URL --pids 1,2,3. Client and cluster share the machine.
"busiest" is the CPU of the process that takes most of it, which is what limits a cluster whose cores are free.
"""

import argparse
import sys
import uuid
from collections.abc import Sequence

import uvloop

from bench.harness.calls import call, prepare
from bench.harness.load import Measured, all_of, counts, for_seconds, run
from bench.harness.modes import MANY_PARTITIONS, MODES, add_modes, with_partitions
from bench.harness.requests import ANSWER_CHECKS, WORKLOADS, Requests
from bench.harness.server import cpu_by_process, exiting_on_sigterm

LOAD_CONNECTIONS = 16
WARM_UP_S = 0.5
PARTITIONS_BY_MODE = {"default": [3], "deployed": [3, MANY_PARTITIONS]}


async def measure(
    requests: Requests, workload: str, connections: int, seconds: float, pids: list[int]
) -> tuple[Measured, list[float]]:
    """Warm up, then run one workload. Also returns each process's CPU seconds."""
    stream = requests.workload(workload, WORKLOADS[workload])
    await run(requests.endpoint, for_seconds(stream, WARM_UP_S), connections)
    before: list[float] = []
    timed = for_seconds(stream, seconds, lambda: before.extend(cpu_by_process(pids)))
    measured = await run(requests.endpoint, timed, connections, ANSWER_CHECKS.get(WORKLOADS[workload]))
    return measured, [after - then for after, then in zip(cpu_by_process(pids), before, strict=True)]


def row(workload: str, connections: int, measured: Measured, cpu: Sequence[float]) -> str:
    """A line of the table. `cpu`: seconds by process, empty if that is not known."""
    answers = len(measured.latencies)
    known = cpu and answers
    cost = f"{1e6 * sum(cpu) / answers:7.0f} {1e6 * max(cpu) / answers:7.0f}" if known else "      -       -"
    return (
        f"{workload:14} {connections:4} {answers / measured.seconds:9,.0f} {1e3 * measured.percentile(0.5):8.2f}"
        f" {1e3 * measured.percentile(0.99):8.2f} {cost} {measured.errors:6}"
    )


async def bench(endpoint: str, pids: list[int], connections: list[int], seconds: float) -> None:
    """Load a table, measure the workloads, print a table, drop the table."""
    table = f"bench-{uuid.uuid4()}"
    requests = Requests(endpoint, table)
    prepare(endpoint, table)
    try:
        loaded = await run(endpoint, all_of(requests.loading()), LOAD_CONNECTIONS)
        if loaded.errors:
            sys.exit(f"{loaded.errors} of the items could not be loaded.")
        print("workload       conn     req/s   p50 ms   p99 ms  CPU µs busiest errors")
        for workload in WORKLOADS:
            for count in connections:
                measured, cpu = await measure(requests, workload, count, seconds, pids)
                print(row(workload, count, measured, cpu), flush=True)
    finally:
        call(endpoint, "DeleteTable", {"TableName": table})


@exiting_on_sigterm()
def main() -> None:
    """Read the options and measure."""
    parser = argparse.ArgumentParser(prog="make bench", description=__doc__)
    parser.add_argument("--url", help="measure a cluster that runs already")
    parser.add_argument("--pids", default="", help="its processes, for the CPU per request: 1,2,3")
    parser.add_argument("--connections", type=counts, default="1,16,64", help="(1,16,64)")
    parser.add_argument("--seconds", type=float, default=5.0, help="per measurement (5)")
    parser.add_argument("--leaders", choices=("spread", "gathered"), help="of a cluster of its own (as trizone up)")
    parser.add_argument("--routers", default="1", help="of a cluster of its own (1)")
    parser.add_argument("--nodes-per-zone", default="1", help="of a cluster of its own (1)")
    parser.add_argument("--partitions", type=counts, help="of a table in a cluster of its own (3; deployed: 3,100)")
    add_modes(parser)
    options = parser.parse_args()
    pids = [int(pid) for pid in options.pids.split(",") if pid]
    own = ["--routers", options.routers, "--nodes-per-zone", options.nodes_per_zone]
    own += ["--leaders", options.leaders] if options.leaders else []
    if options.url:
        uvloop.run(bench(options.url.rstrip("/"), pids, options.connections, options.seconds))
        return
    for mode in options.modes:
        for count in options.partitions or PARTITIONS_BY_MODE[mode]:
            with MODES[mode]([*own, *with_partitions(count)]) as (endpoint, processes, _):
                print(f"\n{mode} mode, partitions: {count}")
                uvloop.run(bench(endpoint.rstrip("/"), processes, options.connections, options.seconds))


if __name__ == "__main__":
    main()
