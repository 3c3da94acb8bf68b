"""Imports, restores and backfills with sorted blocks."""

import asyncio
from collections import Counter
from contextlib import nullcontext
from unittest.mock import patch

import pytest

from tests.simulation.archive.load_steps import COUNT, back_up, call, fill, running_jobs, start_import
from tests.simulation.checkers.global_indexes import unfinished_indexes, wrong_indexes
from tests.simulation.faults.sickness import busiest, slow_disk
from tests.simulation.harness.old_sources import old_sources
from tests.simulation.harness.seeds import for_seed, fresh_seeds
from tests.simulation.harness.stores import drop_from_leaf, first_item_keys
from tests.simulation.scenarios.loads import draw_loads, run_loads, small_blocks
from tests.simulation.sick.stories import TABLE, run
from tests.support.mutants.patches import nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.samples.grouped_table import index_request
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.autoadmin.archive import snapshot_part
from trizone.cluster.blocks.loader import BlockLoader


@pytest.mark.parametrize("seed", tiered(extended=fresh_seeds(1), slow=range(1, 9), soak=range(9, 201)))
def test_loads_in_a_storm_end_with_exactly_the_right_rows(seed):
    outcome = run_loads(seed, for_seed(draw_loads(seed), seed))
    assert not outcome.violations, outcome.report()


MUTANTS = Mutants(lambda seed, draw: run_loads(seed, draw(seed)), seeds=range(1, 6))
MUTANTS.add("a round is never fenced", draw_loads, "index index-", replaced(BlockLoader, "raise_fence", nothing_async))


class TestMutants(MutantTests):
    mutants = MUTANTS


async def load(ward, kind):
    """Run a job that copies the items, and return the arguments with which to scan the copy."""
    await fill(ward)
    await asyncio.sleep(2)  # auto-admin hears of the table's size
    if kind == "index":
        await call(ward, "UpdateTable", index_request(TABLE, "copy"))
    elif kind == "restore":
        await call(ward, "RestoreTableFromBackup", {**await back_up(ward), "TargetTableName": "copy"})
    else:
        await start_import(ward)
    assert await until(lambda: not running_jobs(ward) and not any(unfinished_indexes(ward.cluster)), 30)
    return {"TableName": TABLE, "IndexName": "copy"} if kind == "index" else {"TableName": "copy"}


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("kind", tiered(["import"], extended=["restore", "index"]))
def test_a_store_that_loses_a_loaded_row_gives_no_wrong_answer(kind):
    async def story(ward):
        copy = await load(ward, kind)
        await ward.settle()
        table = ward.cluster.auto_admin.service.topology.table_named(copy["TableName"])
        table_id = table.global_indexes[0].table if kind == "index" else table.id
        replicas = (hosted for member in ward.cluster.nodes for hosted in member.hosted_all())
        (harmed,) = (hosted for hosted in replicas if hosted.table_id == table_id and hosted.serving)
        harmed.applying.flush()
        drop_from_leaf(harmed.store, *first_item_keys(harmed.store, 1))
        assert [(await call(ward, "Scan", copy))["Count"] for _ in range(12)] == [COUNT] * 12
        await ward.settle()
        assert len(list(harmed.store.scan(b"", b""))) == COUNT
        assert not any(wrong_indexes(ward.cluster))

    with small_blocks():
        run(story, partitions=1)


@pytest.mark.parametrize("kind", tiered(["index"], extended=["restore", "import"]))
def test_a_load_finishes_with_a_zone_down(kind):
    async def story(ward):
        await ward.cluster.nodes[1].crash(power_lost=True)
        await asyncio.sleep(3)
        assert (await call(ward, "Scan", await load(ward, kind)))["Count"] == COUNT

    with small_blocks():
        run(story, partitions=1)


@pytest.mark.parametrize(("is_upgraded", "walks"), [(False, 2), (True, 0)])
def test_a_backup_asks_only_old_nodes_to_verify_each_store_once(is_upgraded, walks):
    async def story(ward):
        await fill(ward)
        with (
            nullcontext() if is_upgraded else old_sources(),
            patch.object(snapshot_part, "read_items", side_effect=snapshot_part.read_items) as read_items,
        ):
            await back_up(ward)
        assert Counter(each.kwargs["verifies"] for each in read_items.call_args_list)[True] == walks

    with (
        patch("trizone.cluster.archive.manifest.RUN_BYTES", 200),
        patch("trizone.storagenode.state.changes.archive_reads.SLICE_ITEMS", 2),
    ):
        run(story, partitions=2)


@pytest.mark.parametrize("kind", tiered(extended=["import"], slow=["restore", "index"]))
@pytest.mark.parametrize("sync_s", tiered([0.2], slow=[5]))
def test_a_load_finishes_while_a_disk_is_slow(kind, sync_s):
    async def story(ward):
        async with slow_disk(sync_s, ward.cluster, busiest(ward.cluster.nodes)):
            assert await until(ward.impaired, 30)
            assert (await call(ward, "Scan", await load(ward, kind)))["Count"] == COUNT

    with small_blocks():
        run(story, partitions=1)
