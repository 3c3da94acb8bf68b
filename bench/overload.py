"""Raises the load far past what a cluster can serve: python -m bench.overload

Each kind of request runs at 16, 128 and 1,000 connections, which send again at once, also after a refusal. Meanwhile
one more client reads an item of another table. Exits with 1 if a target is missed. With --against, it compares each
kind's peak with that of another commit instead, at the few connections that an older one survives.
"""

import argparse
import json
import re
import resource
import shlex
import statistics
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from math import inf
from pathlib import Path
from typing import NamedTuple
from urllib.request import urlopen

import uvloop

from bench.harness.busy import busy_core
from bench.harness.flood import Flooded, drained_rate, flood, probe
from bench.harness.overload_kinds import FILLING, KINDS, load_tables, other_get, requests_of
from bench.harness.server import exiting_on_sigterm, impairments, started_cluster
from bench.pairs import checked_out

LEVEL_MIN = 0.8
PEAK_MIN = 0.9
OTHER_P99_MAX_S = 0.5
MEGABYTES_MAX = 600
RECOVERY_S = 2.0
NORMAL_MARGIN_S = 0.05
"""Latency is normal again if it is within this and a factor of three of what it was before the load."""
LIGHT_CONNECTIONS = 128
PEAK_CONNECTIONS = (
    ((*FILLING, "scan", "large-partiql", "records"), 8),
    (("large-get", "large-batch-get", "batch-get", "large-query", "large-scan"), 32),
)
"""Where the rate of each kind has levelled off, and release 288832b has not collapsed."""
TURN_S = 1.0


class Step(NamedTuple):
    """One kind at one number of connections. `before` and `after` are the seconds of one such request on its own."""

    flooded: Flooded
    before: float
    after: float
    megabytes: float
    elections: int
    is_impaired: bool = False
    """Whether a node has been impaired so far."""


class Cluster:
    """A running cluster with the tables of all kinds."""

    def __init__(self, endpoint: str, pids: list[int], data: Path) -> None:
        self._endpoint, self._pids, self._data = endpoint.rstrip("/"), pids, data
        load_tables(self._endpoint)

    def step(self, kind: str, connections: int, seconds: float) -> Step:
        """Flood the cluster, and look at it afterwards."""
        requests, other = requests_of(kind, self._endpoint), other_get(self._endpoint)
        before, elections = uvloop.run(probe(self._endpoint, requests, other)), self._elections()
        peak = [0.0]

        def watch() -> None:
            peak[0] = max(peak[0], *map(_megabytes, self._pids))

        flooded = uvloop.run(flood(self._endpoint, requests, other, connections, seconds, watch))
        after = uvloop.run(probe(self._endpoint, requests, other, RECOVERY_S))
        return Step(flooded, before, after, peak[0], self._elections() - elections, bool(impairments(self._data)))

    def rate(self, kind: str, connections: int) -> float:
        """Successful requests a second in one turn, after which all are answered."""
        return uvloop.run(drained_rate(self._endpoint, requests_of(kind, self._endpoint), connections, TURN_S))

    def _elections(self) -> int:
        processes = json.loads((self._data / "run.json").read_text())["processes"]
        pages = [urlopen(f"http://{each['metrics']}/metrics", timeout=30).read().decode() for each in processes]
        won = re.findall(r"^trizone_storagenode_elections_won_total (\S+)", "\n".join(pages), re.MULTILINE)
        assert won, "no storage node has told its elections"
        return int(sum(map(float, won)))


def _megabytes(pid: int) -> float:
    """Anonymous resident memory. Mapped pages of LMDB's files belong to the page cache."""
    found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    assert found, f"process {pid} has ended"
    return int(found[1]) / 1024


@contextmanager
def _cluster(arguments: str, source: Path | None = None) -> Iterator[Cluster]:
    with started_cluster(shlex.split(arguments), source) as started:
        yield Cluster(*started)


def misses(steps: Sequence[Step]) -> list[str]:
    """The targets that one kind has missed. Rates below the peak's number of connections are not overload."""
    rates = [step.flooded.rate for step in steps]
    peak = max(rates)
    failed = {
        "level": min(rates[rates.index(peak) :]) < LEVEL_MIN * peak or not peak,
        "other table": any(step.flooded.other_p99 >= OTHER_P99_MAX_S for step in steps),
        "memory": any(step.megabytes > MEGABYTES_MAX for step in steps),
        "election": any(step.elections for step in steps),
        "impaired node": any(step.is_impaired for step in steps),
        "recovery": any(not step.after <= 3 * step.before + NORMAL_MARGIN_S < inf for step in steps),
    }
    return [target for target, missed in failed.items() if missed]


def _peak_ratio(kind: str, source: Path, options: argparse.Namespace) -> float:
    """The peak of this checkout by that of `source`. They take turns, since a machine's speed drifts."""
    connections = next((count for kinds, count in PEAK_CONNECTIONS if kind in kinds), LIGHT_CONNECTIONS)
    ratios = []
    with _cluster(options.up, source) as old, _cluster(options.up) as new:
        for turn in range(options.turns):
            rates = {side: side.rate(kind, connections) for side in ((old, new) if turn % 2 else (new, old))}
            ratios.append(rates[new] / rates[old] if rates[old] else inf)
    return statistics.median(ratios)


def _compare(kind: str, source: Path, options: argparse.Namespace) -> bool:
    ratio = _peak_ratio(kind, source, options)
    print(f"{kind:18}peak {ratio:.2f} x that of {options.against}{' MISSED' * (ratio < PEAK_MIN)}", flush=True)
    return ratio >= PEAK_MIN


def _combined(rounds: Sequence[Step]) -> Step:
    """The median rate, and the worst of everything else."""
    flooded = [step.flooded for step in rounds]
    slowest = max(rounds, key=lambda step: step.after - 3 * step.before)
    return Step(
        Flooded(
            statistics.median(each.rate for each in flooded),
            sum(each.refused for each in flooded),
            max(each.other_p99 for each in flooded),
        ),
        slowest.before,
        slowest.after,
        max(step.megabytes for step in rounds),
        sum(step.elections for step in rounds),
        any(step.is_impaired for step in rounds),
    )


def _measure(kind: str, options: argparse.Namespace) -> bool:
    rounds: dict[int, list[Step]] = {connections: [] for connections in options.connections}
    order = [each for turn in range(options.rounds) for each in options.connections[:: -1 if turn % 2 else 1]]
    for some in [[each] for each in order] if kind in FILLING else [order]:
        with _cluster(options.up) as cluster:
            for connections in some:
                rounds[connections].append(cluster.step(kind, connections, options.seconds))
    steps = [_combined(rounds[connections]) for connections in options.connections]
    peak = max(step.flooded.rate for step in steps) or 1
    for connections, (flooded, before, after, megabytes, elections, _) in zip(options.connections, steps, strict=True):
        print(
            f"{kind:18}{connections:6}{flooded.rate:9.1f}{flooded.rate / peak:7.2f}{flooded.refused:8}"
            f"{1000 * flooded.other_p99:8.0f}{megabytes:6.0f}{elections:10}{1000 * before:8.0f}{1000 * after:7.0f}",
            flush=True,
        )
    if missed := misses(steps):
        print(f"{'':18}MISSED: {', '.join(missed)}", flush=True)
    return not missed


@exiting_on_sigterm()
def main() -> None:
    """Read the options, measure, and print a few lines for each kind."""
    parser = argparse.ArgumentParser(prog="python -m bench.overload", description=__doc__)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--connections", nargs="+", type=int, default=[16, 128, 1000])
    parser.add_argument("--seconds", type=float, default=3.0, help="per measurement, after one of warm-up (3)")
    parser.add_argument("--rounds", type=int, default=1, help="measure in turns, if the machine's speed drifts (1)")
    parser.add_argument("--busy-core", action="store_true", help="keep one core busy with another process")
    parser.add_argument("--against", metavar="COMMIT", help="compare the peaks with those of this commit")
    parser.add_argument("--turns", type=int, default=5, help="of that comparison (5)")
    parser.add_argument("--up", default="", metavar="FLAGS", help="flags of trizone up")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with ExitStack() as stack:
        if options.busy_core:
            stack.enter_context(busy_core())
        if options.against:
            source = checked_out(options.against, Path(stack.enter_context(tempfile.TemporaryDirectory())), parser)
            met = [_compare(kind, source, options) for kind in options.kinds]
        else:
            print(f"{'':18}{'conn.':>6}{'per s':>9}{'/peak':>7}{'refused':>8}{'p99 ms':>8}{'MB':>6}", end="")
            print(f"{'elections':>10}{'before':>8}{'after':>7}")
            met = [_measure(kind, options) for kind in options.kinds]
    sys.exit(0 if all(met) else 1)


if __name__ == "__main__":
    main()
