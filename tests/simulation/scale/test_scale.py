"""Large clusters heal, and a storage node's work follows its own partitions and not the cluster's size."""

import asyncio
from collections import Counter
from unittest.mock import patch

import pytest

from tests.simulation.harness.seeds import fresh_seeds
from tests.simulation.scenarios.scale import Scale, ScalePlan, draw_scale, run_scale
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from trizone.autoadmin.catalog.changes import next_change
from trizone.autoadmin.plans import members
from trizone.storagenode.replicas.peers import Peers

pytestmark = pytest.mark.extended


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, *fresh_seeds(1)])
def test_a_cluster_starts_and_heals(seed):
    outcome = run_scale(seed, draw_scale(seed))
    assert not outcome.violations, outcome.report()


MUTANTS = Mutants(run_scale)
MUTANTS.add(
    "the planner overlooks steady partitions",
    ScalePlan(seconds=1, nodes=9, partitions_per_node=3),
    "are not rebuilt",
    replaced(members, "_steady_ones_on", lambda *_: ()),
)


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("event", ["new tables", "lost node"])
def test_a_stream_of_catalog_changes_holds_up_no_plan(event):
    class Busy(Scale):
        async def _idle(self):
            for _ in range(3):
                self.cluster.auto_admin.process.start(self._change_always())

        async def _change_always(self):
            while True:
                await self._control.change(slow_change)

    async def slow_change(catalog):
        await asyncio.sleep(0.05)
        return next_change(catalog)

    assert not Busy(1, ScalePlan(nodes=9, partitions_per_node=3, events=("cold start", "idle", event))).run().violations


def test_a_node_links_only_to_its_peers_and_starts_with_its_own_catalog():
    linked, connect = Counter(), Peers._connect

    def counting(peers, place):
        linked[place.id] += 1
        connect(peers, place)

    with patch.object(Peers, "_connect", counting):
        run = Scale(1, ScalePlan(nodes=75, partitions_per_node=1, events=("cold start",))).run()
    assert not run.violations
    groups = [{place.node for place in each.replicas} for each in run._groups.topology.partitions.values()]
    own = run._groups.real.id
    assert set(linked) == {node for group in groups if own in group for node in group} - {own}
    assert run.measured["cold start"].costs["node"].catalog_bytes < 1_000, "the whole catalog has 10 KB"


@pytest.mark.soak(minutes=3)
@pytest.mark.slow
def test_a_nodes_traffic_grows_less_than_tenfold_from_30_to_1000_nodes():
    events = "cold start", "idle", "new tables"
    small, large = (Scale(1, ScalePlan(seconds=3, nodes=nodes, events=events)).run() for nodes in (30, 1_000))
    assert not small.violations + large.violations
    for event, figure in (("idle", "messages"), ("new tables", "catalog_bytes")):
        few, many = (getattr(run.measured[event].costs["node"], figure) for run in (small, large))
        assert 0 < many < 10 * few
