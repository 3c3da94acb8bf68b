"""Links that pass heartbeats but no large messages, or keep breaking: who steps down, and what the status says."""

import asyncio
import math
from contextlib import AsyncExitStack
from itertools import permutations

import pytest

from tests.simulation.faults.links import LINK_FAULTS
from tests.simulation.faults.sickness import added, busiest
from tests.simulation.harness.seeds import fresh_seeds
from tests.simulation.healing.world import tell
from tests.simulation.identity.world import Site
from tests.simulation.sick.bystanders import measure, prepare, write_both
from tests.simulation.sick.links import run_links
from tests.simulation.sick.stories import run
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cluster.net.link_probes import ProbedLink
from trizone.cluster.net.link_quality import LinkQuality
from trizone.cluster.requests.detours import Detours
from trizone.storagenode.impairment.evacuation import Evacuation
from trizone.storagenode.impairment.link_survey import LinkSurvey
from trizone.storagenode.impairment.monitor import ImpairmentMonitor
from trizone.storagenode.replicas.hand_overs import HandOvers
from trizone.storagenode.replicas.links import LARGE_BYTES

WRONG_MTU = "large lost, peers, both"


def check_row(row, seconds=60.0, **options):
    found = measure(LINK_FAULTS[row], seconds=seconds, **options)
    assert max(found.small) < 1, "a small put is slow or fails"
    assert math.inf not in found.large, "a request for a large item fails"
    assert found.named_as, "the status names neither the node nor a link"
    return found


def between(*nodes):
    return [(source.name, target.name) for source, target in permutations(nodes, 2)]


def times_impaired(ward):
    return sum(each.node.assembly.impairment.monitor.times_impaired for each in ward.cluster.nodes if each.node)


@pytest.mark.parametrize("large_bytes", tiered([40_000], slow=[3_000, 390_000]))
def test_the_leaders_of_a_node_with_a_wrong_mtu_step_down_once(large_bytes):
    found = check_row(WRONG_MTU, 20.0 if large_bytes == 40_000 else 40.0, large_bytes=large_bytes)
    assert "failing-links" in found.named_as
    if large_bytes >= LARGE_BYTES:  # behind a smaller batch the heartbeats are stuck too, which causes elections
        assert found.elections <= 3


@pytest.mark.extended
def test_a_router_goes_around_a_link_that_passes_only_small_messages():
    found = check_row("large lost, routers, both", 18.0)
    assert (found.named_as, found.elections) == (["narrow link"], 0)


@pytest.mark.slow
@pytest.mark.parametrize("row", LINK_FAULTS)
def test_no_fault_of_one_node_s_links_costs_a_request_after_15_s(row):
    check_row(row)


@pytest.mark.slow
@pytest.mark.parametrize("row", [WRONG_MTU, "200 kbit/s, all, both", "tenth lost, peers, out"])
def test_the_same_holds_among_six_nodes(row):
    check_row(row, zones=(2, 2, 2), partitions=6)


@pytest.mark.slow
def test_the_node_leads_again_only_after_its_fault_and_without_auto_admin():
    async def story(ward):
        await prepare(ward)
        sick = busiest(ward.cluster.nodes)
        await ward.cluster.auto_admin.crash()
        async with LINK_FAULTS[WRONG_MTU](ward.cluster, sick):
            await write_both(ward, 15)
            elections = ward.elections()
            await ward.write_for(120, pause_s=1.0)  # no large item shows the fault any more
            assert (sick.leads, ward.elections()) == (False, elections), "its leaders have returned"
        assert await until(lambda: sick.leads and not ward.impaired(), 40, step=0.5)

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize("trouble", ["is dead", "is cut from the other"])
def test_a_leader_stays_and_is_reported_if_the_others_have_no_majority(trouble):
    async def story(ward):
        cluster = ward.cluster
        await prepare(ward)
        sick, second, third = cluster.nodes
        if trouble == "is dead":
            await third.crash()
        else:
            cluster.network.cut(second.name, third.name)
        await ward.write_for(8)
        async with LINK_FAULTS[WRONG_MTU](cluster, sick):
            led = {each.partition_id: each.replica.epoch for each in sick.hosted_all() if each.serving}
            await write_both(ward, 25, large_bytes=100_000)
            assert led == {each.partition_id: each.replica.epoch for each in sick.hosted_all() if each.serving}
            status = await ward.status()
        assert led
        assert sick.name in status.slow_nodes
        assert (sick.name, second.name, "narrow") in {
            (each.source, each.target, each.fault) for each in status.broken_links
        }

    run(story)


def no_leader_leaves_for_two_nodes_that_cannot_reach_each_other():
    """Each of the other two has a good link to a spare node, so the first one is an outlier."""

    async def story(ward):
        cluster = ward.cluster
        await prepare(ward)
        sick = ward.node("node-a")
        led = next(each for each in sick.hosted_of("large") if each.serving)
        others = [each for each in cluster.nodes if each is not sick and each.node.replicas.get(led.partition_id)]
        epoch = led.replica.epoch
        cluster.network.cut(*(each.name for each in others))
        async with LINK_FAULTS[WRONG_MTU](cluster, sick):
            await write_both(ward, 20, large_bytes=100_000)
            assert ward.impaired() == {sick.name: "failing-links"}
            assert (led.replica.role, led.replica.epoch) == ("leader", epoch), "it has stepped down"

    run(story, zones=(2, 2, 2), partitions=12)


@pytest.mark.slow
def test_no_leader_leaves_for_two_nodes_that_cannot_reach_each_other():
    no_leader_leaves_for_two_nodes_that_cannot_reach_each_other()


@pytest.mark.slow
def test_only_one_zone_is_impaired_at_a_time():
    async def story(ward):
        await prepare(ward)
        async with AsyncExitStack() as faults:
            first = ward.node("node-a")
            strangers = (each for each in ward.cluster.nodes if each.node.identity.node not in first.node.peers.links)
            for sick in (first, next(each for each in strangers if each.zone != first.zone)):
                await faults.enter_async_context(LINK_FAULTS[WRONG_MTU](ward.cluster, sick))
            await write_both(ward, 25)
            assert len(ward.impaired()) == 1

    run(story, zones=(3, 3, 3), partitions=18)


@pytest.mark.parametrize("kind", tiered(extended=["narrow"], slow=["small_only"]))
def test_equally_bad_links_move_nothing(kind):
    async def story(ward):
        await prepare(ward)
        elections = ward.elections()
        with added(getattr(ward.cluster.network.weather, kind), between(*ward.cluster.nodes)):
            await write_both(ward, 20, large_bytes=100_000)
            assert len((await ward.status()).slow_nodes) == 3
        assert (times_impaired(ward), ward.elections()) == (0, elections), "leaders have moved"

    run(story)


@pytest.mark.slow
def test_no_leader_is_handed_over_a_narrow_link():
    async def story(ward):
        await prepare(ward)
        first, second, _ = ward.cluster.nodes
        hosted = next(each for each in second.hosted_of("large") if each.serving)  # it is the preferred leader
        to = first.node.replicas.get(hosted.partition_id)
        second.process.call(second.node.parts.hand_overs.to, hosted, to.replica.replica)
        assert await until(lambda: to.serving, 1)
        elections = ward.elections()
        with added(ward.cluster.network.weather.small_only, between(first, second)):
            await write_both(ward, 25)
            assert (ward.elections(), times_impaired(ward)) == (elections, 0), "it has tried to hand over"
            links = {(each.source, each.target, each.fault) for each in (await ward.status()).broken_links}
            assert links == {(*ends, "narrow") for ends in between(first, second)}

    run(story)


@pytest.mark.extended
def test_a_narrow_link_between_auto_admins_is_reported_while_it_lasts():
    async def story(ward):
        first, second, _ = ward.cluster.auto_admins
        with added(ward.cluster.network.weather.small_only, between(first, second)):
            await asyncio.sleep(18)
            found = (await ward.status()).broken_links
            assert {(each.target, each.fault) for each in found} == {
                (f"auto-admin at {each.name}:7000", "narrow") for each in (first, second)
            }
        await asyncio.sleep(6)
        assert (await ward.status()).broken_links == ()

    run(story, partitions=1, auto_admins=3)


@pytest.mark.slow
def test_a_narrow_link_between_regions_is_reported_in_both():
    async def story(table):
        network, ends = table.regions.network, [f"{region}.replicator-1" for region in table.names]
        with added(network.weather.small_only, permutations(ends)):
            await asyncio.sleep(25)
            for region, other in permutations(table.names):
                (link,) = (await Site(table.regions.clusters[region]).status()).broken_links
                assert (link.fault, link.target.startswith(f"the replicator of {other} at")) == ("narrow", True)

    tell(story)


@pytest.mark.parametrize("seed", tiered(extended=fresh_seeds(1), slow=range(1, 21)))
def test_failing_links_and_kills_leave_the_cluster_linearizable(seed):
    outcome = run_links(seed)
    assert not outcome.violations, outcome.report()


def wrong_mtu():
    check_row(WRONG_MTU, 25.0)


async def passes_every_probe(_link, _message, _timeout_s, _to):
    return True


async def answers(detours, place):
    return await detours._answers(place, None)


MUTANTS = Mutants()
SLOW = "a small put is slow or fails"
MUTANTS.add("no probes", wrong_mtu, SLOW, replaced(LinkSurvey, "step", lambda _: None))
MUTANTS.add("probes that always pass", wrong_mtu, SLOW, replaced(ProbedLink, "_is_echoed", passes_every_probe))
MUTANTS.add("no stepping down", wrong_mtu, SLOW, replaced(Evacuation, "step_down", lambda _: False))
MUTANTS.add(
    "stepping down without a majority",
    no_leader_leaves_for_two_nodes_that_cannot_reach_each_other,
    "it has stepped down",
    replaced(Evacuation, "_works_without_leader", lambda *_: True),
)
MUTANTS.add(
    "no comparison with peers",
    lambda: test_equally_bad_links_move_nothing("narrow"),
    "leaders have moved|slow_nodes",
    edited(ImpairmentMonitor, "_peers_in_other_zones", "vitals.round_trip_s, transfer_s", "vitals.round_trip_s, 0"),
)
MUTANTS.add(
    "probes only beside large batches",
    test_the_node_leads_again_only_after_its_fault_and_without_auto_admin,
    "its leaders have returned",
    edited(LinkSurvey, "step", "if has_doubt:", "if any(each.is_stalled(1) for each in self._links()):"),
    replaced(LinkQuality, "is_slow", lambda *_: False),
)
MUTANTS.add(
    "hand-overs on any link",
    test_no_leader_is_handed_over_a_narrow_link,
    "it has tried to hand over",
    edited(HandOvers, "is_unfit", "link.is_slow", "False"),
)
MUTANTS.add(
    "routers trust any link that answers",
    test_a_router_goes_around_a_link_that_passes_only_small_messages,
    "a request for a large item fails",
    replaced(Detours, "_is_sound", answers),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
