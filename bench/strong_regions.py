"""Strong tables across three regions of real processes: python -m bench.strong_regions [latency|throughput].

Exits with 1 if a request fails, or a median exceeds two round trips plus 25 ms.
"""

import argparse
import asyncio
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.error import HTTPError

from bench.harness.calls import CREATE_SECONDS, call, prepare
from bench.harness.load import Measured, for_seconds, run
from bench.harness.requests import WORKLOADS, Requests
from bench.harness.server import cpu_seconds, exiting_on_sigterm, running_cluster, settle
from trizone.faults import Faults
from trizone.toolkit.client import connect

REGIONS = ("us-east-1", "us-east-2", "us-west-2")
MODES = ("STRONG", "EVENTUAL")
"""Each names a table too."""
PARTS = ("latency", "throughput")
ALLOWANCE_S = 0.025
CONNECTIONS = 64
PUT = "put 1 KB"


@contextmanager
def three_regions(data: Path) -> Iterator[tuple[dict[str, str], list[int]]]:
    """The endpoints by region, and the ids of all processes."""
    endpoints, pids = {}, []
    with ExitStack() as stack:
        for region in REGIONS:
            options = ("--regions", ",".join(REGIONS), "--only", region, "--routers", "1")
            endpoints[region], more = stack.enter_context(running_cluster(data, options))
            pids += more
        yield endpoints, pids


def make_table(endpoints: dict[str, str], mode: str) -> None:
    """A table in all regions. An eventual one gets one replica at a time."""
    prepare(first := endpoints[REGIONS[0]], mode)
    for added in [REGIONS[1:]] if mode == "STRONG" else [[each] for each in REGIONS[1:]]:
        body = {"TableName": mode, "ReplicaUpdates": [{"Create": {"RegionName": each}} for each in added]}
        call(first, "UpdateTable", body | ({"MultiRegionConsistency": mode} if mode == "STRONG" else {}))
        joined, deadline = REGIONS[: REGIONS.index(added[-1]) + 1], time.monotonic() + CREATE_SECONDS
        while any(_active_replicas(endpoints[each], mode) < len(joined) - 1 for each in joined):
            if time.monotonic() > deadline:
                sys.exit("The replicas did not become active.")
            time.sleep(0.1)


def _active_replicas(endpoint: str, table: str) -> int:
    try:
        replicas = call(endpoint, "DescribeTable", {"TableName": table})["Table"].get("Replicas", ())
    except HTTPError:  # the table is not there yet
        return 0
    return sum(each["ReplicaStatus"] == "ACTIVE" for each in replicas)


def leader_of(data: Path) -> str:
    """The region that leads the strong table's journal, which serves already."""
    (journal,) = connect(data).links()[REGIONS[0]].journals
    return str(journal.leader)


def load(endpoint: str, table: str, workload: str, connections: int, seconds: float) -> Measured:
    """One closed-loop run."""
    requests = Requests(endpoint, table).workload(workload, WORKLOADS[workload])
    return asyncio.run(run(endpoint, for_seconds(requests, seconds), connections))


def latency(endpoints: dict[str, str], leader: str, round_trip_s: float, seconds: float) -> bool:
    """Print the latencies of one connection. Returns whether they meet the target."""
    is_met, limit = True, 2 * round_trip_s + ALLOWANCE_S
    for place, region in (("the leader's", leader), ("another", next(each for each in REGIONS if each != leader))):
        for workload in (PUT, "get strong"):
            measured = load(endpoints[region], "STRONG", workload, 1, seconds)
            median, tail = measured.percentile(0.5), measured.percentile(0.99)
            print(
                f"{workload} from {place} region: p50 {median * 1000:.0f} ms (limit {limit * 1000:.0f}), "
                f"p99 {tail * 1000:.0f} ms, {len(measured.latencies)} requests, {measured.errors} errors"
            )
            is_met &= median <= limit and not measured.errors
    return is_met


def throughput(endpoint: str, pids: Sequence[int], turns: int, seconds: float) -> bool:
    """Print the puts a second of both modes, which take turns. Returns whether all succeeded."""
    totals = {mode: Measured() for mode in MODES}
    cpu, backlog = dict.fromkeys(MODES, 0.0), dict.fromkeys(MODES, 0.0)
    for mode in MODES * turns:
        before = cpu_seconds(pids)
        totals[mode].add(load(endpoint, mode, PUT, CONNECTIONS, seconds))
        backlog[mode] += settle(pids)
        cpu[mode] += cpu_seconds(pids) - before
    rates = {mode: len(each.latencies) / each.seconds for mode, each in totals.items()}
    for mode, each in totals.items():
        print(
            f"{mode.lower()}: {rates[mode]:.0f} puts a second, p50 {each.percentile(0.5) * 1000:.0f} ms, "
            f"{cpu[mode] / max(1, len(each.latencies)) * 1000:.2f} ms of CPU per put in all regions, "
            f"busy for {backlog[mode] / turns:.1f} s after each turn, {each.errors} errors"
        )
    print(f"strong / eventual: {rates['STRONG'] / rates['EVENTUAL']:.2f}")
    return not any(each.errors for each in totals.values())


@exiting_on_sigterm()
def main() -> int:
    """Run the chosen parts, and return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m bench.strong_regions", description=__doc__)
    parser.add_argument("part", nargs="?", choices=PARTS, help="only this one")
    parser.add_argument("--round-trip", type=float, default=0.04, metavar="SECONDS", help="between regions (0.04)")
    parser.add_argument("--seconds", type=float, default=10.0, help="of each run (10)")
    parser.add_argument("--turns", type=int, default=3, help="of each mode (3)")
    options, is_met = parser.parse_args(), True
    with ExitStack() as stack:
        data = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="trizone-bench-")), "data")
        endpoints, pids = stack.enter_context(three_regions(data))
        for mode in MODES[:1] if options.part == "latency" else MODES:
            make_table(endpoints, mode)
        for region, endpoint in endpoints.items():
            Faults(endpoint, ("bench", "bench"), region).region_latency(options.round_trip)
            load(endpoint, "STRONG", PUT, 1, 0.2)  # opens the streams
        leader = leader_of(data)
        if options.part != "throughput":
            is_met &= latency(endpoints, leader, options.round_trip, options.seconds)
        if options.part != "latency":
            is_met &= throughput(endpoints[leader], pids, options.turns, options.seconds)
    return int(not is_met)


if __name__ == "__main__":
    sys.exit(main())
