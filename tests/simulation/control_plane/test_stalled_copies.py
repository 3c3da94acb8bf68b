"""A new replica without progress gives up its turn, a slow one keeps it, and repairs come before balancing."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.file_rebuilds import verify_slowly
from tests.simulation.identity.world import TABLE, run_story, shaped
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.autoadmin.plans import situation, stalls
from trizone.autoadmin.plans.members import Budget
from trizone.autoadmin.plans.stalls import AVOIDED_MIN_S, STALLED_AFTER_S, Stalls, StallWatch
from trizone.cluster.catalog.topology import MembershipChange
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.wire import admin_pb2
from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.transfer import download
from trizone.storagenode.transfer.download import Download
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.transfer.sender import Sender
from trizone.storagenode.trimming import trimming
from trizone.storagenode.trimming.leases import LEASE_S

PARTITIONS = 6
NEW = "node-a3"
SLOW_SNAPSHOTS = {"log_segment_bytes": 1 << 20, "snapshot_bytes_per_second": 20_000}
SHORT_LOG = {"log_segment_bytes": 128 << 10, "log_bytes_max": 2 << 20, "log_keep_seconds": 0.5, "large_store_bytes": 1}


def run(story):
    with patch.object(situation, "SMALL_BYTES", -1):  # each partition takes a whole turn
        run_story(1, story)


async def fill(site, count, size):
    random = site.cluster.random("items")
    for number in range(count):
        item = {"id": {"S": str(number)}, "data": {"S": random.randbytes(size // 2).hex()}}
        assert not (await site.client.call("PutItem", {"TableName": TABLE, "Item": item})).error


def lacking(site):
    """Return the table's partitions without three running replicas that have items."""
    held = [
        each.partition_id
        for node in site.cluster.nodes
        for each in node.hosted_of(TABLE)
        if each.partition.applied.items
    ]
    return [
        each.id for each in site.topology.partitions_of(site.topology.table_named(TABLE).id) if held.count(each.id) < 3
    ]


def changes(site, kind):
    return [each for each in site.topology.partitions.values() if each.change is kind and each.leaving]


def stalls_of(site):
    return site.cluster.auto_admin.service._control.situation().stalls


@contextmanager
def hidden(site, kind="cut"):
    """Give the links between the new node and all others this fault of `Weather`."""
    links = {ends for node in site.cluster.nodes for ends in ((node.name, NEW), (NEW, node.name))}
    getattr(site.network.weather, kind).update(links)
    yield
    getattr(site.network.weather, kind).difference_update(links)


def repairs_beside_a_hidden_node(kind="cut"):
    @shaped(zones=(2, 1, 1), partitions=PARTITIONS, replace_after=10)
    async def story(site):
        await fill(site, 40, 4000)
        with hidden(site, kind):
            site.add_node(NEW, site.a.zone)
            await asyncio.sleep(5)
            await site.stop(site.a)
            assert await until(lambda: not lacking(site), 70, 1), "partitions stay at two copies"
            if kind == "cut":  # with a narrow link the node is impaired sooner
                assert any(f"New replicas on {NEW}" in each for each in (await site.status()).node_warnings)

    run(story)


@pytest.mark.parametrize("kind", tiered(extended=["cut"], slow=["small_only", "refused"]))
def test_a_new_node_that_its_peers_do_not_reach_stops_no_repair(kind):
    repairs_beside_a_hidden_node(kind)


@pytest.mark.slow
def test_a_node_is_avoided_for_a_growing_time_and_used_again_when_it_is_mended():
    @shaped(zones=(2, 1, 1), partitions=3)
    async def story(site):
        now, waits = asyncio.get_running_loop().time, []
        with hidden(site):
            node = site.add_node(NEW, site.a.zone)
            for _ in range(2):
                assert await until(lambda: stalls_of(site).avoided, 120, 1)
                began = now()
                assert await until(lambda: not changes(site, MembershipChange.BALANCE), 15, 1)
                assert await until(lambda: changes(site, MembershipChange.BALANCE), 200, 1)
                waits.append(now() - began)
        assert AVOIDED_MIN_S <= waits[0] < 2 * AVOIDED_MIN_S <= waits[1], "the node is not avoided for long enough"
        assert await until(lambda: any(each.partition.applied.position for each in node.hosted_all()), 30, 1)

    run(story)


@pytest.mark.slow
def test_a_stalled_repair_without_another_node_is_reported_holds_up_no_other_zone_and_resumes():
    @shaped(zones=(1, 2, 1), partitions=PARTITIONS, replace_after=10)
    async def story(site):
        await fill(site, 40, 100)
        service, spare = site.cluster.auto_admin.service, site.cluster.nodes[2]
        with hidden(site):
            site.add_node(NEW, site.a.zone)
            await site.stop(site.a)
            assert await until(lambda: service.summary.stalled_repairs, 60, 1), "no repair counts as stalled"
            await asyncio.sleep(3 * STALLED_AFTER_S)  # the repairs that have got the turns stall too
            assert {target for _, target, _ in service.summary.stalled_repairs} == {NEW}
            assert any("have stood still" in each for each in (await site.status()).node_warnings)
            stalled, before = set(stalls_of(site).replicas), len(spare.hosted_all())
            await asyncio.sleep(2 * STALLED_AFTER_S)
            assert set(stalls_of(site).replicas) == stalled
            assert Budget.of(service._control.situation()).rebuilds == 4, "stalled repairs keep their turns"
            assert len(spare.hosted_all()) == before
        assert await until(lambda: not lacking(site), 40, 1)

    run(story)


@pytest.mark.slow
def test_the_stalled_repairs_of_one_leader_do_not_hold_up_those_of_another_on_the_zone_s_last_node():
    @shaped(zones=(1, 1, 1), partitions=36, replace_after=10)  # b leads more than the seven that may stall
    async def story(site):
        await fill(site, 400, 100)
        site.network.cut(site.b.name, NEW)
        site.add_node(NEW, site.a.zone)
        await site.stop(site.a)
        await asyncio.sleep(6 * STALLED_AFTER_S)
        led_by_b = {each.partition_id for each in site.b.hosted_of(TABLE) if each.serving}
        assert set(lacking(site)) <= led_by_b, "repairs with a sound link wait"
        assert 0 < len(stalls_of(site).replicas) < len(lacking(site)), "stalled replicas pile up"

    run(story)


@pytest.mark.slow
def test_a_new_table_gets_no_replica_on_an_avoided_node():
    @shaped(zones=(2, 1, 1), partitions=3)
    async def story(site):
        with hidden(site):
            node = site.add_node(NEW, site.a.zone)
            assert await until(lambda: stalls_of(site).avoided, 120, 1)
            await site.create("fresh")
            assert not node.hosted_of("fresh")

    run(story)


@pytest.mark.slow
def test_a_slow_copy_keeps_its_turn_and_shows_its_progress():
    @shaped(zones=(1, 1, 1), replace_after=5, settings=SLOW_SNAPSHOTS)
    async def story(site):
        await fill(site, 24, 100_000)
        await asyncio.sleep(2)
        site.add_node(NEW, site.a.zone)
        await site.stop(site.a)
        assert await until(lambda: changes(site, MembershipChange.REPLACE), 30)
        began, seen = asyncio.get_running_loop().time(), []
        for _ in range(600):
            assert not stalls_of(site).avoided, "a slow copy counts as stalled"
            seen += [each for each in (await site.status()).moves if each.remaining_seconds]
            if not lacking(site):
                break
            await asyncio.sleep(2)
        assert asyncio.get_running_loop().time() - began > 3 * STALLED_AFTER_S
        assert not lacking(site)
        assert 0 < seen[0].copied_bytes < seen[-1].copied_bytes < seen[-1].total_bytes
        assert seen[-1].bytes_per_second == pytest.approx(20_000, rel=1)

    with patch.object(trimming, "SNAPSHOT_START_BYTES", 0):  # so small a store would be rebuilt from the log
        run(story)


@pytest.mark.parametrize(
    "case",
    tiered(extended=[("repeats", "new")], slow=[("repeats", "returning"), ("promises", "new"), ("hangs", "new")]),
    ids=" ".join,
)
def test_a_copy_without_new_bytes_is_reported_as_stalled_until_it_goes_on(case):
    trouble, receiver = case

    async def throw_away(*_):
        await asyncio.sleep(3)
        return False

    faults = {
        "repeats": patch.object(Installer, "_put_in_place", throw_away),
        "promises": patch.object(Sender, "_answer", return_value=SnapshotReply(state=SnapshotReply.PREPARING)),
        "hangs": patch.object(Download, "verify", lambda *_: asyncio.sleep(4 * STALLED_AFTER_S, result=True)),
    }

    @shaped(zones=(1, 1, 1), replace_after=5 if receiver == "new" else 600, settings=SHORT_LOG)
    async def story(site):
        service, name = site.cluster.auto_admin.service, NEW if receiver == "new" else site.a.name
        with faults[trouble]:
            await site.stop(site.a)
            for _ in range(8):
                await fill(site, 4, 100_000)
                await asyncio.sleep(1)
            site.add_node(NEW, site.a.zone) if receiver == "new" else site.a.start()
            assert await until(lambda: service.summary.stalled_repairs, 3 * STALLED_AFTER_S, 1), "no stall is seen"
            await asyncio.sleep(STALLED_AFTER_S)
            ((_, target, seconds),) = service.summary.stalled_repairs
            assert (target, seconds > 1.9 * STALLED_AFTER_S) == (name, True)
            assert any("have stood still" in each for each in (await site.status()).node_warnings)
        assert await until(lambda: not (lacking(site) or service.summary.stalled_repairs), 4 * STALLED_AFTER_S, 1)

    run(story)


@pytest.mark.slow
def test_a_drain_ends_beside_writes_although_the_installation_outlasts_a_lease():
    @shaped(zones=(1, 1, 1), settings=SHORT_LOG | {"log_bytes_max": 16 << 20})
    async def story(site):
        await fill(site, 24, 100_000)
        node = site.add_node(NEW, site.a.zone)
        await asyncio.sleep(10)
        request = admin_pb2.NodeRequest(cluster_id=CLUSTER_ID, node=site.a.name, change="DRAIN")
        admin = AdminClient(site.network.transport("operator"), site.cluster.auto_admin_addresses)
        assert not (await admin.call("Admin/Nodes", request, admin_pb2.NodeReply, 5)).error_message
        for _ in range(int(2 * LEASE_S)):
            assert not stalls_of(site).avoided
            await fill(site, 1, 10_000)
            await asyncio.sleep(1)
        assert not site.a.hosted_of(TABLE)
        assert node.node.transfers.installer.installed == 1

    with patch.object(download, "require_whole", verify_slowly):
        run(story)


async def begin_slow_repair(site):
    """Have a lost node's replica rebuilt on a new node, then add a spare to their zone. Return the new node."""
    await fill(site, 24, 100_000)
    await asyncio.sleep(2)
    node = site.add_node(NEW, site.a.zone)
    await site.stop(site.a)
    assert await until(lambda: changes(site, MembershipChange.REPLACE), 100)
    site.add_node("node-a4", site.a.zone)
    return node


@pytest.mark.slow
def test_a_copy_whose_node_dies_goes_to_another_node_before_that_one_is_lost():
    @shaped(zones=(1, 1, 1), replace_after=60, settings=SLOW_SNAPSHOTS)
    async def story(site):
        node = await begin_slow_repair(site)
        await asyncio.sleep(5)
        await node.crash()
        assert await until(lambda: site.cluster.nodes[-1].hosted_of(TABLE), 2 * STALLED_AFTER_S, 1)

    with patch.object(trimming, "SNAPSHOT_START_BYTES", 0):
        run(story)


@pytest.mark.slow
def test_a_copy_whose_node_restarts_again_and_again_goes_to_another_node():
    @shaped(zones=(1, 1, 1), replace_after=60, settings=SLOW_SNAPSHOTS)
    async def story(site):
        node = await begin_slow_repair(site)
        for _ in range(20):
            if await until(lambda: not lacking(site), 20, 1):
                break
            await node.crash()
            await asyncio.sleep(2)
            node.start()
        assert not lacking(site)

    with patch.object(trimming, "SNAPSHOT_START_BYTES", 0):
        run(story)


@pytest.mark.slow
def test_a_repair_takes_the_turn_of_a_move_that_only_balances():
    @shaped(zones=(2, 2, 1), partitions=12, replace_after=3)
    async def story(site):
        await fill(site, 60, 100)
        with hidden(site):
            site.add_node(NEW, site.a.zone)
            assert await until(lambda: len(changes(site, MembershipChange.BALANCE)) == 4, 15)
            await site.stop(site.b)
            assert lacking(site)
            untouched = set(lacking(site)) - {each.id for each in changes(site, MembershipChange.BALANCE)}
            assert await until(lambda: untouched.isdisjoint(lacking(site)), 14, 0.5), "the repairs wait"
            assert not stalls_of(site).avoided

    run(story)


MUTANTS = Mutants()
MUTANTS.add(
    "nothing stalls",
    repairs_beside_a_hidden_node,
    "partitions stay at two copies",
    replaced(StallWatch, "observe", lambda *_: Stalls()),
)
MUTANTS.add(
    "stalled repairs keep their turns",
    test_a_stalled_repair_without_another_node_is_reported_holds_up_no_other_zone_and_resumes,
    "stalled repairs keep their turns",
    replaced(Stalls, "holds_up", lambda *_: False),
)
MUTANTS.add(
    "the time of avoidance stays",
    test_a_node_is_avoided_for_a_growing_time_and_used_again_when_it_is_mended,
    "not avoided for long enough",
    edited(StallWatch, "_update_avoidances", "2 * seconds", "seconds"),
)
MUTANTS.add(
    "only the log counts as progress",
    test_a_slow_copy_keeps_its_turn_and_shows_its_progress,
    "a slow copy counts as stalled",
    replaced(stalls, "_is_excused", lambda *_: False),
)
MUTANTS.add(
    "repairs wait for balancing",
    test_a_repair_takes_the_turn_of_a_move_that_only_balances,
    "the repairs wait",
    replaced(Budget, "_make_room_for_repair", lambda _: None),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
