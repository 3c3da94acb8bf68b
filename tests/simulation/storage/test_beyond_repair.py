"""A replica that finds no source for its repair: its errors count as errors, and it yields to intact replicas."""

import asyncio
from contextlib import AsyncExitStack
from unittest.mock import patch

import pytest

from tests.simulation.checkers.bank import marks_left
from tests.simulation.faults.members import change_node
from tests.simulation.harness.replicas import leader, replica
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE, run
from tests.support.waiting import until
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import admin_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.replication.effects import Effects
from trizone.router.transactions.coordinator import finish
from trizone.storagenode.replicas.health import WHOLE, Damage, HealthState, ReplicaHealth
from trizone.storagenode.transfer.sender import Sender
from trizone.storagenode.upkeep.repair import RETRY_INTERVAL_MAX_S

pytestmark = pytest.mark.extended

HOPELESS = ReplicaHealth(HealthState.STRANDED, frozenset([Damage.STORE]))
KEYS = [{"id": {"S": str(number)}} for number in range(8)]


def damage_all(world, partition, damage):
    for node in world.cluster.nodes:
        for hosted in node.hosted_all():
            if hosted.partition_id == partition:
                hosted.lifecycle.set_health(damage)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("any_replica", [False, True])
@pytest.mark.parametrize(
    "kind", ["Statistics", "ReadStream", "TransactGet", "Finish", "Digest", "ReadRange", "ReadRegion", "DropTombstones"]
)
def test_no_caller_can_take_the_failure_for_an_empty_result(kind, any_replica):
    async def story(world):
        await world.start()
        hosted, executor = replica(world, "node-a"), world.cluster.routers[0].router.executor
        damage_all(world, hosted.partition_id, HOPELESS)
        partition, table = executor.topology.partition(hosted.partition_id), executor.topology.table(hosted.table_id)
        with pytest.raises(ApiError, match="damaged on every replica") as raised:
            await executor.call(Call.to(partition, table, getattr(storage_pb2, kind)(), any_replica=any_replica))
        assert raised.value.status == 500

    run(1, story)


@pytest.mark.slow
def test_a_commit_that_meets_damage_is_finished_after_a_late_repair():
    async def story(world):
        await world.start()
        partition = replica(world, "node-a").partition_id

        def after_damage(*arguments, commit):
            damage_all(world, partition, HOPELESS)
            return finish(*arguments, commit=commit)

        puts = [{"Put": {"TableName": TABLE, "Item": key}} for key in KEYS]
        with patch("trizone.router.transactions.coordinator.finish", after_damage):
            reply = await world.client.call_once("TransactWriteItems", {"TransactItems": puts})
            await asyncio.sleep(900)  # the ledger's row expires
        damage_all(world, partition, WHOLE)
        assert await until(lambda: not marks_left(world.cluster), 30)
        scan = await world.client.call("Scan", {"TableName": TABLE, "ConsistentRead": True})
        assert (scan.body["Count"], reply.error) == (len(KEYS), "InternalServerError")

    run(1, story, partitions=2)


@pytest.mark.parametrize("damage", [HOPELESS, ReplicaHealth(HealthState.REPAIRING, frozenset([Damage.ROW]))])
def test_a_damaged_follower_sends_a_new_router_to_the_leader(damage):
    async def story(world):
        await world.start()
        first, router = leader(world), world.cluster.routers[0]
        await router.crash()
        world.cluster.start()
        assert await until(lambda: router.ready, 5)
        replica(world, first).lifecycle.set_health(damage)
        world.node(first).hand_over_all()
        hosted = replica(world, first)
        assert await until(lambda: hosted.replica.leader not in (0, hosted.replica.replica), 5)
        reply = await world.client.call_once("PutItem", {"TableName": TABLE, "Item": KEYS[0]})
        assert reply.error == ""

    run(1, story)


@pytest.mark.rotating
def test_a_leader_whose_hand_overs_all_failed_tries_again():
    async def story(world):
        await world.start()
        await world.write(20)
        node, hosted = world.node(leader(world)).node, replica(world, leader(world))
        with (
            patch.object(type(hosted.replica.elections), "hand_over", lambda *_: Effects()),
            patch.object(Sender, "_can_supply", return_value=False),
        ):
            node.upkeep.repairs.damaged(hosted, Damage.DIVERGED, "rows are lost")
            await asyncio.sleep(20)
            assert hosted.health.state is HealthState.STRANDED
        assert await until(lambda: not hosted.health.is_damaged, RETRY_INTERVAL_MAX_S, step=1)
        await world.settle()
        world.check()
        await world.check_items()

    run(1, story)


@pytest.mark.parametrize("intact", range(2))
def test_an_eventual_read_finds_the_one_intact_follower(intact):
    async def story(world):
        await world.start()
        followers = [node.name for node in world.cluster.nodes if node.name != leader(world)]
        damage_all(
            world, replica(world, "node-a").partition_id, ReplicaHealth(HealthState.REPAIRING, frozenset([Damage.ROW]))
        )
        replica(world, followers[intact]).lifecycle.set_health(WHOLE)
        assert (await world.client.call_once("GetItem", {"TableName": TABLE, "Key": KEYS[0]})).error == ""

    run(1, story)


@pytest.mark.rotating
@pytest.mark.parametrize("is_elected", [False, True])
def test_the_preferred_leader_stays_a_follower_during_a_long_repair(is_elected):
    async def story(world):
        await world.start()
        await world.write(5)
        repairs, hosted = world.node(leader(world)).node.upkeep.repairs, replica(world, leader(world))
        epoch = hosted.replica.epoch
        async with repairs._replacer.lock:
            repairs.damaged(hosted, Damage.STORE, "rows are lost")
            assert await world.put(5)
            if is_elected:
                await asyncio.sleep(5)
                hand_overs = world.node(leader(world)).node.upkeep.repairs._hand_overs
                hand_overs.to(replica(world, leader(world)), hosted.replica.replica)
            await asyncio.sleep(60)
            assert await world.put(5)
            assert hosted.replica.epoch == epoch + (3 if is_elected else 1)
        assert await until(lambda: hosted.serving and not hosted.health.is_damaged, 60, step=1)
        await world.check_items()

    run(1, story)


@pytest.mark.rotating
@pytest.mark.parametrize("down", [0, 1])
def test_leadership_comes_to_rest_when_no_running_replica_is_intact(down):
    async def story(world):
        await world.start()
        await world.write(5)
        for node in world.cluster.nodes[:down]:
            await node.crash()
        for node in world.cluster.nodes[down:]:
            hosted = replica(world, node.name)
            node.node.upkeep.repairs.damaged(hosted, Damage.DIVERGED, "rows are lost")
        await asyncio.sleep(90)
        epoch = hosted.replica.epoch
        await asyncio.sleep(30)
        assert hosted.replica.epoch <= epoch + 3

    run(1, story)


async def begin_long_repair(world, name):
    """The repair waits until the returned stack is closed."""
    repairs, stack = world.node(name).node.upkeep.repairs, AsyncExitStack()
    await stack.enter_async_context(repairs._replacer.lock)
    repairs.damaged(replica(world, name), Damage.STORE, "rows are lost")
    return stack


@pytest.mark.rotating
@pytest.mark.parametrize("failure", ["damage", "damage and a zone down", "full disk", "drain"])
def test_a_failing_leader_waits_for_a_repaired_follower(failure):
    async def story(world):
        await world.start()
        await world.write(5)
        await asyncio.sleep(2)  # all nodes have heard each other
        first = leader(world)
        others = [node.name for node in world.cluster.nodes if node.name != first and node.hosted_all()]
        if failure == "damage and a zone down":
            await world.node(others.pop()).crash()
        repairs = {name: await begin_long_repair(world, name) for name in others}
        assert await world.put(5)
        watched = replica(world, others[0]).replica
        epoch = watched.epoch
        if failure == "full disk":
            world.node(first).disk.fill(100_000)
        elif failure == "drain":
            await change_node(world, first, admin_pb2.NodeRequest.DRAIN)
        else:
            repairs[first] = await begin_long_repair(world, first)
            await asyncio.sleep(3)
            hand_overs = world.node(leader(world)).node.upkeep.repairs._hand_overs
            hand_overs.to(replica(world, leader(world)), replica(world, first).replica.replica)
        await asyncio.sleep(40)
        assert watched.epoch <= epoch + 3
        for name in sorted(repairs.keys() - {leader(world)}):
            await repairs[name].aclose()
        await asyncio.sleep(5)
        assert await world.put(5)

    run(2, story, zones=(2, 2, 2) if failure == "drain" else (1, 1, 1), **SMALL_STORES)


def test_eventual_reads_learn_the_leader_from_a_damaged_follower():
    async def story(world):
        await world.start()
        await world.write(5)
        executor = world.cluster.routers[0].router.executor
        await begin_long_repair(world, leader(world))
        await asyncio.sleep(3)
        with patch.object(executor, "_refused", wraps=executor._refused) as refused:
            for key in KEYS:
                assert (await world.client.call_once("GetItem", {"TableName": TABLE, "Key": key})).error == ""
        assert refused.call_count == 1

    run(1, story)
