"""Imports, restores and backfills with sorted blocks."""

import asyncio
from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.archive.load_steps import COUNT, back_up, call, fill, nodes, running_jobs, start_import
from tests.simulation.checkers.global_indexes import unfinished_indexes, wrong_indexes
from tests.simulation.faults.sickness import busiest, slow_disk
from tests.simulation.harness.seeds import for_seed, fresh_seeds
from tests.simulation.harness.stores import damage_row
from tests.simulation.scenarios.loads import draw_loads, run_loads, small_blocks
from tests.simulation.sick.stories import TABLE, run
from tests.support.mutants.patches import nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.samples.grouped_table import index_request
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cluster.blocks.loader import BlockLoader
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.integrity.verification import Verification
from trizone.storagenode.upkeep.load_checks import LoadChecks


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
def test_a_store_that_loses_a_loaded_row_is_noticed_before_it_serves(kind):
    check, harmed = LoadChecks._check, []

    async def check_after_a_loss(checks, hosted):
        if not harmed and hosted.replica.role == "follower":
            hosted.applying.flush()
            key, _ = next(hosted.store.scan(b"", b""))
            damage_row(hosted.store, layout.ITEM + key, None)
            harmed.append(hosted)
        await check(checks, hosted)
        assert hosted not in harmed or not hosted.health.serves

    async def story(ward):
        copy = await load(ward, kind)
        assert (len(harmed), sum(node.assembly.load_checks.verified for node in nodes(ward))) == (1, 2)
        assert [(await call(ward, "Scan", copy))["Count"] for _ in range(6)] == [COUNT] * 6
        await ward.settle()
        assert not any(wrong_indexes(ward.cluster))

    with small_blocks(), patch.object(LoadChecks, "_check", check_after_a_loss):
        run(story, partitions=1)


@pytest.mark.parametrize("kind", tiered(["index"], extended=["restore", "import"]))
def test_a_load_finishes_with_a_zone_down(kind):
    async def story(ward):
        await ward.cluster.nodes[1].crash(power_lost=True)
        await asyncio.sleep(3)
        assert (await call(ward, "Scan", await load(ward, kind)))["Count"] == COUNT
        assert sum(node.assembly.load_checks.verified for node in nodes(ward)) == 2

    with small_blocks():
        run(story, partitions=1)


@pytest.mark.extended
def test_a_store_is_verified_only_once_it_has_applied_the_last_block():
    check, counts = LoadChecks._check, []

    async def counted_check(checks, hosted):
        await check(checks, hosted)
        counts.append(hosted.store.applied().items)

    with small_blocks(), patch.object(LoadChecks, "_check", counted_check):
        run(partial(load, kind="restore"), partitions=1)
    assert counts == [COUNT] * 3


def test_a_backup_verifies_each_store_once():
    async def story(ward):
        await fill(ward)
        with patch.object(Verification, "__init__", autospec=True, side_effect=Verification.__init__) as begun:
            await back_up(ward)
        assert begun.call_count == 2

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
