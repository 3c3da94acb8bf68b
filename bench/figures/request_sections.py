"""The sections on requests: their rate and cost, and the same beside the emulators. All use `bench.peers`."""

import subprocess
from argparse import Namespace
from typing import Any

from bench import peers
from bench.figures.record import Figures, UnavailableError
from bench.figures.sizes import Size
from bench.harness import peer_servers
from bench.harness.modes import MANY_PARTITIONS, MODES, with_partitions
from bench.harness.requests import BATCH_GET_KEYS
from bench.harness.results import Results

GET, PUT = "get strong", "put 1 KB"
READS = (GET, "query of 20", "nested: scan, range filter")
WRITES = (PUT, "batch of 25", "transact 2", peers.INDEXED)
COMPARED = (*READS, *WRITES)
OTHER_GETS = ("get projected", *(f"batch get {count}" for count in BATCH_GET_KEYS))
OWN = ("get eventual", *OTHER_GETS, *READS, "update ADD", *WRITES)
"""Heavy writes come last, so that the upkeep which they leave behind does not count for lighter requests."""
ON_MANY_PARTITIONS = (GET, *OTHER_GETS, "query of 20", PUT, "transact 2")
EMULATORS = {"dynalite memory": "dynalite@", "roto memory": "roto-aws=="}
"""With the prefix of each one's pinned package."""


def measure_requests(size: Size) -> Figures:
    """Measure rate, CPU and latency in both modes. A column is named by its mode and figure."""
    loaded, alone = Results("", ()), Results("", ())
    with peers.running(dict.fromkeys(peers.NAME_BY_MODE.values(), ())) as servers:
        peers.compare(alone, servers, (GET, PUT), _options(size, connections=1))
        peers.compare(loaded, servers, OWN, _options(size))
    figures = Figures(notes=loaded.warnings + alone.warnings)
    _add_costs(figures, loaded, "")
    _add_costs(figures, alone, ", 1 connection")
    return figures


def measure_partitions(size: Size) -> Figures:
    """Measure rate and CPU in the deployed mode, on a table of many partitions."""
    results = Results("", ())
    with peers.running({peers.OURS_DEPLOYED: with_partitions(MANY_PARTITIONS)}) as servers:
        peers.compare(results, servers, ON_MANY_PARTITIONS, _options(size))
    figures = Figures(notes=results.warnings)
    _add_costs(figures, results, "")
    return figures


def measure_emulators(size: Size) -> Figures:
    """Measure the rates of the default mode and of the emulators, by server."""
    if size.is_tiny and not peer_servers.are_installed():
        raise UnavailableError("the emulators are not installed")
    try:
        peer_servers.install()
    except (OSError, subprocess.CalledProcessError) as error:
        raise UnavailableError("pip or npm could not install the emulators") from error
    options = _options(size, modes=["default"], peers=list(EMULATORS), workloads=COMPARED, seconds=size.headline_s)
    results = peers.rates(options)
    rounds = {
        row: {_with_version(server): rates for server, rates in found.items()} for row, found in results.rounds.items()
    }
    return Figures(rounds, results.warnings)


def _options(size: Size, **changes: object) -> Namespace:
    usual = {"modes": list(MODES), "connections": size.connections, "seconds": size.rate_s, "rounds": size.rounds}
    return Namespace(**(usual | changes))


def _add_costs(figures: Figures, results: Results, suffix: str) -> None:
    mode_by_name = {name: mode for mode, name in peers.NAME_BY_MODE.items()}
    for row, found in results.rounds.items():
        figures.rounds[row + suffix] = {f"{mode_by_name[server]} rate": rates for server, rates in found.items()}
    details: list[dict[str, Any]] = results.details
    for each in details:
        mode = mode_by_name[each["server"]]
        costs = {f"{mode} {name}": each[name] for name in ("cpu_us", "p50_ms", "p99_ms")}
        figures.add(each["workload"] + suffix, costs)


def _with_version(server: str) -> str:
    if not (prefix := EMULATORS.get(server)):
        return server
    packages = (*peer_servers.NODE_PACKAGES, *peer_servers.PYTHON_PACKAGES)
    (version,) = (package.removeprefix(prefix) for package in packages if package.startswith(prefix))
    return f"{server.split()[0]} {version}"
