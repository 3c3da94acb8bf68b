"""The stages of each tier."""

import os
import sys
from collections.abc import Iterable
from random import Random
from typing import NamedTuple

CORES = min(8, len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1)
PYTEST = (sys.executable, "-m", "pytest")
FEW_EXAMPLES = "--hypothesis-profile=quick"
COMPUTING = ("tests/simulation", "tests/property", "tests/tidy")
"""These suites never depend on real time, so they can take whatever CPU the others leave."""
INDEPENDENT = (*COMPUTING, "tests/unit")
"""The tests of these suites run in any order and process."""
CLUSTERS = ("tests/chaos", "tests/released", "tests/integration", "tests/conformance")
REAL_TIME = (*CLUSTERS, "tests/unit")
BY_TEST = (f"-n{CORES}", "--dist=worksteal")
BY_FILE = (f"-n{CORES // 2 + 2}", "--dist=loadfile", "--no-loadscope-reorder")
"""A file stays in one process, so that its tests can share a cluster. They often wait, so two cores take three."""
SLICES = 32
"""With so many, a slice of the rotation takes two to five minutes on two cores."""
ROUNDS, ROUND_S = 2, 15
"""How often new tests are repeated, and for how long a round starts further ones."""


class Stage(NamedTuple):
    """One run of pytest. A `background` stage runs beside the later ones, at a low priority."""

    name: str
    command: tuple[str, ...]
    background: bool = False
    favoured: bool = False
    """Whether its tests start so many services that they need a larger share of the CPU."""
    alone: bool = False
    """Whether it waits for the background stages. Their low priority means nothing to processes in other cgroups."""


def standard() -> list[Stage]:
    return _stages(CLUSTERS, "-m", "not extended and not slow", FEW_EXAMPLES)


def extended() -> list[Stage]:
    return _stages(CLUSTERS, "-m", "extended and not slow", FEW_EXAMPLES)


def rotation(chosen: str) -> list[Stage]:
    """pytest-split slices each stage by its own durations. Slow tests start many processes, so a core takes one."""
    split = () if chosen == "all" else (f"--splits={SLICES}", f"--group={chosen}")
    pytest = (*PYTEST, FEW_EXAMPLES, "--cases=rotating", *split, "--clean-durations")
    computing = (*pytest, "--durations-path=tests/data/durations/computing.json", *COMPUTING, *BY_TEST)
    real_time = (*pytest, "--durations-path=tests/data/durations/real_time.json", *REAL_TIME, *BY_FILE, f"-n{CORES}")
    return [
        Stage("simulation, property and tidy", computing, background=True),
        Stage("clusters and unit", real_time, favoured=True),
    ]


def repetitions(tests: Iterable[tuple[str, str]], seed: str) -> list[Stage]:
    """Repeat a quick case of these functions, given by file and name. The seed decides which files fit into a round."""
    chosen = sorted((file, name) for file, name in tests if file.startswith(REAL_TIME))
    Random(seed).shuffle(chosen)
    files = dict.fromkeys(file for file, _ in chosen)
    selection = ("-k", " or ".join(name for _, name in chosen), "-m", "not slow", "--cases=first")
    command = (*PYTEST, *files, *selection, FEW_EXAMPLES, f"--stop-after={ROUND_S}")
    return [Stage(f"round {number + 1} beside a busy core", command) for number in range(ROUNDS) if chosen]


def full() -> list[Stage]:
    computing, clusters, unit = _stages((*CLUSTERS, "tests/clients"))
    containers = Stage("containers", ("tools/test-compose", "-m", ""), alone=True)
    return [computing, clusters._replace(favoured=True), unit, containers]


def soak(now: float, minutes: float) -> list[Stage]:
    """Endurance runs measure, so they run alone. Time that a stage does not need goes to the next one."""

    def until(share: float) -> tuple[str, ...]:
        return (*PYTEST, "-m", "soak", f"--deadline={now + 60 * minutes * share}")

    sweep = "tests/simulation/test_sweep.py"
    return [
        Stage("endurance", (*until(0.55), *REAL_TIME)),
        Stage("fixed seeds", (*until(0.8), *COMPUTING, f"--deselect={sweep}", *BY_TEST)),
        Stage("fresh seeds", (*until(1), sweep)),
    ]


def _stages(clusters: tuple[str, ...], *options: str) -> list[Stage]:
    return [
        Stage("simulation, property and tidy", (*PYTEST, *COMPUTING, *BY_TEST, *options), background=True),
        Stage("clusters", (*PYTEST, *clusters, *BY_FILE, *options)),
        Stage("unit", (*PYTEST, "tests/unit", *BY_TEST, *options)),
    ]
