"""Reads of a stream that wait at the leader. Times are virtual."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, TABLE
from tests.simulation.harness.splitting_table import run_splitting
from tests.support.waiting import until
from trizone.dynamo.errors import ApiError
from trizone.router.streams.identifiers import HORIZON
from trizone.router.streams.shards import read_shard
from trizone.storagenode.replicas.applier import GATHER_SECONDS
from trizone.storagenode.serving import stream_waits

pytestmark = pytest.mark.extended


class Waiter:
    """Waits at the head of the table's first shard."""

    def __init__(self, table):
        self.table, self.cluster = table, table.regions.clusters[EAST]
        self.router = self.cluster.routers[0]
        (self.partition,) = table.partitions()

    @classmethod
    async def of(cls, table):
        await table.create(indexed=False)
        await table.write([0])
        await asyncio.sleep(3)
        return cls(table)

    @property
    def leader(self):
        return next(node for node in self.cluster.nodes if node.leads)

    async def read(self, place, limit, wait_ms=0):
        table, context = self.table.regions.topology(EAST).table_named(TABLE), self.router.router.triggers.context
        return await read_shard(table, table.streams[-1], (self.partition.id, 0), place, limit, context, wait_ms)

    async def wait(self, wait_ms=10_000, count=1):
        """Returns the task of a wait that the leader holds."""
        head, leader = (await self.read(HORIZON, 100)).next, self.leader.node
        before = len(leader.assembly.serving.stream_waits)
        tasks = [asyncio.create_task(self.read(head, 0, wait_ms)) for _ in range(count)]
        assert await until(lambda: len(leader.assembly.serving.stream_waits) == before + count, 1, 0.001)
        return tasks[0] if count == 1 else asyncio.gather(*tasks)


async def timed(awaited):
    began = asyncio.get_running_loop().time()
    return await awaited, asyncio.get_running_loop().time() - began


@pytest.mark.rotating
def test_a_wait_ends_with_a_commit_or_its_time_and_is_neither_load_nor_slow(caplog):
    async def story(table):
        waiter = await Waiter.of(table)
        for _ in range(5):
            waiting = await waiter.wait()
            await asyncio.sleep(1.013)
            assert not waiting.done()
            await table.write([0])
            page, seconds = await timed(waiting)
            assert not page.at_head
            assert seconds < GATHER_SECONDS / 5

        for wait_ms, expected in ((2_000, 2.0), (60_000, stream_waits.WAIT_SECONDS_MAX)):
            before = waiter.leader.node.requests
            pages, seconds = await timed(await waiter.wait(wait_ms, count=300))
            assert all(page.at_head for page in pages)
            assert seconds == pytest.approx(expected, abs=0.2)
            assert waiter.leader.node.requests - before < 10
        assert not any(hosted.applying.watchers for hosted in waiter.leader.hosted_all())

        with patch.object(stream_waits, "WAITS_MAX", 1):
            first = await waiter.wait()
            _, seconds = await timed(await waiter.wait())
            assert seconds == pytest.approx(stream_waits.CROWDED_WAIT_SECONDS, abs=0.05)
            assert not first.done()
            await first

    run_splitting(story, EAST)
    assert not [record for record in caplog.records if record.name.endswith("storagenode.requests")]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("event", ["split", "disable", "delete", "hand over", "isolate", "disconnect"])
def test_a_wait_is_released(event):
    async def story(table):
        waiter = await Waiter.of(table)
        waiting, leader, cluster = await waiter.wait(), waiter.leader, waiter.cluster
        if event == "split":
            await table.seal(waiter.partition)
        elif event == "disable":
            await table.regions.call(EAST, "UpdateTable", StreamSpecification={"StreamEnabled": False})
        elif event == "delete":
            await table.regions.call(EAST, "DeleteTable")
        elif event == "hand over":
            leader.hand_over_all()
        elif event == "isolate":
            for node in cluster.nodes:
                cluster.network.cut(leader.name, node.name)
        else:
            waiter.router.router.triggers.context.executor.abandon()
        assert await until(lambda: not len(leader.node.assembly.serving.stream_waits), 3)
        if event in ("hand over", "isolate"):
            await asyncio.sleep(3)
            await table.write([0])
        (page,), seconds = await timed(asyncio.gather(waiting, return_exceptions=True))
        assert seconds < 1
        assert isinstance(page, ApiError) if event == "disconnect" else page.next is None or not page.at_head

    run_splitting(story, EAST)
