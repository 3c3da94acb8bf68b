"""Draws what a seed has: a few kinds of faults, lowered thresholds, and the features that they are to meet."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Final

from tests.simulation.faults import keys
from tests.simulation.faults.lasting import LASTING
from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.storm import Features, Plan
from tests.simulation.swarm.thresholds import LOWERED

CAUSES: Final = (
    *("damaged page", "damaged page", "damaged page", "aimed page damage", "lost stores", "lost stores"),
    *("restored disk", "wiped disk", "flipped bit in a row", "flipped bit in the log", "power loss", "clean stop"),
)
"""Faults that start a recovery."""
OBSTACLES: Final = (
    *("aimed EIO", "aimed EIO", "aimed EIO", "aimed ENOSPC", "aimed ENOSPC", "aimed crash", "aimed snapshot damage"),
    *("full stores", "failing stores", "failing disk"),
)
"""Faults that get in its way."""
OF_AUTO_ADMIN: Final = ("full or failing auto-admin", "full or failing auto-admin", "wiped auto-admin")


@dataclass(frozen=True)
class SwarmPlan(Plan):
    """`lasting` is a key of `LASTING`, and `thresholds` are keys of `LOWERED`."""

    seconds: float = 3.0
    clients: int = 2
    think: tuple[float, float] = (0.02, 0.2)
    pause: tuple[float, float] = (0.05, 0.6)
    lasting: str = "dead nodes"
    thresholds: tuple[str, ...] = ()
    log_replicas: bool = False
    """Whether a node of the largest zone is down from before the storm, so that log replicas stand in."""

    def __str__(self) -> str:
        notes = {"log replicas": self.log_replicas, "encrypted": self.encrypted, "at first plain": self.plain_seconds}
        return ", ".join([*self.thresholds, *filter(notes.get, notes), *self.weights, f"lasting {self.lasting}"])


def draw_swarm(seed: int) -> SwarmPlan:
    """Return the plan of a seed. Odd ones are encrypted."""
    random, encrypted = Random(f"{seed}/swarm"), bool(seed % 2)
    groups = (
        (CAUSES, 1),
        (OBSTACLES, 0.9),
        (DEFAULT_WEIGHTS, 0.6),
        (OF_AUTO_ADMIN, 0.2),
        (keys.KINDS, 0.4 * encrypted),
    )
    kinds = [random.choice(list(group)) for group, chance in groups if random.random() < chance]
    log_replicas = random.random() < 0.15
    return SwarmPlan(
        weights=dict.fromkeys(kinds, 1.0),
        shape=_draw_shape(random, log_replicas=log_replicas),
        features=Features(*(random.random() < chance for chance in (0.1, 0.2, 0.15))),
        encrypted=encrypted,
        plain_seconds=random.uniform(0.2, 1.5) if encrypted and random.random() < 0.3 else 0.0,
        lasting=random.choice(["dead nodes", *LASTING]),
        thresholds=tuple(name for name in LOWERED if random.random() < 0.6),
        log_replicas=log_replicas,
    )


def _draw_shape(random: Random, *, log_replicas: bool) -> Shape:
    zones = [3 if log_replicas else random.choice((1, 1, 1, 1, 2)), 1, 1]
    random.shuffle(zones)
    settings = {
        "log_segment_bytes": 32 << 10,
        "log_bytes_max": 960 << 10,
        "log_keep_seconds": random.choice((0.2, 0.2, 5.0)),
        "snapshot_log_bytes": random.choice((2 << 10, 8 << 10)),
        "snapshot_bytes_per_second": random.choice((1 << 20, 4 << 20)),
        "scrub_interval": random.choice((2.0, 5.0)),
        "second_follower_delay": random.choice((0.0, 0.02)),
    }
    return Shape(
        zones=tuple(zones),
        partitions=random.choice((1, 1, 1, 2)),
        auto_admins=random.choice((1, 1, 1, 1, 3)),
        settings=settings,
        split_pause=random.choice((None, None, (0.3, 2.0))),
    )
