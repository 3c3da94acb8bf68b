"""A source without room for its file to grow holds the partition's writes, but only while the transfer advances."""

import asyncio

import pytest

from tests.simulation.harness.file_rebuilds import ITEMS, RESERVE, run_rebuild
from tests.simulation.harness.replicas import replica
from tests.simulation.harness.snapshot_cluster import TABLE
from tests.support.waiting import until
from trizone.storagenode.replicas.pins import STALLED_S

pytestmark = pytest.mark.rotating


@pytest.mark.parametrize("source", ["source", "third"])
def test_reads_go_on_while_writes_are_held_and_a_silent_receiver_ends_the_hold(source):
    async def story(rebuild, world):
        await rebuild.prepare(world, size=8000)
        (other,) = {rebuild.source, rebuild.third} - {name := getattr(rebuild, source)}
        rebuild.node(other).transfers.sender._can_supply = lambda *_: False
        world.node(name).disk.free = lambda _: RESERVE + (1 << 20)
        await asyncio.sleep(2)  # until it has measured its disk
        await rebuild.begin(pieces=1)
        (pin,) = replica(world, name).lifecycle.unverified_copies

        async def write():
            for number in range(ITEMS):
                await rebuild.put(number, size=30_000)

        async def read():
            for is_strong in (True, False):
                body = {"TableName": TABLE, "Key": {"id": {"S": "item-0"}}, "ConsistentRead": is_strong}
                async with asyncio.timeout(1):
                    assert (await world.client.call_once("GetItem", body)).body["Item"]

        writer = asyncio.create_task(write())
        assert await until(lambda: pin.bound.holds, 5)
        for _ in range(16):
            await asyncio.sleep(0.5)
            await read()
        assert pin.bound.holds
        for each in (rebuild.source, rebuild.third):
            world.cluster.network.cut(each, rebuild.target)
        async with asyncio.timeout(STALLED_S + 3):
            assert await rebuild.put(ITEMS)
        writer.cancel()
        world.cluster.network.mend()
        del world.node(name).disk.free
        for each in world.cluster.nodes:  # or a second download would take minutes
            each.node.assembly.pace.bytes_per_second = 4 << 20
        await rebuild.finish()

    run_rebuild(story, disk_reserve_bytes=RESERVE, snapshot_bytes_per_second=64 << 10, log_bytes_max=7 << 20)
