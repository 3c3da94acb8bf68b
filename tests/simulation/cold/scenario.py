"""A short storm of kills and changes of leader, while nearly every request and apply waits for pages."""

from dataclasses import dataclass, replace
from random import Random

from tests.simulation.cold.pages import Coldness, cold_pages
from tests.simulation.harness.shape import draw_shape
from tests.simulation.scenarios.bank import run_bank
from tests.simulation.scenarios.scenario import Outcome
from tests.simulation.scenarios.storm import Plan, run_storm

FAULTS = {
    "kill node": 4,
    "power loss": 2,
    "kill while writing": 1,
    "kill all nodes": 0.5,
    "kill router": 1,
    "clean stop": 1,
    "hand over": 2,
    "stopped process": 1,
    "leader cut off with a router": 2,
    "wiped disk": 0.5,
}


@dataclass(frozen=True)
class ColdPlan(Plan):
    seconds: float = 3.0
    clients: int = 4
    transactions: bool = False
    kept_s: float = 0.1
    read_s: float = 0.005


def draw_cold(seed):
    """Draw a plan. A quarter of the seeds run transactions."""
    random = Random(f"{seed}/cold")
    shape = replace(draw_shape(random), zones=(1, 1, 1), auto_admins=1, split_pause=random.choice((None, (0.3, 2.0))))
    read_s = random.choice((0.002, 0.01, 0.03))
    kept_s = read_s * random.choice((20, 100))
    return ColdPlan(weights=FAULTS, shape=shape, transactions=random.random() < 0.25, kept_s=kept_s, read_s=read_s)


def run_cold(seed, plan=None):
    """Run one seed from beginning to end."""
    plan = plan or draw_cold(seed)
    with cold_pages(Coldness(plan.kept_s, plan.read_s)) as coldness:
        found = (run_bank if plan.transactions else run_storm)(seed, plan)
    found.tally.events["cold pages read"] = coldness.reads
    about = f"{plan.shape}; transactions" if plan.transactions else found.about
    return Outcome(seed, f"{about}; reads of {plan.read_s} s", found.violations, found.tally, found.trace, "cold")
