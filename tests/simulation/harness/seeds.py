"""Which seeds the tests run: those that ever showed a violation, and fresh ones with every commit."""

import os
import subprocess
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from tests.support.sources import HAS_GIT, ROOT

STORM_FAILED: Final = (
    *(102, 1013, 2055, 3065, 3069, 3089, 3108, 4012, 4032, 4042, 10063, 10090, 10098, 10139, 10168, 10184),
    *(20169, 20176, 20225, 20248, 20359, 20381, 20438, 20442, 20463, 20555, 20578, 20624, 20645, 20657, 20692),
    *(20755, 20807, 20829, 20882, 20923, 20936, 20997, 30186, 30338, 30371, 30572, 30642, 30777, 30959, 31217),
    *(31272, 31366, 31515, 40053, 60629, 60717, 60809, 60868, 100189, 100195, 110110, 200361),
    *(300538, 300571, 500173, 720079, 54495338202, 27476439204, 76616544200, 1230022),
)
"""Seeds of `make sim` that showed a violation. What each of them found has a test of its own too: a change of the code
under test, or of the faults, makes another run of the same seed."""

REGIONS_FAILED: Final = (6, 37)
"""The same for `make sim ARGS="--scenario regions"`."""
HEALING_FAILED: Final = (152,)
"""The same for the scenario `healing`."""

STRONG_FAILED: Final = (75, 188, 213, 910130, 920062)
"""The same for `--scenario strong`."""

SPLITS_FAILED: Final = (810011,)
"""The same for `--scenario splits`."""

TRIGGERS_FAILED: Final = (297859865000, 359463160100)
"""The same for `--scenario triggers`."""

VECTORS_FAILED: Final = (4, 820043)
"""The same for `--scenario vectors`."""

ENCRYPTION_FAILED: Final = (820077, 840079, 920134)
"""The same for `--scenario encryption`."""

OVERLOAD_FAILED: Final = (860156,)
"""The same for `--scenario overload`."""

LAZY_FAILED: Final = (45, 121, 124, 241)
"""The same for `--scenario lazy`."""

SWARM_FAILED: Final = (
    22, 58, 95, 148, 156, 254, 278, 327, 1021, 1035, 20037, 20095, 20353, 920264, 920289, 266336131301,
)  # fmt: skip
"""The same for `--scenario swarm`."""

_FAILED_PLAIN: Final = frozenset((*STORM_FAILED[: STORM_FAILED.index(27476439204) + 1], 37))
"""These failed before there was encryption, and keep their runs."""

_FAILED_UNPAUSED: Final = frozenset(
    (
        *STORM_FAILED[: STORM_FAILED.index(1230022) + 1],
        *STRONG_FAILED[: STRONG_FAILED.index(920062) + 1],
        *SWARM_FAILED[: SWARM_FAILED.index(266336131301) + 1],
    )
)
"""These failed in storms that paused no machine, and keep their faults."""

_SEED_VARIABLE: Final = "TRIZONE_FRESH_SEED"
_FRESH_FROM: Final = 1_000_000


def for_seed[Plan](plan: Plan, seed: int) -> Plan:
    """The plan, with encryption for half of the seeds: the odd ones."""
    return replace(plan, encrypted=True) if seed % 2 and seed not in _FAILED_PLAIN else plan


def with_pauses(weights: Mapping[str, float], seed: int, share: float = 0.1) -> Mapping[str, float]:
    """Return the weights of faults, with pauses of whole machines added as this share of them."""
    if seed in _FAILED_UNPAUSED:
        return weights
    added = sum(weights.values()) * share / (1 - share)
    return {**weights, "paused server": 0.75 * added, "paused machine": 0.25 * added}


def fresh_seeds(count: int) -> range:
    """Seeds that hardly any run before had, and all processes of this one have.

    They follow from the commit, so that a commit's outcome is the same everywhere. A source archive always has the
    same ones. The environment variable TRIZONE_FRESH_SEED names another first seed.
    """
    given = os.environ.get(_SEED_VARIABLE)
    if given:
        return range(int(given), int(given) + count)
    commit = (
        HAS_GIT and subprocess.run(["git", "rev-parse", "--revs-only", "HEAD"], cwd=ROOT, capture_output=True).stdout
    )
    number = int(commit[:8], 16) if commit else 0
    first = _FRESH_FROM + number * 100
    return range(first, first + count)
