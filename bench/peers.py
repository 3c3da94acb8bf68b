"""`make bench-peers`: Trizone beside other servers of DynamoDB's API, in turns, on this machine.

It measures requests a second, with Trizone's defaults and as it is deployed. `bench.steady` compares with etcd.
"""

import argparse
import time
import uuid
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import uvloop

from bench.__main__ import LOAD_CONNECTIONS
from bench.comparison import COMPARISON, TABLE_WORKLOADS
from bench.harness.calls import call, prepare
from bench.harness.load import Measured, all_of, for_seconds, run
from bench.harness.modes import MODES, add_modes
from bench.harness.peer_servers import PEERS, install, started
from bench.harness.requests import ANSWER_CHECKS, Requests
from bench.harness.results import Results
from bench.harness.server import cpu_by_process, cpu_seconds, exiting_on_sigterm, settle

OURS = "trizone"
OURS_DEPLOYED = "trizone deployed"
NAME_BY_MODE = {"default": OURS, "deployed": OURS_DEPLOYED}
INDEXED = "put, two indexes"
WITH_OWN_TABLE = {
    INDEXED: "two-indexes-put",
    "put, eight indexes": "eight-indexes-put",
    "nested: put": "nested-put",
    "nested: conditional update": "nested-update",
    "nested: scan, equality filter": "nested-filter",
    "nested: scan, range filter": "nested-range",
    "nested: scan, projection": "nested-projection",
}
"""The rows that come from `TABLE_WORKLOADS`."""
SCAN_CONNECTIONS = 4
"""A peer can take 0.3 s for a page, so more connections would keep it busy long after its turn."""
WARM_UP_S = 0.3
FAILED_SHARE_MAX = 0.05
"""More failures are reported. A few percent of the transactions conflict by chance."""


class Server(NamedTuple):
    """`load` sends requests to it, and has the arguments of `run`."""

    endpoint: str
    pids: list[int]
    load: Callable[[str, Callable[[], bytes | None], int], Coroutine[Any, Any, Measured]] = run


@contextmanager
def running(clusters: Mapping[str, Sequence[str]], peers: Sequence[str] = ()) -> Iterator[dict[str, Server]]:
    """Clusters with these flags of `trizone up`, and peers, by name. `OURS_DEPLOYED` has the deployed mode."""
    if peers:
        install()
    with ExitStack() as stack:
        servers = {}
        for name, flags in clusters.items():
            start = MODES["deployed" if name == OURS_DEPLOYED else "default"]
            endpoint, pids, data = stack.enter_context(start(flags))
            servers[name] = Server(endpoint.rstrip("/"), pids)
        for peer in PEERS:
            if peer.name in peers:
                folder = data.parent / peer.name.replace(" ", "-")
                servers[peer.name] = Server(*stack.enter_context(started(peer, folder)))
        yield servers


def rates(options: argparse.Namespace) -> Results:
    """Every workload on every server."""
    results = Results("requests a second", tuple(NAME_BY_MODE[mode] for mode in options.modes))
    with running(dict.fromkeys(results.subjects, ()), options.peers) as servers:
        compare(results, servers, options.workloads, options)
    return results


def compare(
    results: Results, servers: Mapping[str, Server], workloads: Sequence[str], options: argparse.Namespace
) -> None:
    """Load a table on each server, and add the rates of the workloads to `results`."""
    tables = _loaded_tables(servers)
    for workload in dict.fromkeys(workloads):
        turns = {workload: min(options.connections, SCAN_CONNECTIONS) if "scan" in workload else options.connections}
        if workload == INDEXED:
            turns[f"{workload}, 1 connection"] = 1
        indexes: list[tuple[str, str]] = []
        if table := WITH_OWN_TABLE.get(workload):
            requests = {name: TABLE_WORKLOADS[table].start(each.endpoint, table) for name, each in servers.items()}
            indexes = [(table, index) for index in TABLE_WORKLOADS[table].indexes]
        else:
            requests = {name: made.workload(workload, COMPARISON[workload]) for name, made in tables.items()}
        _measure_in_turns(results, _checked(servers, workload), requests, turns, options, indexes)


def _checked(servers: Mapping[str, Server], workload: str) -> dict[str, Server]:
    """Return these servers of DynamoDB's API with a load that checks the workload's answers."""
    accept = ANSWER_CHECKS.get(COMPARISON[workload]) if workload in COMPARISON else None
    return {name: server._replace(load=partial(run, accept=accept)) for name, server in servers.items()}


def _loaded_tables(servers: Mapping[str, Server]) -> dict[str, Requests]:
    tables = {name: Requests(server.endpoint, f"bench-{uuid.uuid4()}") for name, server in servers.items()}
    for made in tables.values():
        prepare(made.endpoint, made.table)
        uvloop.run(run(made.endpoint, all_of(made.loading()), LOAD_CONNECTIONS))
    return tables


def _measure_in_turns(
    results: Results,
    servers: Mapping[str, Server],
    requests: Mapping[str, Iterator[bytes]],
    turns: Mapping[str, int],
    options: argparse.Namespace,
    indexes: Sequence[tuple[str, str]] = (),
) -> None:
    """Add all rounds of one workload. `turns` has the number of connections for each row."""
    for row, connections in turns.items():
        print(f"measuring {row}", flush=True)
        for _ in range(options.rounds):
            for name, server in servers.items():
                rate, details = _measure(server, requests[name], connections, options.seconds, indexes)
                if rate and details["errors"] > FAILED_SHARE_MAX * rate * options.seconds:
                    results.warnings.append(f"{row}, {name}: {details['errors']} requests of a round failed.")
                results.add(name, {row: rate})
                results.details.append({"workload": row, "server": name, **details})


def _measure(
    server: Server, requests: Iterator[bytes], connections: int, seconds: float, indexes: Sequence[tuple[str, str]]
) -> tuple[float, dict[str, float]]:
    """Successful requests a second, and the other figures. The time includes updating the `indexes`."""
    uvloop.run(server.load(server.endpoint, for_seconds(requests, WARM_UP_S), connections))
    _index_lag(server, indexes)
    before: list[float] = []
    timed = for_seconds(requests, seconds, lambda: before.extend(cpu_by_process(server.pids)))
    measured = uvloop.run(server.load(server.endpoint, timed, connections))
    lag = _index_lag(server, indexes)
    settling = settle(server.pids)
    answers = len(measured.latencies)
    return answers / (measured.seconds + lag), {
        "connections": connections,
        "p50_ms": round(1e3 * measured.percentile(0.5), 2),
        "p99_ms": round(1e3 * measured.percentile(0.99), 2),
        "cpu_us": round(1e6 * (cpu_seconds(server.pids) - sum(before)) / answers, 1) if answers else 0.0,
        "errors": measured.errors,
        "index_lag_s": round(lag, 3),
        "settle_s": round(settling, 1),
    }


def _index_lag(server: Server, indexes: Sequence[tuple[str, str]]) -> float:
    """The seconds until each (table, index) has all writes. A read of Trizone's waits for that, for up to a second."""
    began = time.monotonic()
    for table, index in indexes:
        waited = 1.0
        while waited >= 1.0:
            asked = time.monotonic()
            call(server.endpoint, "Scan", {"TableName": table, "IndexName": index, "Limit": 1})
            waited = time.monotonic() - asked
    return time.monotonic() - began


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make bench-peers", description=__doc__)
    peers, workloads = [peer.name for peer in PEERS], [*COMPARISON, *WITH_OWN_TABLE]
    parser.add_argument("--workloads", nargs="+", choices=workloads, default=workloads, help="(all)")
    parser.add_argument("--peers", type=lambda text: text.split(","), default=peers, help=f"({','.join(peers)})")
    parser.add_argument("--connections", type=int, default=64, help="(64)")
    parser.add_argument("--seconds", type=float, default=3.0, help="per measurement of a rate (3)")
    parser.add_argument("--rounds", type=int, default=3, help="(3)")
    parser.add_argument("--out", default="bench/results/peers", help="how the names of the files start")
    add_modes(parser)
    options = parser.parse_args()
    if unknown := set(options.peers) - set(peers):
        parser.error(f"there is no peer {min(unknown)!r}; the peers are {', '.join(peers)}")
    if min(options.rounds, options.connections, options.seconds) <= 0:
        parser.error("--rounds, --connections and --seconds must be above 0")
    return options


@exiting_on_sigterm()
def main() -> None:
    """Measure, and write the files."""
    options = _arguments()
    results = rates(options)
    results.write(Path(options.out))
    print(f"\n{results.tables()}", flush=True)


if __name__ == "__main__":
    main()
