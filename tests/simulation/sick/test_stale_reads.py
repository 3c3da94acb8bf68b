"""Eventually consistent reads through a router that only reads, while a replica falls behind."""

import asyncio
import math

import pytest

from tests.simulation.faults.sickness import SICKNESSES, busiest, cut_from_peers, slow_disk
from tests.simulation.sick.stories import run
from tests.support.tiers import tiered

ROWS = ["disk hangs", "cut from both peers", "log syncs take 5 s", "runs 0.2 s of each 2"]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("row", tiered(ROWS[:1], extended=ROWS))
@pytest.mark.parametrize("has_auto_admin", tiered([False], extended=[True]))
def test_reads_leave_a_replica_that_falls_behind(row, has_auto_admin):
    async def story(ward):
        await ward.count()
        if not has_auto_admin:
            await ward.cluster.auto_admin.crash()
        async with SICKNESSES[row](ward.cluster, busiest(ward.cluster.nodes)):
            for _ in range(4):
                await ward.write_for(1)
                before = ward.written
                await ward.write_for(3)
                assert await ward.count() >= before
                assert "Item" in await ward.ask(ward.reader, "GetItem", Key={"id": {"S": f"key-{before - 1}"}})

    run(story, partitions=1)


@pytest.mark.extended
def test_reads_leave_a_replica_that_has_missed_a_change_of_the_table():
    async def story(ward):
        await ward.count()
        async with cut_from_peers(ward.cluster, busiest(ward.cluster.nodes)):
            await ward.write_for(2)
            stream = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
            await ward.ask(ward.writer, "UpdateTable", StreamSpecification=stream)
            await asyncio.sleep(3)
            assert await ward.count() == ward.written

    run(story, partitions=1)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("survivor", tiered([0], extended=[1, 2]))
@pytest.mark.parametrize("power_lost", tiered([True], extended=[False]))
def test_the_last_running_node_answers_and_few_reads_wait_for_the_others(survivor, power_lost):
    async def story(ward):
        now, slow = asyncio.get_running_loop().time, []
        await asyncio.sleep(1)
        for node in ward.cluster.nodes:
            if node is not ward.cluster.nodes[survivor]:
                await node.crash(power_lost=power_lost)

        async def read():
            began = now()
            assert await ward.count() == ward.written
            slow.append(now() - began > 0.3)

        await asyncio.sleep(4)
        await read()
        reads = []
        for _ in range(100):
            reads.append(asyncio.create_task(read()))
            await asyncio.sleep(0.05)
        await asyncio.gather(*reads)
        assert sum(slow) <= 10

    run(story, partitions=1)


@pytest.mark.extended
def test_without_a_current_replica_the_least_stale_one_answers():
    async def story(ward):
        await ward.count()
        await ward.cluster.auto_admin.crash()
        hung = busiest(ward.cluster.nodes)
        async with slow_disk(math.inf, ward.cluster, hung):
            await ward.write_for(5)
            await asyncio.sleep(1)
            await busiest(ward.cluster.nodes).crash()
            await asyncio.sleep(5)
            assert [await ward.count() for _ in range(3)] == [ward.written] * 3

    run(story, partitions=1)


@pytest.mark.extended
def test_the_followers_of_an_idle_partition_stay_current():
    async def story(ward):
        await asyncio.sleep(20)
        for node in ward.cluster.nodes:
            (hosted,) = node.hosted_all()
            now = node.clock.boottime()
            assert now - hosted.freshness.level_at(hosted.replica, now) < 0.5

    run(story, partitions=1)


@pytest.mark.extended
def test_the_last_resort_ends_as_soon_as_a_current_replica_is_found():
    async def story(ward):
        cluster, stale = ward.cluster, busiest(ward.cluster.nodes)
        lost = {(cluster.routers[1].name, node.name) for node in cluster.nodes if node is not stale}
        async with cut_from_peers(cluster, stale):
            await ward.write_for(6)
            cluster.network.weather.refused |= lost
            assert await ward.count() < ward.written
            cluster.network.weather.refused -= lost
            counts = []
            for _ in range(20):
                counts.append(await ward.count())
                await asyncio.sleep(0.1)
            assert counts == sorted(counts)
            assert counts[-1] == ward.written

    run(story, partitions=1)
