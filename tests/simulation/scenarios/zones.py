"""Sicknesses, kills and mixed up messages in a cluster whose zones are far apart, and whose routers have zones."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from random import Random
from typing import Final
from unittest.mock import patch

import msgspec

from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.shape import ZONES
from tests.simulation.scenarios.scenario import Outcome, run_scenario
from tests.simulation.sick.scenario import SickPlan, SickScenario, draw_sick
from trizone.cluster.requests.executor import Executor
from trizone.cluster.requests.lane import Lane
from trizone.cluster.requests.messages import may_be_held
from trizone.cluster.requests.zone_reads import ZoneReads
from trizone.storagenode.replicas import links
from trizone.storagenode.replicas.links import AppendLane, PeerLink

TURN_S: Final = 0.05
"""One router reads its requests at this interval, so that the gets of a few clients form groups."""
GROUPS: Final = "groups of gets"
ONE_WAY_S: Final = (0.004, 0.01, 0.02)
"""Long enough for the writes of a few clients to overlap."""
NETWORK_FAULTS: Final = ("mixed up messages", "broken connections", "cut one way", "hand over")
BATCHES, WRITES, READS = "overlapping batches", "overlapping writes", "reads in the zone"


def draw_zones(seed: int) -> SickPlan:
    """Return the plan of the scenario `sick` with more clients, and with faults that lose or reorder batches."""
    plan = draw_sick(seed)
    weights = {**plan.weights, **dict.fromkeys(Random(f"{seed}/zones").sample(NETWORK_FAULTS, 2), 1.0)}
    lasting = plan.lasting if seed % 10 == 0 else ""  # that phase takes most of a run
    return replace(plan, seconds=8.0, weights=weights, clients=6, think=(0.005, 0.1), pause=(0.5, 1.5), lasting=lasting)


def run_zones(seed: int, plan: SickPlan | None = None) -> Outcome:
    """Run one seed. It also fails if no window has opened, no read has stayed in its zone, or no group has formed."""
    plan = plan or draw_zones(seed)
    one_way_s = Random(f"{seed}/distance").choice(ONE_WAY_S)

    def make() -> SickScenario:
        scenario = _DistantZones(seed, plan)
        spread_out(scenario.cluster, one_way_s)
        scenario.cluster.routers[0].turn_s = TURN_S
        return scenario

    # The items are small, so on a link that is full at random moments, Appends of any size change to the bulk lane.
    random = Random(f"{seed}/full")
    full_share = random.choice((0.0, 0.2))
    submit_gets = Executor.submit_gets

    def count_group(*arguments):
        counts[GROUPS] += 1
        submit_gets(*arguments)

    with (
        patch.object(Executor, "submit_gets", count_group),
        counted_shortcuts() as counts,
        patch.object(links, "BULK_APPEND_BYTES", 1),
        patch.object(PeerLink, "_is_full", lambda link: link._bulk.is_open and random.random() < full_share),
    ):
        outcome = run_scenario(make).outcome()
    outcome.tally.events += counts
    outcome.violations += [f"there were no {what}" for what in (BATCHES, WRITES, READS, GROUPS) if not counts[what]]
    about = f"{outcome.about}; {2000 * one_way_s:g} ms; {'; '.join(plan.weights)}; lasting: {plan.lasting or 'none'}"
    return replace(outcome, about=about, scenario="zones")


class _DistantZones(SickScenario):
    async def disturb(self) -> None:
        """Let the windows open before the first fault."""
        await asyncio.sleep(1.0)
        await super().disturb()


def spread_out(cluster: SimulatedCluster, one_way_s: float) -> None:
    """Give each router of a cluster that has not started a zone, and delay the messages between zones."""
    zones = {node.name: node.zone for node in cluster.nodes}
    for router, zone in zip(cluster.routers, ZONES, strict=False):
        router._settings = msgspec.structs.replace(router._settings, zone=zone)
        zones[router.name] = zone
    cluster.network.distance = lambda source, target: 0.0 if zones.get(source) == zones.get(target) else one_way_s


@contextmanager
def counted_shortcuts() -> Iterator[Counter[str]]:
    """Count the batches and writes that did not wait for earlier ones, and the reads for a router's own zone."""
    counts: Counter[str] = Counter()
    answered, submit, node_for = AppendLane.answered, Lane.submit, ZoneReads.node_for

    def count_batch(lane, sequence):
        counts[BATCHES] += len(lane._in_flight) > 1
        counts["bulk batches"] += lane._is_bulk
        return answered(lane, sequence)

    def count_write(lane, request):
        submit(lane, request)
        if lane._policy.pipelined_max and may_be_held(request.call) and not lane.held:
            counts[WRITES] += any(may_be_held(each.call) for each in lane.unanswered.values())

    def count_read(reads, partition, now):
        node = node_for(reads, partition, now)
        counts[READS] += bool(node)
        return node

    with (
        patch.object(AppendLane, "answered", count_batch),
        patch.object(Lane, "submit", count_write),
        patch.object(ZoneReads, "node_for", count_read),
    ):
        yield counts
