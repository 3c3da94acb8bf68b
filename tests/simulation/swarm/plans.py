"""Draws what a seed has: a few kinds of faults, lowered thresholds, and the features that they are to meet."""

from dataclasses import dataclass, replace
from random import Random
from typing import Final

from tests.simulation.faults import keys
from tests.simulation.faults.sickness import SICKNESSES
from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.seeds import SWARM_FAILED, with_pauses
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.storm import Features, Plan
from tests.simulation.swarm.thresholds import LOWERED

CAUSES: Final = (
    *("damaged page", "damaged page", "damaged page", "aimed page damage", "lost stores", "lost stores"),
    *("restored disk", "wiped disk", "flipped bit in a row", "flipped bit in the log", "power loss", "clean stop"),
    *("aimed page damage", "damaged checkpoint", "split a node from the others", "wiped disk"),
)
"""Faults that start a recovery."""
OBSTACLES: Final = (
    *(
        "aimed EIO",
        "aimed EIO",
        "aimed EIO",
        "aimed ENOSPC",
        "aimed ENOSPC",
        "aimed crash",
    ),
    *("full stores", "failing stores", "failing disk", "aimed stop", "aimed page damage"),
)
"""Faults that get in its way."""
ENCRYPTING_S: Final = 2.0
"""A storm lasts so much longer if all processes restart in it to get a key service."""
OF_AUTO_ADMIN: Final = ("full or failing auto-admin", "full or failing auto-admin", "wiped auto-admin")
SICK_SHARE: Final = 0.3
"""Of the seeds, those whose lasting fault is a sick node."""
PAUSED_SHARE: Final = 0.3
"""Of the seeds, those that also pause machines."""
_KEEP_THEIR_FAULT: Final = SWARM_FAILED[: SWARM_FAILED.index(20353) + 1]
"""These failed beside dead nodes or wrong clocks."""


@dataclass(frozen=True)
class SwarmPlan(Plan):
    """`lasting` is a key of `LASTING`, and `thresholds` are keys of `LOWERED`."""

    seconds: float = 3.0
    clients: int = 2
    think: tuple[float, float] = (0.02, 0.2)
    pause: tuple[float, float] = (0.05, 0.6)
    lasting: str = "dead nodes"
    thresholds: tuple[str, ...] = ()
    focus: str = ""
    """A word in the names of the code that aimed faults prefer."""
    other_tables: bool = False
    """Whether tables are created and deleted during the storm."""
    log_replicas: bool = False
    """Whether a node of the largest zone is down from before the storm, so that log replicas stand in."""

    def __str__(self) -> str:
        notes = {"log replicas": self.log_replicas, "encrypted": self.encrypted, "at first plain": self.plain_seconds}
        notes |= {"other tables": self.other_tables, f"focus on {self.focus}": self.focus}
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
    plan = SwarmPlan(
        weights=dict.fromkeys(kinds, 1.0),
        shape=_draw_shape(random, log_replicas=log_replicas),
        features=Features(*(random.random() < chance for chance in (0.1, 0.2, 0.15, 0.08))),
        encrypted=encrypted,
        plain_seconds=random.uniform(0.1, 0.6) if encrypted and random.random() < 0.3 else 0.0,
        lasting=random.choice(("dead nodes", "dead nodes", "wrong clocks")),
        thresholds=tuple(name for name in LOWERED if random.random() < 0.6),
        other_tables=random.random() < 0.15,
        log_replicas=log_replicas,
    )
    if Random(f"{seed}/pauses").random() < PAUSED_SHARE:
        plan = replace(plan, weights=with_pauses(plan.weights, seed, share=0.3))
    seconds = plan.seconds + (ENCRYPTING_S if plan.plain_seconds else 0)
    plan = replace(plan, seconds=seconds, focus=random.choice(["", *_focuses(plan)]))
    if random.random() < SICK_SHARE and seed not in _KEEP_THEIR_FAULT:
        return replace(plan, lasting=random.choice(list(SICKNESSES)))
    return plan


def _focuses(plan: SwarmPlan) -> list[str]:
    """Return words for the rare work that this plan causes."""
    caused = {
        "encrypt": plan.plain_seconds,
        "split": plan.shape.split_pause,
        "compact": "compaction" in plan.thresholds,
        "grow": "map growth" in plan.thresholds,
        "retire": plan.other_tables,
        "young": plan.other_tables,
        "close": "clean stop" in plan.weights,
        "source": plan.weights.keys() & {"wiped disk", "restored disk", "lost stores"},
        "install": plan.weights.keys() & {"wiped disk", "restored disk", "lost stores"},
        "repair": "damaged page" in plan.weights,
    }
    return list(filter(caused.get, caused))


def _draw_shape(random: Random, *, log_replicas: bool) -> Shape:
    zones = [3 if log_replicas else random.choice((1, 1, 1, 1, 2)), 1, 1]
    random.shuffle(zones)
    settings = {
        "log_segment_bytes": 32 << 10,
        "log_bytes_max": 960 << 10,
        "log_keep_seconds": random.choice((0.2, 0.2, 5.0)),
        "snapshot_bytes_per_second": random.choice((256 << 10, 1 << 20, 4 << 20)),
        "scrub_interval": random.choice((2.0, 3.0)),
        "scrub_bytes_per_second": random.choice((512 << 10, 32 << 20)),
        "second_follower_delay": random.choice((0.0, 0.02)),
    }
    return Shape(
        zones=tuple(zones),
        partitions=random.choice((1, 1, 1, 2)),
        auto_admins=random.choice((1, 1, 1, 1, 3)),
        settings=settings,
        split_pause=random.choice((None, None, (0.3, 2.0))),
    )
