"""A copy has every item, also if the store that hid some from it is no longer there to be verified."""

import asyncio
import gzip
import json
from itertools import chain
from unittest.mock import patch

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.compactions import prepare_compaction
from tests.simulation.harness.replicas import follower, leader, replica
from tests.simulation.harness.snapshot_cluster import TABLE, run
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
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.formats import export_writer
from trizone.router.jobs.run import JobRun
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.replicas import verified_copy
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.remote_copies import SWEEP_INTERVAL_S
from trizone.storagenode.serving import verified_scans
from trizone.storagenode.state.expiry import Expiry
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.integrity.verification import Verification

pytestmark = pytest.mark.extended

OLDER_CHECKPOINT = ("position", "fraction", "items", "size", "receipt", "written", "published")


class HeldExport:
    """An export that stops after half of the items, until `finish` is called."""

    def __init__(self, monkeypatch):
        self.added, self._is_held, self._goes_on = 0, False, False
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
        lines = [line for key in objects if "/data/" in key for line in gzip.decompress(objects[key]).split()]
        items = [json.loads(line)["Item"] for line in lines]
        assert sorted((item["id"]["S"], int(item["n"]["N"])) for item in items) == sorted(world.acknowledged.items())


def damage_at_first_read(hosted):
    """Hide a row when a query first reads the store, which is after any check that precedes the pages."""
    machine = hosted.partition

    def damage_and_read(*arguments):
        del machine.query_slice
        hide_a_row(hosted)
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
def test_an_export_reads_again_what_a_damaged_store_has_sent(event, monkeypatch):
    async def story(world):
        damage_at_first_read((await filled(world, leader))[1])
        await export.start(world)
        await event(world)
        await export.finish(world)

    export = HeldExport(monkeypatch)
    run(1, story)


async def scan(world, scan_id, **fields):
    """Send a query as an older router's export does."""
    executor = world.cluster.routers[0].router.executor
    table = executor.topology.table_named(TABLE)
    (partition,) = executor.topology.partitions_of(table.id)
    query = storage_pb2.Query(consistent=True, scan=scan_id, **fields)
    while (reply := (await executor.call(Call.to(partition, table, query))).query).verifying:
        pass
    return reply


@pytest.fixture
def _short_memory(monkeypatch):
    monkeypatch.setattr(verified_scans, "SCANS_MAX", 4)
    monkeypatch.setattr(verified_scans, "SCAN_IDLE_S", 5.0)


async def the_scan_is_idle(_world):
    await asyncio.sleep(verified_scans.SCAN_IDLE_S + 2 * SWEEP_INTERVAL_S)


async def other_scans_evict_it(world):
    for scan_id in range(100, 100 + verified_scans.SCANS_MAX):
        await scan(world, scan_id, rereads=True, limit=1)
    hosted = replica(world, leader(world))
    assert len(hosted.lifecycle.unverified_copies) == verified_scans.SCANS_MAX
    for copy in list(hosted.lifecycle.unverified_copies):  # only the first scan's hold on compactions is in question
        copy.close()


@pytest.mark.usefixtures("_short_memory")
@pytest.mark.parametrize("event", [nothing_else_happens, the_scan_is_idle, other_scans_evict_it])
def test_a_compaction_does_not_hide_damage_from_an_export(event, monkeypatch):
    async def story(world):
        member, hosted = await filled(world, leader)
        finish = await prepare_compaction(member, hosted)
        damage_at_first_read(hosted)
        await export.start(world)
        await event(world)
        is_compacted = await finish()
        await export.finish(world)
        assert is_compacted == (event is not nothing_else_happens)  # a forgotten export does not hold it up

    export = HeldExport(monkeypatch)
    run(1, story)


def test_an_export_outlasts_the_same_damage_in_all_replicas(monkeypatch):
    async def story(world):
        await filled(world, leader)
        await export.start(world)
        for member in world.cluster.nodes:
            hide_a_row(replica(world, member.name))
        await export.finish(world)

    export = HeldExport(monkeypatch)
    monkeypatch.setattr(verified_scans, "STEP_ROWS", 8)
    run(1, story)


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


def test_an_export_whose_router_restarts_goes_on_after_its_last_file(monkeypatch):
    async def story(world):
        await filled(world, leader)
        await export.start(world)
        (router,) = world.cluster.routers
        await router.crash()
        router.start()
        await export.finish(world)
        assert export.added <= ITEMS + 4  # the open file is lost

    export = HeldExport(monkeypatch)
    run(1, story)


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


def test_a_snapshot_that_is_no_longer_wanted_holds_up_no_compaction():
    async def story(world):
        async def recover(is_enabled):
            wanted = {"PointInTimeRecoveryEnabled": is_enabled}
            await call(world, "UpdateContinuousBackups", TableName=TABLE, PointInTimeRecoverySpecification=wanted)

        _, hosted = await filled(world, leader)
        with patch.object(Verification, "step", return_value=False):
            await recover(True)
            assert await until(lambda: hosted.lifecycle.unverified_copies, 10)
            await recover(False)
            assert await until(lambda: not hosted.lifecycle.unverified_copies, 60, step=1)

    run(1, story)


def test_a_backup_reads_again_if_its_source_was_compacted_in_the_same_term():
    """The node forgets the backup's reads, so that nothing holds up the compaction. No count shows a stale item."""

    async def story(world):
        member, hosted = await filled(world, leader)
        key, stale = list(hosted.store.scan(b"", b""))[3]
        await world.write(ITEMS + 1, keys=ITEMS + 1)
        await world.settle()
        finish = await prepare_compaction(member, hosted)
        hosted.store._on_disk().write(lambda writing: writing.put(layout.ITEM + key, stale), lambda: None)
        with patch.object(Verification, "step", return_value=False):
            started = await call(world, "CreateBackup", TableName=TABLE, BackupName="one")
            assert await until(lambda: hosted.lifecycle.unverified_copies, 10)
            (copy,) = hosted.lifecycle.unverified_copies
            copy.close()
            assert await finish()
        await asyncio.sleep(15)
        arn = started["BackupDetails"]["BackupArn"]
        await call(world, "RestoreTableFromBackup", TargetTableName="copy", BackupArn=arn)
        await asyncio.sleep(15)
        items = (await call(world, "Scan", TableName="copy"))["Items"]
        assert {item["id"]["S"]: int(item["n"]["N"]) for item in items} == world.acknowledged

    run(1, story)


@pytest.mark.parametrize("event", [nothing_else_happens, the_leader_moves])
def test_an_item_expires_although_it_was_hidden_during_the_backfill(event, monkeypatch):
    async def story(world):
        def damage_and_read(expiry, store):
            if not damaged:
                damaged.append(hosted)
                hide_a_row(hosted)
            return next_step(expiry, store)

        await expired_items(world)
        hosted, damaged, next_step = replica(world, leader(world)), [], Expiry.next_step
        with (
            patch.object(Expiry, "next_step", damage_and_read),
            patch.object(Verification, "step", lambda *arguments: not damaged and step(*arguments)),
        ):
            await enable_time_to_live(world)
            assert await until(lambda: damaged, 10)
            await asyncio.sleep(1)
            await event(world)
        assert await until(lambda: not replica(world, "node-a").partition.applied.items, 60, step=1)

    step = Verification.step
    monkeypatch.setattr("trizone.storagenode.state.expiry.STEP_ROWS", 8)
    run(1, story)


@pytest.fixture
def _slow_wakes(monkeypatch):
    """Let virtual time pass between the steps of a verification that a test holds up."""

    def wake_later(loop, hosted, wake=ReaderLoop.wake):
        asyncio.get_running_loop().call_later(0.05, wake, loop, hosted)

    monkeypatch.setattr(ReaderLoop, "wake", wake_later)


@pytest.mark.usefixtures("_slow_wakes")
def test_an_index_has_every_item_although_its_damaged_source_has_stepped_down():
    async def story(world):
        _, hosted = await filled(world, leader)
        hide_a_row(hosted)
        with patch.object(Verification, "step", return_value=False) as step:
            await add_index(world)
            assert await until(lambda: step.called, 10)
            await the_leader_moves(world)
        await asyncio.sleep(15)
        assert (await call(world, "Scan", TableName=TABLE, IndexName="by-n"))["Count"] == ITEMS
        assert not hosted.lifecycle.unverified_copies

    run(1, story)


@pytest.mark.usefixtures("_slow_wakes")
@pytest.mark.parametrize("job", [add_index, enable_time_to_live])
def test_a_node_verifies_only_a_few_large_stores_at_once(job):
    async def story(world):
        def slow_step(verification, rows):
            ended = running.setdefault(verification, loop.time() + 2)
            if loop.time() < ended:
                most.append(max(sum(each._store in stores for each in running) for stores in by_node))
                return False
            del running[verification]
            passed.append(verification)
            return step(verification, rows)

        await filled(world, leader)
        by_node = [[hosted.store for hosted in world.hosted(member.name)] for member in world.cluster.nodes]
        for store in chain(*by_node):
            store.is_large = True
        loop, running, most, passed = asyncio.get_running_loop(), {}, [], []
        with patch.object(Verification, "step", slow_step):
            await job(world)
            assert await until(lambda: len(passed) >= 9, 20)
        assert max(most) == verified_copy.TURNS

    step = Verification.step
    run(1, story, partitions=9)
