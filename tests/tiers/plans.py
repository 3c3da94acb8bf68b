"""The stages of each tier."""

import os
import sys
from typing import NamedTuple

CORES = min(8, len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1)
PYTEST = (sys.executable, "-m", "pytest")
COMPUTING = ("tests/simulation", "tests/property", "tests/tidy")
"""These suites never depend on real time, so they can take whatever CPU the others leave."""
INDEPENDENT = (*COMPUTING, "tests/unit")
"""The tests of these suites run in any order and process."""
CLUSTERS = ("tests/chaos", "tests/released", "tests/integration", "tests/conformance")
BY_TEST = (f"-n{CORES}", "--dist=worksteal")
BY_FILE = (f"-n{CORES // 2 + 2}", "--dist=loadfile", "--no-loadscope-reorder")
"""A file stays in one process, so that its tests can share a cluster. They often wait, so two cores take three."""


class Stage(NamedTuple):
    """One run of pytest. A `background` stage runs beside the later ones, at a low priority."""

    name: str
    command: tuple[str, ...]
    background: bool = False
    favoured: bool = False
    """Whether its tests start so many services that they need a larger share of the CPU."""


def standard() -> list[Stage]:
    return _stages(CLUSTERS, "-m", "not extended and not slow", "--hypothesis-profile=quick")


def extended() -> list[Stage]:
    return _stages(CLUSTERS, "-m", "extended and not slow", "--hypothesis-profile=quick")


def full() -> list[Stage]:
    computing, clusters, unit = _stages((*CLUSTERS, "tests/clients"))
    return [computing, clusters._replace(favoured=True), unit, Stage("containers", ("tools/test-compose", "-m", ""))]


def soak(now: float, minutes: float) -> list[Stage]:
    """Endurance runs measure, so they run alone. Time that a stage does not need goes to the next one."""

    def until(share: float) -> tuple[str, ...]:
        return (*PYTEST, "-m", "soak", f"--deadline={now + 60 * minutes * share}")

    sweep = "tests/simulation/test_sweep.py"
    return [
        Stage("endurance", (*until(0.55), *CLUSTERS, "tests/unit")),
        Stage("fixed seeds", (*until(0.8), *COMPUTING, f"--deselect={sweep}", *BY_TEST)),
        Stage("fresh seeds", (*until(1), sweep)),
    ]


def _stages(clusters: tuple[str, ...], *options: str) -> list[Stage]:
    return [
        Stage("simulation, property and tidy", (*PYTEST, *COMPUTING, *BY_TEST, *options), background=True),
        Stage("clusters", (*PYTEST, *clusters, *BY_FILE, *options)),
        Stage("unit", (*PYTEST, "tests/unit", *BY_TEST, *options)),
    ]
