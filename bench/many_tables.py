"""CreateTable in a cluster with many tables and in one with few, in turns: python -m bench.many_tables"""

import argparse
import statistics
import time
from contextlib import ExitStack

from bench.harness.requests import create_table
from bench.harness.server import cpu_seconds, exiting_on_sigterm, settle, started_cluster
from trizone.toolkit.client import connect
from trizone.toolkit.client.router_client import RouterClient

TURN_TABLES = 10


@exiting_on_sigterm()
def main() -> None:
    """Print one line for each size."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", type=int, nargs="+", default=[50, 1_500])
    parser.add_argument("--rounds", type=int, default=20)
    options = parser.parse_args()
    with ExitStack() as stack:
        clusters = []
        for count in options.tables:
            _, pids, data = stack.enter_context(started_cluster([]))
            clusters.append((client := stack.enter_context(connect(data).api()), pids, list[float](), list[float]()))
            _create(client, [f"table-{number}" for number in range(count)])
        names = [f"new-{number}" for number in range(TURN_TABLES)]
        for _ in range(options.rounds):
            for client, pids, seconds, cpu in clusters:
                settle([pid for each in clusters for pid in each[1]])
                before = cpu_seconds(pids)
                seconds.extend(_create(client, names))
                cpu.append((cpu_seconds(pids) - before) / TURN_TABLES)
                for name in names:
                    client.call("DeleteTable", TableName=name)
    first = statistics.median(clusters[0][2])
    for count, (_, _, seconds, cpu) in zip(options.tables, clusters, strict=True):
        median, mean = statistics.median(seconds), statistics.mean(seconds)
        print(
            f"{count:,} tables: median {median * 1e3:.1f} ms ({median / first:.2f} x), mean {mean * 1e3:.1f} ms, "
            f"CPU of all processes {statistics.mean(cpu) * 1e3:.1f} ms"
        )


def _create(client: RouterClient, names: list[str]) -> list[float]:
    seconds = []
    for name in names:
        began = time.perf_counter()
        client.call("CreateTable", **create_table(name))
        seconds.append(time.perf_counter() - began)
        assert client.call("DescribeTable", TableName=name)["Table"]["TableStatus"] == "ACTIVE"
    return seconds


if __name__ == "__main__":
    main()
