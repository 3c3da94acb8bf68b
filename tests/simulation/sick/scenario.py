"""Nodes fall sick, recover and are killed while clients work. Then one stays sick, and the cluster must be live."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Final

from tests.simulation.checkers.liveness import Bounds, liveness_violations
from tests.simulation.checkers.replicas import all_served, describe
from tests.simulation.faults.sickness import GRACE_S, SICKNESSES, Sickness, busiest
from tests.simulation.faults.storm import Storm
from tests.simulation.harness.shape import SEGMENT_BYTES, Shape
from tests.simulation.scenarios.scenario import MOVED_SECONDS, Failed, Outcome, run_scenario
from tests.simulation.scenarios.storm import Features, ItemScenario, Plan
from tests.support.waiting import until

KILLS: Final = ("kill node", "kill node", "power loss", "clean stop", "kill router", "kill auto-admin")
BOUT_S: Final = (1.0, 8.0)
"""How long a sickness lasts during the storm: some end before they are noticed, and some after."""


@dataclass(frozen=True)
class SickPlan(Plan):
    """`lasting` is a key of `SICKNESSES`, or empty for no lasting fault. Those of `weights` may be such keys too."""

    seconds: float = 12.0
    clients: int = 2
    think: tuple[float, float] = (0.05, 0.4)
    pause: tuple[float, float] = (0.5, 3.0)
    lasting: str = "disk hangs"


def draw_sick(seed: int) -> SickPlan:
    """Return the plan of a seed: three kinds of sickness and one or two kinds of kills, on three or four nodes."""
    random = Random(f"{seed}/sick")
    zones = [random.choice((1, 1, 2)), 1, 1]
    random.shuffle(zones)
    settings = {"log_segment_bytes": SEGMENT_BYTES, "second_follower_delay": random.choice((0.0, 0.02))}
    shape = Shape(tuple(zones), random.choice((1, 2, 3)), replace_after=random.choice((5.0, 300.0)), settings=settings)
    kinds = [*random.sample(list(SICKNESSES), 3), *random.sample(KILLS, 2)]
    return SickPlan(
        weights=dict.fromkeys(kinds, 1.0),
        shape=shape,
        features=Features(indexed=random.random() < 0.2),
        lasting=random.choice(list(SICKNESSES)),
    )


def run_sick(seed: int, plan: SickPlan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    plan = plan or draw_sick(seed)
    outcome = run_scenario(lambda: SickScenario(seed, plan)).outcome()
    about = f"{outcome.about}; {'; '.join(plan.weights)}; lasting: {plan.lasting}"
    return replace(outcome, about=about, scenario="sick")


class SickScenario(ItemScenario):
    _plan: SickPlan
    faults: Mapping[str, Sickness] = SICKNESSES
    bout_s = BOUT_S

    def __init__(self, seed: int, plan: SickPlan) -> None:
        super().__init__(seed, plan)
        self._bouts = 0
        self.storm.add_kinds({name: partial(self._bout, sickness) for name, sickness in self.faults.items()})

    async def _bout(self, sickness: Sickness, storm: Storm) -> None:
        """Let a node be sick for a while, but no longer than the storm."""
        node = storm.random.choice((busiest(self.cluster.nodes), storm.node()))
        self.cluster.trace.note(f"{node.name} falls sick")
        self._bouts += 1
        async with sickness(self.cluster, node):
            await until(lambda: storm.over, storm.random.uniform(*self.bout_s), step=0.1)
        self._bouts -= 1
        self.cluster.trace.note(f"{node.name} recovers")

    async def disturb(self) -> None:
        """Run the storm, and then the lasting fault. The clients work through both, so both are in the history."""
        cluster, lasting = self.cluster, self._plan.lasting
        await super().disturb()
        await self.storm.heal()
        if not await until(lambda: not self._bouts and all_served(cluster), MOVED_SECONDS, step=0.1):
            raise Failed(f"not all is served after the storm:\n{describe(cluster)}")
        if not lasting:
            return
        node = busiest(cluster.nodes)
        self.storm.counts[f"lasting {lasting}"] += 1
        cluster.trace.note(f"lasting fault of {node.name}: {lasting}")
        async with SICKNESSES[lasting](cluster, node):
            if found := await liveness_violations(cluster, Bounds(grace_s=GRACE_S)):
                self.violations += [f"while {node.name} has the fault {lasting!r}:", *found]

    async def settled(self, seconds: float) -> None:
        """A node that was sick may have been replaced, so equal replicas may take as long as a move."""
        await super().settled(max(seconds, MOVED_SECONDS))
