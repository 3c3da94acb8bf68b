"""A command waits for a backup that moves, or that is queued behind others, and gives up one that only fails."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.archive.snapshots import ITEMS, add_table, begin_backup, fill, is_available, traffic_of
from tests.simulation.archive.stories import Disk, problems, run
from tests.simulation.identity.world import operator_of
from tests.simulation.scenarios.histories import TABLE
from tests.support.waiting import until
from trizone.autoadmin.archive import context, node_turns
from trizone.cluster.archive.records import BACKUPS
from trizone.dynamo.errors import unavailable
from trizone.operator_tools.backup import patience

pytestmark = pytest.mark.extended
STANDSTILL_S = 4
WAIT_MAX_S = 120


@pytest.fixture(autouse=True)
def short_waits():
    with patch.object(patience, "STANDSTILL_S", STANDSTILL_S):
        yield


async def is_awaited(copy, key):
    """Wait for one backup as a command does. Return True once it is finished, and False if it is given up."""
    waiting = patience.Patience(operator_of(copy.cluster))
    async with asyncio.timeout(WAIT_MAX_S):
        while not is_available(copy, key):
            if await waiting.is_over([BACKUPS.get(copy.topology.records, key)]):
                return False
            await asyncio.sleep(0.2)
    return True


def fail_first_part(traffic, times):
    """Make so many reads of the first partition that is asked fail. Return the list of that partition's reads."""
    reads = []

    async def read(partition):
        if not reads or reads[0] == partition.id:
            reads.append(partition.id)
            if len(reads) <= times:
                raise unavailable("It hiccups")

    traffic.before_read = read
    return reads


def test_a_failure_that_has_passed_neither_stays_in_the_status_nor_ends_the_wait(monkeypatch):
    monkeypatch.setattr(node_turns, "PER_NODE", 1)

    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy, read_s=0.7) as traffic:
            reads = fail_first_part(traffic, 1)
            key, _ = await begin_backup(copy)
            awaited = asyncio.create_task(is_awaited(copy, key))
            assert await until(lambda: "It hiccups" in problems(copy), 5)
            assert await until(lambda: not problems(copy), WAIT_MAX_S)
            still_queued = len(reads) == 1
            assert (await awaited, still_queued) == (True, True)

    run(story, partitions=18)


@pytest.mark.rotating
def test_a_failing_partition_ends_the_wait_only_once_the_others_are_copied():
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy, read_s=0.7) as traffic:
            fail_first_part(traffic, float("inf"))
            key, _ = await begin_backup(copy)
            assert not await is_awaited(copy, key)
            assert traffic.uploaded > 0.8 * ITEMS
            assert "It hiccups" in problems(copy)

    run(story, partitions=9)


@pytest.mark.rotating
def test_reads_whose_uploads_always_fail_are_no_progress():
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy):
            key, _ = await begin_backup(copy)
            Disk(copy.world.store, "reserve")
            assert not await is_awaited(copy, key)

    run(story, partitions=9, archive_bytes_per_second=20_000, archive_limits_idle=True)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("ahead", ["moves", "hangs", "fails slowly"])
@pytest.mark.parametrize("bound", ["for a node", "in all"])
def test_a_table_in_the_queue_is_as_active_as_those_ahead(bound, ahead, monkeypatch):
    """A step ahead takes several times `STANDSTILL_S`, because of the rate limit or because many fail in turn."""
    monkeypatch.setattr(*((node_turns, "PER_NODE") if bound == "for a node" else (context, "PARTS_AT_ONCE")), 1)

    async def story(copy, _):
        async def read(partition):
            if partition.table == copy.topology.table_named("last").id:
                is_reached.set()
            elif ahead == "hangs":
                await asyncio.Event().wait()
            elif ahead == "fails slowly":
                await asyncio.sleep(STANDSTILL_S * 0.7)
                raise unavailable("It does not answer")

        others, is_reached = [TABLE, "second", "third"], asyncio.Event()
        await fill(copy, 30)
        for name in (*others[1:], "last"):
            await add_table(copy, name, 30)
        with traffic_of(copy, read_s=0) as traffic:
            traffic.before_read = read
            for name in others:
                await begin_backup(copy, name)
            key, _ = await begin_backup(copy, "last")
            awaited, reached = asyncio.create_task(is_awaited(copy, key)), asyncio.create_task(is_reached.wait())
            await asyncio.sleep(STANDSTILL_S)
            assert not reached.done()
            await asyncio.wait([awaited, reached], return_when=asyncio.FIRST_COMPLETED)
            assert (reached.done(), awaited.done()) == (ahead != "hangs", ahead == "hangs")
            awaited.cancel()
            reached.cancel()

    run(story, partitions=3, archive_bytes_per_second=1_000, archive_limits_idle=True)
