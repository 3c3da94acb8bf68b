"""Links of nodes fail and recover, and processes are killed, while clients work and another table gets large items."""

import asyncio
from dataclasses import replace
from random import Random

from tests.simulation.faults.links import LINK_FAULTS
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import Outcome, make_table, run_scenario
from tests.simulation.sick.bystanders import LARGE
from tests.simulation.sick.scenario import KILLS, SickPlan, SickScenario
from tests.simulation.sick.stories import definition

LARGE_SIZES = (2_000, 20_000, 40_000)
"""Below and above the sizes from which requests and heartbeats change to other lanes."""
STOOD_BACK = "nodes with failing links"


def draw_links(seed: int) -> SickPlan:
    """Return the plan of a seed: three faults of links, one of them between nodes, and one kind of kill."""
    random = Random(f"{seed}/links")
    zones = [random.choice((1, 1, 2)), 1, 1]
    random.shuffle(zones)
    # A verdict comes sooner than by default, so that a short storm has some.
    settings = {"log_segment_bytes": 4 << 20, "impaired_after": random.choice((0.5, 1.0))}
    between_nodes = random.choice([name for name in LINK_FAULTS if "peers" in name and "no contact" not in name])
    weights = dict.fromkeys([*random.sample(list(LINK_FAULTS), 2), random.choice(KILLS)], 1.0) | {between_nodes: 3.0}
    shape = Shape(tuple(zones), random.choice((1, 2, 3)), settings=settings)
    return SickPlan(weights=weights, shape=shape, seconds=14.0, pause=(2.0, 6.0), lasting="")


def run_links(seed: int, plan: SickPlan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    plan = plan or draw_links(seed)
    outcome = run_scenario(lambda: _FailingLinks(seed, plan)).outcome()
    return replace(outcome, about=f"{outcome.about}; {'; '.join(plan.weights)}", scenario="links")


class _FailingLinks(SickScenario):
    faults = LINK_FAULTS
    bout_s = (4.0, 12.0)

    async def disturb(self) -> None:
        """Run the storm beside a writer of large items."""
        client = SimulatedClient(self.cluster, "large-writer")
        await make_table(client, definition(LARGE))
        async with asyncio.TaskGroup() as group:
            writing = group.create_task(self._write_large(client))
            await super().disturb()
            writing.cancel()

    async def _write_large(self, client: SimulatedClient) -> None:
        random, impaired = self.cluster.random("large items"), set()
        async with asyncio.TaskGroup() as puts:
            while not self.storm.over:
                item = {"id": {"S": str(random.randrange(10))}, "data": {"S": "x" * random.choice(LARGE_SIZES)}}
                puts.create_task(client.call_once("PutItem", {"TableName": LARGE, "Item": item}))
                for member in self.cluster.nodes:
                    is_running = member.node is not None and hasattr(member.node, "peers")
                    if is_running and member.node.impairment.reason == "failing-links" and member not in impaired:
                        impaired.add(member)
                        self.storm.counts[STOOD_BACK] += 1
                await asyncio.sleep(0.5)
