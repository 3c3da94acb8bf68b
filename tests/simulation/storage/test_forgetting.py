"""A process that has forgotten flushes neither votes nor acknowledges, and crashes alone stop nobody."""

import asyncio
from copy import deepcopy
from functools import partial
from math import inf
from unittest.mock import Mock, patch

import pytest

from tests.simulation.control_plane.members import AutoAdmins
from tests.simulation.faults.lost_writes import roll_back
from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.copies import DiskImage
from tests.simulation.harness.replicas import follower, leader
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, run
from tests.simulation.scenarios.forgetting import SAVED_SECONDS, Case, case_of, lose_newest_writes, run_case
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.autoadmin.catalog.membership import with_draining
from trizone.autoadmin.consensus.attester import MemberAttester
from trizone.cluster.flush_counts import Attester, FlushCounts
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.files import read_file
from trizone.replication.election import Doubt
from trizone.replication.roll_call import RollCall
from trizone.storagenode.control.replica_reports import problem_of
from trizone.storagenode.core.identity import accept_loss
from trizone.storagenode.replicas import peers
from trizone.storagenode.replicas.partners import NodePartners
from trizone.storagenode.replicas.peers import Peers
from trizone.storagenode.storage.stop_files import UNSTEADY_MAX

pytestmark = pytest.mark.extended

MUTANTS = Mutants(run_case, seeds=range(1, 31), controlled=True)
MUTANTS.add(
    "own count is ignored",
    Case("last frame: body flipped", "own count", takes_checkpoints=False),
    "acknowledged items are lost",
    replaced(FlushCounts, "loss", lambda *_: ""),
    replaced(NodePartners, "_review", lambda *_: None),  # the wait for a partner would prevent the loss too
)
MUTANTS.add(
    "counts stay in memory",
    Case(evidence="peer"),
    "acknowledged items are lost",
    replaced(FlushCounts, "save", lambda *_: None),
)
MUTANTS.add(
    "auto-admin is not asked",
    Case(evidence="auto-admin"),
    "acknowledged items are lost",
    replaced(RollCall, "check", lambda *_: None),
)
MUTANTS.add(
    "followers do not greet",
    Case(evidence="peer"),
    "acknowledged items are lost",
    replaced(Peers, "_greet", lambda *_: None),
    replaced(NodePartners, "_tell", lambda *_: None),  # those frames carry the counts too
)
MUTANTS.add(
    "votes are never doubtful",
    Case(holder_returns_after=2.0, writes=1),
    "acknowledged items are lost",
    replaced(Doubt, "needs_all", lambda *_: False),
)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", tiered(range(8), slow=range(40), soak=range(500)))
def test_no_acknowledged_write_is_lost(seed):
    run_case(seed, case_of(seed))


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.rotating
@pytest.mark.parametrize("drains", [(True,), (True, False)])
def test_the_wait_ends_for_a_replaced_partner_whose_record_has_changed_since(drains):
    async def story(world):
        await world.start()
        await world.write(5)
        replaced, waiting, third = world.cluster.nodes
        await third.crash()
        await asyncio.sleep(2 * SAVED_SECONDS)
        old = replaced.node.identity.node
        await asyncio.gather(replaced.crash(), waiting.crash())
        replaced.lose_disk()
        replaced.start()
        await asyncio.sleep(5)
        for draining in drains:
            await world.cluster.auto_admin.service._control.change(partial(with_draining, node=old, draining=draining))
        waiting.start()
        third.start()
        assert await until(lambda: waiting.leads or third.leads, 10)
        assert await world.put(40)

    run(12, story, **SMALL_STORES)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("absent", [0, 1])
@pytest.mark.parametrize("power_lost", [False, True])
def test_after_a_crash_of_all_only_an_absent_zone_delays_the_service(power_lost, absent):
    seconds = []

    async def story(world):
        await world.start()
        await world.write(5)
        cluster, clock = world.cluster, asyncio.get_running_loop()
        await asyncio.gather(*(each.crash(power_lost=power_lost) for each in (*cluster.nodes, cluster.auto_admin)))
        began = clock.time()
        for node in cluster.nodes[absent:]:
            node.start()
        assert await until(lambda: any(node.leads for node in cluster.nodes), 30)
        seconds.append(clock.time() - began)
        await world.check_items()

    run(2, story, roll_call_seconds=0, **SMALL_STORES)
    run(2, story, **SMALL_STORES)
    assert seconds[1] - seconds[0] <= (5 if absent else 0.5)


def test_a_restarted_follower_acknowledges_nothing_while_an_attester_is_absent_and_says_so():
    async def story(world):
        await world.start()
        restarted, absent = (node for node in world.cluster.nodes if node.name != leader(world))
        await asyncio.gather(restarted.crash(), absent.crash())
        restarted.start()
        assert not await world.put(1)
        assert list(map(problem_of, restarted.hosted_all())) == ["waiting"]
        absent.start()
        await world.settle()
        assert await world.put(1)
        assert list(map(problem_of, restarted.hosted_all())) == [None]

    run(3, story, roll_call_seconds=inf)


@pytest.mark.parametrize(("starts", "writes"), [(2, 0), (2, 1), (0, 1)])
def test_an_older_disk_in_a_healthy_cluster_stops_its_node_for_good(starts, writes):
    async def story(world):
        await world.start()
        victim = world.node(follower(world))
        older = DiskImage(victim)
        for _ in range(starts):
            await victim.crash()
            victim.start()
            await asyncio.sleep(1)
        await world.write(writes)
        await world.settle()
        await victim.crash()
        roll_back(victim, older)
        for _ in ("with attesters", "without"):
            victim.start()
            assert await until(lambda: victim.down, 3)
            await asyncio.gather(*(member.crash(power_lost=True) for member in world.cluster.members))

    run(4, story, **SMALL_STORES)


@pytest.mark.parametrize("has_count", [True, False])
def test_a_node_that_has_lost_its_log_keeps_its_stores(has_count):
    async def story(world):
        victim, _, _ = await lose_newest_writes(world, Case("last frame: truncated", "own count", power_lost=False))
        if has_count:
            victim.disk.mounts += 1
        for _ in range(UNSTEADY_MAX + 2):
            if not has_count and victim.disk.exists("data/flushes"):
                victim.disk.remove("data/flushes")
            victim.start()
            assert await until(lambda: victim.down, 3)
        (ids,) = (stores := victim._stores()).existing()
        assert stores.open(*ids).applied().items == len(world.acknowledged)

    run(5, story)


def test_a_node_keeps_committed_writes_that_the_others_have_gone_on_without():
    async def story(world):
        victim, holder, third = await lose_newest_writes(world, Case(evidence="peer", power_lost=False))
        accept_loss(victim.disk, "data", CLUSTER_ID)
        victim.start()
        third.start()
        assert await until(lambda: victim.leads or third.leads, 10)
        for reason in ("replicas of partition 1 have lost", "replicas of a partition have lost"):
            world.cluster.failures.clear()
            holder.start()
            assert await until(lambda: world.cluster.failures, 5)
            assert reason in world.cluster.failures[0]
            await holder.crash(power_lost=True)

    run(6, story, **SMALL_STORES)


@pytest.mark.parametrize("is_one_moment", [True, False])
def test_a_cluster_whose_disks_are_all_restored_starts(is_one_moment):
    async def story(world):
        await world.start()
        await world.write(5)
        cluster, kept, disks = world.cluster, dict(world.acknowledged), []
        state = deepcopy(cluster.auto_admin._state)
        for node in cluster.nodes:
            disks.append(DiskImage(node))
            if not is_one_moment:
                await world.write(2)
                await asyncio.sleep(SAVED_SECONDS)
        await world.write(5)
        await asyncio.gather(*(member.crash() for member in cluster.members))
        cluster.auto_admin._state, world.acknowledged = state, kept
        for node, disk in zip(cluster.nodes, disks, strict=True):
            roll_back(node, disk)
        cluster.start()
        await asyncio.sleep(3)
        stopped = [node for node in cluster.nodes if node.down]
        assert len(stopped) == (0 if is_one_moment else 2)
        for node in stopped:
            accept_loss(node.disk, "data", CLUSTER_ID)
            node.start()
        await world.settle()
        await world.check_items()
        assert all(node.up for node in cluster.nodes)

    run(7, story)


def test_a_new_leader_has_saved_the_count_of_its_voter():
    async def story(world):
        await world.start()
        await world.node(leader(world)).crash()
        assert await until(lambda: any(node.leads for node in world.cluster.nodes), 10)
        await world.write(1)
        winner = world.node(leader(world))
        (voter,) = (each.node.identity.node for each in world.cluster.nodes if each.up and each is not winner)
        await winner.crash(power_lost=True)
        assert FlushCounts(winner.disk, "data").heard.get(voter)

    with patch("trizone.cluster.flush_counts.SAVE_SECONDS", 1000):
        run(10, story, **SMALL_STORES)


async def test_a_periodic_or_failed_save_does_not_release_a_flush_from_saving():
    attester = Attester(1, 1, 0, counts := FlushCounts(), InlineExecutor())
    attester.roll_call.heard[2], attester.has_heard_votes = (1, 5), True
    with patch.object(counts, "save", side_effect=OSError):
        await attester.save_votes()
    await attester.save()
    assert attester.has_heard_votes
    await attester.save_votes()
    assert not attester.has_heard_votes


def test_a_restarted_member_acknowledges_nothing_while_an_attester_is_absent():
    async def story():
        world = AutoAdmins(11)
        await world.start()
        restarted, absent = (member for member in world.cluster.auto_admins if member is not world.leader())
        await asyncio.gather(restarted.crash(), absent.crash())
        restarted.start()
        began = asyncio.get_running_loop().time()
        await world.create()
        seconds = asyncio.get_running_loop().time() - began
        await world.cluster.close()
        assert seconds >= 4

    run_virtual(story())


@pytest.mark.rotating
@pytest.mark.parametrize("is_attested", [True, False])
def test_a_member_of_auto_admin_with_an_older_state_costs_no_table(is_attested):
    async def story():
        world = AutoAdmins(8)
        await world.start()
        await asyncio.sleep(SAVED_SECONDS)
        holder = world.leader()
        victim, third = (member for member in world.cluster.auto_admins if member is not holder)
        older = deepcopy(victim._state)
        if is_attested:
            await world.create()
            await asyncio.sleep(SAVED_SECONDS)
        await third.crash()
        await world.create()
        await asyncio.gather(holder.crash(), victim.crash())
        victim._state = older
        victim.start()
        third.start()
        assert not await until(world.leader, 10 if is_attested else 3)
        assert ("move the folder" in str(victim.service._member.tasks.error)) is is_attested
        holder.start()
        assert await until(world.leader, 60)
        world.check()
        await world.cluster.close()

    run_virtual(story())


def test_a_member_that_reloads_an_older_state_after_a_failed_write_stops():
    async def story():
        world = AutoAdmins(8)
        await world.start()
        victim = next(member for member in world.cluster.auto_admins if member is not world.leader())
        older = deepcopy(victim._state)
        await world.create()
        await world.settled()
        victim._state.load, victim._state.write = older.load, Mock(side_effect=OSError)
        await world.create()
        assert await until(lambda: "lost its last writes" in str(victim.service._member.tasks.error), 60)
        await world.cluster.close()

    run_virtual(story())


@pytest.mark.rotating
def test_the_remedy_after_a_members_unattested_rollback_keeps_every_table(monkeypatch):
    monkeypatch.setattr("trizone.autoadmin.consensus.replicated_log.SAVE_ENTRIES", 1)  # a restart knows its commits

    async def story():
        world = AutoAdmins(8)
        await world.start()
        await asyncio.sleep(SAVED_SECONDS)
        holder, members = world.leader(), world.cluster.auto_admins
        victim, third = (member for member in members if member is not holder)
        older = deepcopy(victim._state)
        await third.crash()
        for _ in range(2):
            await world.create()
        await asyncio.sleep(SAVED_SECONDS)
        await asyncio.gather(holder.crash(), victim.crash())
        victim._state = older
        victim.start()
        third.start()
        assert await until(world.leader, 60)
        await world.create()
        holder.start()
        assert await until(lambda: victim.service._member.tasks.error, 60)
        await victim.crash()
        assert await until(lambda: "stop all members" in str(holder.service._member.tasks.error), 60)
        await asyncio.gather(*(member.crash() for member in members))
        for member in members:
            member.lose_disk()
            member.start()
        await asyncio.sleep(10)
        await world.settled()
        assert len(world.made) == 3
        world.check()
        await world.cluster.close()

    run_virtual(story())


STORY_MUTANTS = Mutants()
STORY_MUTANTS.add(
    "a follower does not wait for its attesters",
    test_a_restarted_follower_acknowledges_nothing_while_an_attester_is_absent_and_says_so,
    "assert not await world.put",
    replaced(RollCall, "admits", lambda *_: True),
)
STORY_MUTANTS.add(
    "counts are not compared",
    partial(test_a_member_of_auto_admin_with_an_older_state_costs_no_table, True),
    "move the folder",
    replaced(RollCall, "_compare", lambda *_: None),
)
STORY_MUTANTS.add(
    "a member's votes are never doubtful",
    partial(test_a_member_of_auto_admin_with_an_older_state_costs_no_table, False),
    "in check: .*self.made",
    replaced(Doubt, "needs_all", lambda *_: False),
)
STORY_MUTANTS.add(
    "a member does not wait for its attesters",
    test_a_restarted_member_acknowledges_nothing_while_an_attester_is_absent,
    "seconds >= 4",
    replaced(MemberAttester, "admits", lambda *_: True),
)
STORY_MUTANTS.add(
    "no vote is binding",
    test_a_new_leader_has_saved_the_count_of_its_voter,
    "FlushCounts.*heard",
    replaced(peers, "is_binding_vote", lambda *_: False),
)


class TestStoryMutants(MutantTests):
    mutants = STORY_MUTANTS


def test_a_node_with_a_damaged_id_does_not_escape_its_attesters():
    async def story(world):
        await world.start()
        victim = world.node(follower(world))
        await victim.crash()
        path = "data/identity.json"
        victim.disk.flip_bit(path, read_file(victim.disk, path).index(b',"incarnation"') - 1, 0)
        victim.start()
        assert await until(lambda: world.cluster.failures, 3)
        assert "identity.json names another node" in world.cluster.failures[0]

    run(9, story)
