"""The two passes over the cases: one for their CPU, and one for the time for which they hold event loops."""

import sys
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from bench.harness.server import run_files
from bench.harness.turns import recorded
from bench.width.cases import PLAIN
from bench.width.clusters import CaseError, RunningCluster, Setup, running
from bench.width.trial import Case, Pace

ONE_AT_A_TIME = Pace(seconds=60.0, connections=1, requests_max=3, warm_up=0)
"""No request precedes these, so that the first of a process counts too."""
ROLES = ("router", "storagenode", "autoadmin", "replicator", "cache")


@dataclass
class Costs:
    """A case's CPU seconds for each unit in every round: by version and size, and those of its plain request."""

    sizes: tuple[int, ...]
    by_version: dict[str, dict[int, list[float]]] = field(
        default_factory=lambda: defaultdict(lambda: defaultdict(list))
    )
    plain: list[float] = field(default_factory=list)


class Holds(NamedTuple):
    """The CPU seconds of each role's longest turn, and the functions of the longest callback."""

    by_role: dict[str, float]
    functions: str


@dataclass
class Run:
    """The cases of a run. A case that fails is reported and added to `failed`, and the others go on."""

    cases: Sequence[Case]
    seed: int
    failed: list[str] = field(default_factory=list)

    def costs(self, sources: Mapping[str, Path], pace: Pace, rounds: int) -> Iterator[tuple[Case, Costs]]:
        """Measure the versions in turns. The first version's default cluster also takes the plain requests."""
        with running(Setup.DEFAULT, next(iter(sources.values()))) as default:
            for setup, cases in self._by_setup():
                with ExitStack() as stack:
                    clusters = {
                        version: default
                        if setup is Setup.DEFAULT and position == 0
                        else stack.enter_context(running(setup, source))
                        for position, (version, source) in enumerate(sources.items())
                    }
                    yield from self._each(cases, partial(self._costs_of, clusters, default, pace, rounds))

    def holds(self, source: Path, folder: Path) -> Iterator[tuple[Case, Holds]]:
        """Run each case's largest input on new clusters, whose services must record their turns in `folder`."""
        for setup, cases in self._by_setup():
            with running(setup, source) as cluster:
                yield from self._each(cases, partial(self._holds_of, cluster, folder))

    def _by_setup(self) -> Iterator[tuple[Setup, Iterator[Case]]]:
        return groupby(sorted(self.cases, key=lambda case: case.setup.value), lambda case: case.setup)

    def _each[T](self, cases: Iterator[Case], measure: Callable[[Case], T]) -> Iterator[tuple[Case, T]]:
        for case in cases:
            try:
                yield case, measure(case)
            except (CaseError, OSError) as error:
                print(f"{case.name} failed: {error}", file=sys.stderr, flush=True)
                self.failed.append(case.name)

    def _costs_of(
        self, clusters: dict[str, RunningCluster], default: RunningCluster, pace: Pace, rounds: int, case: Case
    ) -> Costs:
        """Measure the plain request right beside the case, because a machine's speed changes within minutes."""

        def cost(measured: Case, cluster: RunningCluster, size: int) -> float:
            sample = measured.sample(cluster, size, self.seed, pace)
            return sample.cpu_s / sample.units

        costs = Costs(case.sizes(self.seed))
        for number in range(rounds):
            for size in costs.sizes:
                for version in reversed(clusters) if number % 2 else clusters:
                    costs.by_version[version][size].append(cost(case, clusters[version], size))
            costs.plain.append(cost(PLAIN[case.plain], default, 0))
        return costs

    def _holds_of(self, cluster: RunningCluster, folder: Path, case: Case) -> Holds:
        sample = case.sample(cluster, case.sizes(self.seed)[-1], self.seed, ONE_AT_A_TIME)
        roles = {process["name"]: process["role"] for run in run_files(cluster.data) for process in run["processes"]}
        found = recorded(folder, sample.began, sample.ended)
        return _longest([(seconds, roles[name], callback) for name, records in found for seconds, callback in records])


def _longest(records: list[tuple[float, str, str]]) -> Holds:
    """Sum up the probe's records, each of which has CPU seconds, a role, and a callback's name or "" for a turn."""
    by_role = {role: max((seconds for seconds, its, _ in records if its == role), default=0.0) for role in ROLES}
    return Holds(by_role, next((callback for _, _, callback in sorted(records, reverse=True) if callback), ""))
