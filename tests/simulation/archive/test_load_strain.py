"""Loads whose indexes lag, whose tables are written all the time, or whose targets are deleted."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.archive.load_steps import COUNT, back_up, call, fill, jobs, nodes, running_jobs, start_import
from tests.simulation.checkers.global_indexes import unfinished_indexes, wrong_indexes
from tests.simulation.scenarios.loads import small_blocks
from tests.simulation.sick.stories import TABLE, run
from tests.support.samples.grouped_table import index_request
from tests.support.waiting import until
from trizone.cluster.blocks.loader import BlockLoader
from trizone.router.apis.dynamodb import delete_table
from trizone.storagenode.feeds.block_fill import BlockFill
from trizone.storagenode.feeds.propagation import IndexSender

pytestmark = pytest.mark.extended


@pytest.fixture(autouse=True)
def _small_blocks():
    with small_blocks():
        yield


@contextmanager
def delayed(owner, name, seconds):
    """Have each call of a coroutine method wait first. Provide a list that grows when one begins."""
    method, begun = getattr(owner, name), []

    async def late(*arguments):
        begun.append(name)
        await asyncio.sleep(seconds)
        return await method(*arguments)

    with patch.object(owner, name, late):
        yield begun


def replicas(ward):
    return [hosted for member in ward.cluster.nodes for hosted in member.hosted_all()]


async def await_jobs(ward):
    assert await until(lambda: not running_jobs(ward) and not any(unfinished_indexes(ward.cluster)), 60)


async def start_indexed_copy(ward, kind):
    """Have a job make the table "copy", with one global index."""
    if kind == "import":
        await start_import(ward, indexed=True)
        return
    await call(ward, "UpdateTable", index_request(TABLE, "groups"))
    await await_jobs(ward)
    await fill(ward)
    await call(ward, "RestoreTableFromBackup", {**await back_up(ward), "TargetTableName": "copy"})


def stalled_indexes_of_the_copy():
    send = IndexSender.send
    return patch.object(IndexSender, "send", lambda feed: feed.hosted.partition.schema.name == "copy" or send(feed))


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("kind", ["import", "restore"])
def test_a_loaded_table_opens_only_once_its_index_is_complete(kind):
    async def story(ward):
        with stalled_indexes_of_the_copy(), patch("trizone.router.jobs.new_table.INDEX_LAG_BYTES", 1 << 20):
            await start_indexed_copy(ward, kind)
            await asyncio.sleep(4)
            assert (await call(ward, "DescribeTable", {"TableName": "copy"}))["Table"]["TableStatus"] == "CREATING"
        await await_jobs(ward)
        for hosted in replicas(ward):
            hosted.applying.flush()  # as a read would, since the checker looks at the stores
        assert not any(wrong_indexes(ward.cluster))

    run(story, partitions=1)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("kind", ["import", "restore"])
def test_a_load_does_not_pile_up_changes_for_an_index_that_lags(kind):
    async def story(ward):
        with stalled_indexes_of_the_copy():
            await start_indexed_copy(ward, kind)
            await asyncio.sleep(4)
            table = ward.cluster.auto_admin.service.topology.table_named("copy")
            assert 0 < max(each.store.applied().items for each in replicas(ward) if each.table_id == table.id) < COUNT
        await await_jobs(ward)
        assert (await call(ward, "Scan", {"TableName": "copy", "IndexName": "groups"}))["Count"] == COUNT

    with (
        patch("trizone.cluster.archive.history.PAGE_ROWS", 8),
        patch("trizone.cluster.blocks.loader.BLOCKS_IN_FLIGHT", 1),
    ):
        run(story, partitions=1)


def test_deleting_the_table_cancels_its_import():
    async def story(ward):
        with delayed(BlockLoader, "_send", 2) as begun:
            await start_import(ward)
            assert await until(lambda: begun, 10)
            await call(ward, "DeleteTable", {"TableName": "copy"})
            await await_jobs(ward)
        assert [job.state for job in jobs(ward) if job.kind == "import"] == ["CANCELLED"]

    run(story, partitions=1)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("step", ["_send", "raise_fence"])
@pytest.mark.parametrize("deleted", ["index", "table"])
def test_a_backfill_whose_target_is_deleted_ends(deleted, step):
    async def story(ward):
        await fill(ward)
        with delayed(BlockLoader, step, 2) as begun:
            await call(ward, "UpdateTable", index_request(TABLE, "copy"))
            assert await until(lambda: begun, 10)
            feeds = [feed for node in nodes(ward) for feed in node.feeds.loop.feeds()]
            (task,) = [feed.blocks._task for feed in feeds]
            if deleted == "index":
                updates = [{"Delete": {"IndexName": "copy"}}]
                await call(ward, "UpdateTable", {"TableName": TABLE, "GlobalSecondaryIndexUpdates": updates})
            else:
                with patch.object(delete_table, "check_global_indexes_built"):  # as for `trizone table delete`
                    await call(ward, "DeleteTable", {"TableName": TABLE})
            await asyncio.sleep(8)
        assert task.done()

    run(story, partitions=1)


def test_each_round_that_writes_cut_short_begins_at_the_logged_progress():
    async def load(blocks, opened_at, real=BlockFill._load):
        logged.append((blocks._fill().through, blocks.through))
        return await real(blocks, opened_at)

    async def story(ward):
        await fill(ward)
        await call(ward, "UpdateTable", index_request(TABLE, "copy"))
        await await_jobs(ward)
        assert not any(wrong_indexes(ward.cluster))

    logged = []
    with patch("trizone.storagenode.feeds.block_fill.HELD_ENTRIES_MAX", 0), patch.object(BlockFill, "_load", load):
        run(story, partitions=1)
    assert len({through for through, start in logged if through == start}) == len(logged) > 10


def test_a_job_names_the_index_that_it_waits_for():
    async def story(ward):
        def notes():
            return [job.note for job in jobs(ward) if job.kind == "import"]

        with stalled_indexes_of_the_copy():
            await start_import(ward, indexed=True)
            assert await until(lambda: notes() == ["waiting for the index groups"], 15)
        await await_jobs(ward)
        assert notes() == [""]

    run(story, partitions=1)
