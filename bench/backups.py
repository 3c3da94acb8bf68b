"""What point-in-time recovery costs a PutItem of 1 KB.

python -m bench.backups [--seconds N]
"""

import argparse
import asyncio
from collections.abc import Iterator

from bench.harness import load
from bench.harness.requests import WORKLOADS, Requests, create_table
from bench.harness.server import cpu_seconds, started_cluster
from trizone.toolkit.client import connect
from trizone.toolkit.client.router_client import RouterClient

CONNECTIONS = 16
ROUNDS = 3


def main() -> None:
    """Print one line for each measurement."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=3.0, help="of each round of puts")
    options = parser.parse_args()
    with started_cluster([]) as (endpoint, pids, data), connect(data).api() as client:
        _recovery_cost(client, endpoint, pids, options.seconds)


def _puts(requests: Requests) -> Iterator[bytes]:
    return requests.workload("put", WORKLOADS["put 1 KB"])


def _recovery_cost(client: RouterClient, endpoint: str, pids: list[int], seconds: float) -> None:
    """Write to a table with recovery and to one without, in turns."""
    results = {name: load.Measured() for name in ("plain", "recovery")}
    cpu = dict.fromkeys(results, 0.0)
    for name in results:
        client.call("CreateTable", **create_table(name))
    enabled = {"PointInTimeRecoveryEnabled": True}
    client.call("UpdateContinuousBackups", TableName="recovery", PointInTimeRecoverySpecification=enabled)
    for name in ROUNDS * list(results):
        puts, before = _puts(Requests(endpoint, name)), cpu_seconds(pids)
        results[name].add(asyncio.run(load.run(endpoint, load.for_seconds(puts, seconds), CONNECTIONS)))
        client.call("DescribeContinuousBackups", TableName=name)  # archives the rest
        cpu[name] += cpu_seconds(pids) - before
    for name, result in results.items():
        print(f"puts, {name} table: {_shown(result)}, CPU {cpu[name] / len(result.latencies) * 1e6:.0f} µs each")


def _shown(result: load.Measured) -> str:
    rate = len(result.latencies) / result.seconds
    return f"{rate:.0f}/s, p99 {result.percentile(0.99) * 1000:.1f} ms, {result.errors} errors"


if __name__ == "__main__":
    main()
