"""Partitions are copied at once, within the bounds for each node and for auto-admin."""

import asyncio
from collections import Counter
from contextlib import ExitStack
from unittest.mock import patch

import pytest

from tests.simulation.archive.snapshots import (
    ITEMS,
    RUN_ITEMS_MAX,
    add_table,
    archiver_of,
    assert_finishes,
    begin_backup,
    fill,
    is_available,
    partitions_of,
    traffic_of,
)
from tests.simulation.archive.stories import Disk, folder_of, problems, run
from tests.simulation.cold.pages import Coldness, cold_pages
from tests.simulation.harness.old_sources import OldSources, old_sources
from tests.simulation.scenarios.histories import TABLE
from tests.support.simulated.process import current_process
from tests.support.waiting import until
from trizone.autoadmin.archive import context, node_turns
from trizone.cluster.runtime.pace import BUSY_RATE
from trizone.dynamo.errors import unavailable
from trizone.storagenode.core.load_level import LoadGauge, NodeJob
from trizone.storagenode.state.changes import archive_reads

pytestmark = pytest.mark.extended


def now():
    return asyncio.get_running_loop().time()


def test_nine_nodes_take_at_most_half_the_time_of_three(monkeypatch):
    """The tables are cold, and each batch of reads takes a node's disk 50 ms."""
    monkeypatch.setattr("tests.simulation.harness.client.TIMEOUT_RANGE_S", (20, 20))

    async def story(copy, _):
        await fill(copy, 5 * ITEMS)
        copy.world.store.delay_s = 0.002
        with ExitStack() as slow_disks, patch.object(archive_reads, "SLICE_ITEMS", 1):
            for node in copy.cluster.nodes:
                slow_disks.enter_context(coldness.of(node.disk).of(0.05))
            began = now()
            await assert_finishes(copy, await begin_backup(copy))
            return now() - began

    seconds = []
    for zones in ((1, 1, 1), (3, 3, 3)):
        with cold_pages(Coldness(kept_s=0.3)) as coldness:
            seconds.append(run(story, zones=zones, partitions=18))
    assert seconds[1] <= seconds[0] / 2


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("in_all", [24, 4])
def test_all_tables_share_the_bounds_and_a_small_one_waits_for_none(in_all, monkeypatch):
    monkeypatch.setattr(context, "PARTS_AT_ONCE", in_all)

    async def story(copy, _):
        await fill(copy, ITEMS // 2)
        for name, items in (("second", ITEMS // 2), ("small", 2)):
            await add_table(copy, name, items)
        with traffic_of(copy, read_s=0) as traffic:
            large = {copy.topology.table_named(name).id for name in (TABLE, "second")}
            reading, may_read = [], asyncio.Event()

            async def hold(partition):
                if partition.table in large:
                    reading.append(partition)
                    await may_read.wait()

            traffic.before_read = hold
            backups = [await begin_backup(copy, name) for name in (TABLE, "second")]
            await asyncio.sleep(2)
            assert len(reading) == min(in_all, 3 * node_turns.PER_NODE)
            assert max(traffic.most_reads.values()) == node_turns.PER_NODE
            assert is_available(copy, (await begin_backup(copy, "small"))[0])
            may_read.set()
            await assert_finishes(copy, backups[0])
            await copy.expect(lambda: is_available(copy, backups[1][0]), "finish")

    run(story, partitions=9)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("fault", ["hangs", "fails"])
def test_one_partition_holds_up_neither_the_others_nor_changes_nor_requests(fault):
    async def story(copy, _):
        async def hold(partition):
            if partition.id == stuck.id and not is_mended.is_set():
                if fault == "fails":
                    raise unavailable("It is halted")
                await is_mended.wait()

        await fill(copy)
        stuck, is_mended = partitions_of(copy)[0], asyncio.Event()
        with traffic_of(copy) as traffic:
            traffic.before_read = hold
            first = await begin_backup(copy)
            unread = next(
                each for each in copy.cluster.nodes[0].hosted_all() if each.partition_id == stuck.id
            ).partition.applied.items
            assert await traffic.passes(len(copy.items) - unread - traffic.uploaded)
            await copy.write()
            began = now()
            second = await begin_backup(copy)
            assert now() - began < 0.5
            assert ("It is halted" in problems(copy)) == (fault == "fails")
            assert not is_available(copy, first[0])
            is_mended.set()
            await assert_finishes(copy, first)
            await assert_finishes(copy, second)
        assert not problems(copy)

    run(story, partitions=9)


@pytest.mark.rotating
def test_the_children_of_a_split_are_copied_at_once():
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy) as traffic:
            backup = await begin_backup(copy)
            await copy.split()
            await copy.write()
            await assert_finishes(copy, backup)
        assert max(traffic.most_reads.values()) == 2 or len(traffic.most_reads.keys() - {0}) == 2

    run(story, partitions=1)


@pytest.mark.rotating
def test_each_busy_node_has_its_own_rate_unless_the_operator_has_set_one_for_all():
    async def story(copy, _):
        await fill(copy)
        with patch.object(LoadGauge, "slows", lambda _, job, **__: job is NodeJob.BACKUPS):
            began = now()
            await assert_finishes(copy, await begin_backup(copy))
            return now() - began

    limit = {"partitions": 3, "archive_bytes_per_second": 40_000}
    for_all, for_each = (run(story, archive_limits_idle=is_set, **limit) for is_set in (True, False))
    assert for_all > ITEMS * 500 / (40_000 * BUSY_RATE)
    assert for_all / 4 < for_each < for_all / 2


@pytest.mark.rotating
def test_a_full_archive_is_offered_one_run_a_second():
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy, read_s=0.01) as traffic:
            backup = await begin_backup(copy)
            assert await traffic.passes(ITEMS // 4)
            disk = Disk(copy.world.store, "reserve")
            await asyncio.sleep(3)
            before = traffic.uploaded
            await asyncio.sleep(10)
            assert 0 < traffic.uploaded - before <= 11 * RUN_ITEMS_MAX
            assert "full" in problems(copy)
            disk.state = "ample"
            await assert_finishes(copy, backup)

    run(story, partitions=18)


def test_a_small_table_has_one_run_however_many_partitions():
    async def story(copy, _):
        await copy.note_moment()
        assert len(await folder_of(copy).runs(archiver_of(copy).manifest.snapshots[-1])) == 1

    run(story, partitions=8)


@pytest.mark.parametrize(
    ("tables", "archive"), [(10, "ample"), (10, "reserve"), pytest.param(300, "ample", marks=pytest.mark.slow)]
)
def test_an_old_node_has_few_verifications_open_however_many_tables_wait(tables, archive):
    """With 5 items a partition fills most of a run, so its verification is due while that is not uploaded yet."""
    counts, nodes = set(), {}

    def counted_step(old, hosted, step=OldSources.take_step):
        nodes[hosted] = current_process().name
        has_passed = step(old, hosted)
        counts.update(Counter(nodes[each] for each in old.under_way).values())
        return has_passed

    async def story(copy, _):
        names = [f"table-{number}" for number in range(tables)]
        for name in names:
            await add_table(copy, name, 5)
        with traffic_of(copy, read_s=0.02, store_s=0) as traffic, patch.object(OldSources, "take_step", counted_step):
            may_read = asyncio.Event()
            traffic.before_read = lambda _: may_read.wait()
            backups = [await begin_backup(copy, name) for name in names]
            disk = Disk(copy.world.store, archive)
            may_read.set()
            await asyncio.sleep(0 if archive == "ample" else 10)
            disk.state = "ample"
            assert await until(lambda: all(is_available(copy, key) for key, _ in backups), 300, 0.5)

    with old_sources(steps=4):
        run(story, partitions=1)
    assert max(counts) <= node_turns.PER_NODE
