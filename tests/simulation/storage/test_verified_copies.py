"""A copy has every item, whether its source checks each read or is a node of release 0.7.0, which verifies later."""

import asyncio
import gzip
import json
from contextlib import nullcontext
from math import inf
from unittest.mock import patch

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.compactions import prepare_compaction
from tests.simulation.harness.old_sources import hide_from_old_reads, old_sources
from tests.simulation.harness.replicas import follower, leader, replica
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.harness.stores import damage_row, drop_from_leaf, first_item_keys
from tests.simulation.storage.hidden_rows import (
    ITEMS,
    add_index,
    call,
    enable_time_to_live,
    expired_items,
    filled,
    hide_a_row,
)
from tests.support.waiting import until
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import node_pb2, storage_pb2
from trizone.formats import export_writer
from trizone.router.jobs.run import JobRun
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.state.expiry import Expiry
from trizone.storagenode.storage import layout

pytestmark = pytest.mark.extended

OLDER_CHECKPOINT = ("position", "fraction", "items", "size", "receipt", "written", "published")


@pytest.fixture
def old():
    with old_sources() as sources:
        yield sources


class HeldExport:
    """An export that stops after half of the items, until `finish` is called."""

    def __init__(self, monkeypatch):
        self.added, self._is_held, self._goes_on = 0, False, False
        self.files = []
        add = export_writer._OpenFile.add

        async def held_add(file, records):
            self._is_held = self.added >= ITEMS // 2
            assert await until(lambda: self._goes_on or not self._is_held, 300)
            self.added += len(records)
            await add(file, records)

        monkeypatch.setattr(export_writer._OpenFile, "add", held_add)
        monkeypatch.setattr(export_writer, "FILE_BYTES", 5000)
        monkeypatch.setattr("trizone.router.jobs.table_scan.PAGE_ROWS", 2)

    async def start(self, world):
        table = (await call(world, "DescribeTable", TableName=TABLE))["Table"]["TableArn"]
        started = await call(world, "ExportTableToPointInTime", TableArn=table, S3Bucket="bucket")
        self._arn = started["ExportDescription"]["ExportArn"]
        assert await until(lambda: self._is_held, 10)

    async def finish(self, world):
        """Let the export end, and check that its folder has each item once."""
        self._goes_on, ended = True, {}
        async with asyncio.timeout(60):
            while "EndTime" not in ended:
                await asyncio.sleep(0.5)
                ended = (await call(world, "DescribeExport", ExportArn=self._arn))["ExportDescription"]
        assert (ended["ExportStatus"], ended.get("ItemCount")) == ("COMPLETED", ITEMS)
        objects = world.cluster.storage.buckets["bucket"].objects
        self.files = [gzip.decompress(objects[key]).split() for key in objects if "/data/" in key]
        lines = [line for file in self.files for line in file]
        items = [json.loads(line)["Item"] for line in lines]
        assert sorted((item["id"]["S"], int(item["n"]["N"])) for item in items) == sorted(world.acknowledged.items())


def damage_at_first_read(hosted):
    """Hide a row from an old node's reads when a query first reads its store."""
    machine = hosted.partition

    def damage_and_read(*arguments):
        del machine.query_slice
        hide_a_row(hosted, hide_from_old_reads)
        return machine.query_slice(*arguments)

    machine.query_slice = damage_and_read


async def lead_on(world, name):
    member, hosted = world.node(leader(world)), replica(world, leader(world))
    member.process.call(member.node.parts.hand_overs.to, hosted, replica(world, name).replica.replica)
    assert await until(lambda: replica(world, name).serving, 5)


async def nothing_else_happens(_world):
    pass


async def the_leader_moves(world):
    await lead_on(world, follower(world))


async def the_leader_moves_away_and_back(world):
    first = leader(world)
    await lead_on(world, follower(world))
    await lead_on(world, first)


async def the_store_is_repaired_and_leads_again(world):
    member, hosted = world.node(leader(world)), replica(world, leader(world))
    member.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "it differs")
    assert await until(lambda: member.node.transfers.installer.installed, 20)
    await world.settle()
    if leader(world) != member.name:
        await lead_on(world, member.name)


async def the_node_restarts(world):
    member = world.node(leader(world))
    await member.crash(power_lost=True)
    member.start()
    await world.settle()


async def the_router_restarts_and_the_leader_moves(world):
    (router,) = world.cluster.routers
    await router.crash()
    await lead_on(world, follower(world))
    router.start()
    assert await until(lambda: router.ready, 10)


async def the_partition_splits(world):
    await lead_on(world, follower(world))
    catalog, hosted = world.cluster.routers[0].router.catalog, replica(world, leader(world))
    for attempt in range(5):
        await order_split(world.cluster, f"job-{attempt}", hosted.table_id, hosted.partition_id, b"")
        if await until(lambda: len(catalog.topology.partitions_of(hosted.table_id)) == 2, 10):
            return
    pytest.fail("no split")


@pytest.mark.usefixtures("old")
@pytest.mark.parametrize(
    "event",
    [
        nothing_else_happens,
        the_leader_moves,
        the_leader_moves_away_and_back,
        the_store_is_repaired_and_leads_again,
        the_node_restarts,
        the_router_restarts_and_the_leader_moves,
        the_partition_splits,
    ],
)
def test_an_export_reads_again_what_a_damaged_old_node_has_sent(event, monkeypatch):
    async def story(world):
        damage_at_first_read((await filled(world, leader))[1])
        await export.start(world)
        await event(world)
        await export.finish(world)

    export = HeldExport(monkeypatch)
    run(1, story)


def upgrade(world, old):
    old.upgraded |= {replica(world, member.name) for member in world.cluster.nodes}


def test_an_export_reads_again_what_a_node_has_sent_before_its_upgrade(old, monkeypatch):
    async def story(world):
        _, hosted = await filled(world, leader)
        damage_at_first_read(hosted)
        await export.start(world)
        await the_leader_moves(world)
        upgrade(world, old)
        monkeypatch.setattr(export_writer, "FILE_BYTES", 1 << 20)
        await export.finish(world)
        assert len(export.files) == 1, "going back must not cut the later files short"

    export = HeldExport(monkeypatch)
    run(1, story)


@pytest.mark.parametrize("event", [the_leader_moves, the_partition_splits])
def test_an_export_reads_no_checked_page_twice(event, monkeypatch):
    async def story(world):
        await filled(world, leader)
        await export.start(world)
        await event(world)
        await export.finish(world)
        assert export.added == ITEMS

    export = HeldExport(monkeypatch)
    run(1, story)


def test_an_export_goes_on_at_another_replica_if_a_page_is_damaged_while_it_runs(monkeypatch):
    async def story(world):
        _, hosted = await filled(world, leader)
        await export.start(world)
        drop_from_leaf(hosted.store, first_item_keys(hosted.store, ITEMS)[-1])
        await export.finish(world)
        await world.settle()
        assert (export.added, len(list(hosted.store.scan(b"", b"")))) == (ITEMS, ITEMS)

    export = HeldExport(monkeypatch)
    run(1, story)


def test_the_verifications_that_release_0_7_0_asks_for_pass_at_once_at_any_leader():
    async def story(world):
        async def ask(operation):
            (partition,) = executor.topology.partitions_of(table.id)
            return await executor.call(Call.to(partition, table, operation))

        async def ask_archive(**read):
            return (await ask(storage_pb2.Statistics(archive=storage_pb2.ArchiveRead(**read)))).statistics.archive

        member, hosted = await filled(world, leader)
        wanted = {"PointInTimeRecoveryEnabled": True}
        await call(world, "UpdateContinuousBackups", TableName=TABLE, PointInTimeRecoverySpecification=wanted)
        await asyncio.sleep(2)
        router = world.cluster.routers[0].router
        executor, table = router.executor, router.executor.topology.table_named(TABLE)
        scan = {"consistent": True, "scan": 7, "rereads": True, "limit": 1}
        pages = (await ask(storage_pb2.Query(**scan))).query, await ask_archive(items_from=ALL_KEYS.low)
        await the_leader_moves(world)
        checks = (await ask(storage_pb2.Query(is_recheck=True, **scan))).query, await ask_archive(verify=True)
        assert all(page.source for page in pages)
        assert [(check.source, check.verifying) for check in checks] == [(page.source, False) for page in pages]
        request = node_pb2.VerifyRequest(partition=hosted.partition_id).SerializeToString()
        assert node_pb2.VerifyReply.FromString(await member.node.assembly.unary["Node/Verify"](request)).has_ended

    run(1, story)


@pytest.mark.usefixtures("old")
def test_an_export_outlasts_the_same_damage_in_all_old_nodes(monkeypatch):
    async def story(world):
        await filled(world, leader)
        await export.start(world)
        for member in world.cluster.nodes:
            hide_a_row(replica(world, member.name), hide_from_old_reads)
        await export.finish(world)

    export = HeldExport(monkeypatch)
    run(1, story)


@pytest.mark.usefixtures("old")
def test_an_export_does_not_trust_an_older_routers_checkpoint(monkeypatch):
    """That router saves files before their recheck."""

    def as_an_older_router(job, done, total, checkpoint, advance=JobRun.advance):
        state = json.loads(checkpoint)
        known = {name: value for name, value in state.get("ahead", state).items() if name in OLDER_CHECKPOINT}
        advance(job, done, total, json.dumps(known).encode())

    async def story(world):
        damage_at_first_read((await filled(world, leader))[1])
        with patch.object(JobRun, "advance", as_an_older_router):
            await export.start(world)
            await the_router_restarts_and_the_leader_moves(world)
        await export.finish(world)

    export = HeldExport(monkeypatch)
    run(1, story)


@pytest.mark.parametrize("sources", [nullcontext, old_sources])
def test_an_export_whose_router_restarts_goes_on_after_its_last_file(sources, monkeypatch):
    async def story(world):
        await filled(world, leader)
        await export.start(world)
        (router,) = world.cluster.routers
        await router.crash()
        router.start()
        await export.finish(world)
        assert export.added <= ITEMS + 4  # the open file is lost

    export = HeldExport(monkeypatch)
    with sources():
        run(1, story)


@pytest.mark.usefixtures("old")
def test_an_export_ends_although_no_leader_lasts_for_a_whole_partition(monkeypatch):
    async def story(world):
        async def add_and_move(file, records):
            await add(file, records)
            if export.added > ITEMS // 2 and export.added % 12 == 0:
                await the_leader_moves(world)

        await filled(world, leader)
        monkeypatch.setattr(export_writer._OpenFile, "add", add_and_move)
        await export.start(world)
        await export.finish(world)
        assert export.added > ITEMS

    export = HeldExport(monkeypatch)
    add = export_writer._OpenFile.add
    run(1, story)


async def back_up_and_restore(world, while_running):
    """Check that a table which is restored from a new backup has exactly the items."""
    started = await call(world, "CreateBackup", TableName=TABLE, BackupName="one")
    await while_running()
    await asyncio.sleep(15)
    await call(world, "RestoreTableFromBackup", TargetTableName="copy", BackupArn=started["BackupDetails"]["BackupArn"])
    await asyncio.sleep(15)
    items = (await call(world, "Scan", TableName="copy"))["Items"]
    assert {item["id"]["S"]: int(item["n"]["N"]) for item in items} == world.acknowledged


@pytest.mark.parametrize("event", ["nothing", "compaction", "upgrade"])
def test_a_backup_reads_again_what_a_damaged_old_node_has_sent(event, old, monkeypatch):
    """No count shows a stale item. A compaction or an upgrade ends the verification that would."""

    async def story(world):
        async def end_verification():
            assert await until(lambda: old.under_way, 10)
            if event == "compaction":
                assert await finish()
            elif event == "upgrade":
                await the_leader_moves(world)
                upgrade(world, old)
            old.steps = 1

        member, hosted = await filled(world, leader)
        key, stale = list(hosted.store.scan(b"", b""))[3]
        await world.write(ITEMS + 1, keys=ITEMS + 1)
        await world.settle()
        finish = await prepare_compaction(member, hosted) if event == "compaction" else None
        damage_row(hosted.store, layout.ITEM + key, stale)
        await back_up_and_restore(world, end_verification)

    monkeypatch.setattr("trizone.cluster.archive.manifest.RUN_BYTES", 3000)
    monkeypatch.setattr("trizone.storagenode.state.changes.archive_reads.SLICE_ITEMS", 2)
    old.steps, old.step_s = inf, 0.05
    run(1, story)


def test_an_item_expires_although_its_page_is_damaged_during_the_backfill(monkeypatch):
    async def story(world):
        def damage_and_read(expiry, store):
            if expiry.through and not damaged:
                damaged.append(first_item_keys(store, ITEMS)[-1])
                drop_from_leaf(store, *damaged)
            return next_step(expiry, store)

        await expired_items(world)
        damaged, next_step = [], Expiry.next_step
        with patch.object(Expiry, "next_step", damage_and_read):
            await enable_time_to_live(world)
            assert await until(lambda: damaged, 10)
        assert await until(lambda: not replica(world, "node-a").partition.applied.items, 60, step=1)

    monkeypatch.setattr("trizone.storagenode.state.expiry.STEP_ROWS", 8)
    run(1, story)


@pytest.mark.parametrize("uses_blocks", [False, True])
def test_an_index_has_every_item_although_a_page_is_damaged_during_the_backfill(uses_blocks, monkeypatch):
    async def story(world):
        def damage_and_scan(start, end):
            if start:
                del store.scan
                damaged.append(first_item_keys(store, ITEMS)[-1])
                drop_from_leaf(store, *damaged)
            return scan(start, end)

        store = (await filled(world, leader))[1].store
        damaged, scan, store.scan = [], store.scan, damage_and_scan
        await add_index(world)
        await asyncio.sleep(15)
        assert (len(damaged), (await call(world, "Scan", TableName=TABLE, IndexName="by-n"))["Count"]) == (1, ITEMS)

    monkeypatch.setattr("trizone.storagenode.feeds.propagation.TOUCHED_ROWS", 4)
    monkeypatch.setattr("trizone.storagenode.feeds.block_fill.READ_ROWS", 4)
    monkeypatch.setattr("trizone.storagenode.feeds.block_fill.ITEMS_MIN", 4 if uses_blocks else 1024)
    run(1, story)
