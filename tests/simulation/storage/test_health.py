"""A replica that is not whole is no source: not for reads, backups or new indexes."""

import asyncio
from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.replicas import checkpointed, follower, leader, replica
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.harness.stores import damage_row
from tests.simulation.storage.hidden_rows import (
    ITEMS,
    add_index,
    call,
    enable_time_to_live,
    expired_items,
    filled,
    hide_a_row,
)
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.storagenode.control.replica_reports import problem_of
from trizone.storagenode.replicas.health import Damage, ReplicaHealth
from trizone.storagenode.replicas.health_file import HealthFile
from trizone.storagenode.serving.eventual_reads import EventualReads
from trizone.storagenode.storage.integrity.page_table import PageTable
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.upkeep import repair

pytestmark = pytest.mark.extended


async def a_new_index_has_every_item(world):
    hide_a_row((await filled(world, leader))[1])
    await add_index(world)
    await asyncio.sleep(15)
    assert (await call(world, "Scan", TableName=TABLE, IndexName="by-n"))["Count"] == ITEMS


async def a_backup_has_every_item(world):
    hide_a_row((await filled(world, leader))[1])
    backup = (await call(world, "CreateBackup", TableName=TABLE, BackupName="one"))["BackupDetails"]["BackupArn"]
    await asyncio.sleep(15)
    await call(world, "RestoreTableFromBackup", TargetTableName="copy", BackupArn=backup)
    await asyncio.sleep(15)
    assert (await call(world, "Scan", TableName="copy"))["Count"] == ITEMS


async def export(world):
    table = (await call(world, "DescribeTable", TableName=TABLE))["Table"]["TableArn"]
    started = await call(world, "ExportTableToPointInTime", TableArn=table, S3Bucket="bucket")
    await asyncio.sleep(15)
    ended = await call(world, "DescribeExport", ExportArn=started["ExportDescription"]["ExportArn"])
    return ended["ExportDescription"]


async def an_export_has_every_item(world):
    hide_a_row((await filled(world, leader))[1])
    assert (await export(world))["ItemCount"] == ITEMS


async def every_expired_item_is_deleted(world):
    await expired_items(world)
    hide_a_row(replica(world, leader(world)))
    await enable_time_to_live(world)
    assert await until(lambda: not replica(world, "node-a").partition.applied.items, 60, step=1)


async def a_stranded_replica_that_hides_rows_serves_none(world):
    """Its pages are valid, as after a fault of the memory, so that only its row sum shows the loss."""
    member, hosted = await filled(world, leader)
    hide_a_row(hosted, partial(damage_row, value=None))
    with patch.multiple(member.node.upkeep.repairs, _rebuild_locally=skip, _hand_over=skip, _ask_peers=skip):
        member.process.call(hosted.events.damaged, hosted, Damage.ROW, "a bit flipped")
        assert await until(lambda: problem_of(hosted) == "stranded", 1)
    reply = await world.client.call_once("Scan", {"TableName": TABLE, "ConsistentRead": True})
    assert reply.error == "InternalServerError"


async def a_restart_does_not_forget_a_verdict(world):
    member, hosted = await filled(world, follower)
    await member.node.parts.replacer.lock.acquire()
    member.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "it differs")
    await asyncio.sleep(0.5)
    await member.crash(power_lost=True)
    member.start()
    assert await until(member.hosted_all, 5, step=0.001)
    assert list(map(problem_of, member.hosted_all())) == ["repairing"]
    assert await until(lambda: member.node.transfers.installer.installed, 10)


async def a_verdict_voids_a_running_local_repair(world):
    member, hosted = await filled(world, follower)
    member.process.call(hosted.events.damaged, hosted, Damage.ROW, "a bit flipped")
    assert await until(member.node.parts.replacer.lock.locked, 1, step=0.00001)
    member.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "it differs")
    assert await until(lambda: member.node.transfers.installer.installed, 10)


async def a_store_serves_no_read_before_it_is_replayed(world):
    """The exception for the last running node is left out: `custody/test_last_node.py` has it."""
    member, hosted = await filled(world, follower)
    await checkpointed(hosted)
    with hosted.store.checkpoints.suspended():
        await world.write(1)
        await world.settle()
        await asyncio.gather(*(node.crash(power_lost=True) for node in world.cluster.nodes))
    for _ in ("after the power cut", "after a kill"):
        with patch.object(LmdbStores, "last_applied", return_value=(0, 0)):  # the cut has torn its newest state
            member.start()
            await asyncio.sleep(2)
        with patch.object(EventualReads, "is_last_resort", return_value=False):
            reply = await world.client.call("Scan", {"TableName": TABLE})
        assert reply is None or reply.error
        await member.crash()
    world.cluster.start()
    await world.settle()
    assert list(map(problem_of, member.hosted_all())) == [None]


async def skip(*_):
    pass


UNCHECKED = replaced(PageTable, "require", lambda _table, _number, page: page)
MUTANTS = Mutants(run)
MUTANTS.add("an index is filled from unchecked pages", a_new_index_has_every_item, "Count.* == ITEMS", UNCHECKED)
MUTANTS.add("a backup is taken from unchecked pages", a_backup_has_every_item, "Count.* == ITEMS", UNCHECKED)
MUTANTS.add("items expire by unchecked pages", every_expired_item_is_deleted, "applied.items", UNCHECKED)
MUTANTS.add("an export reads unchecked pages", an_export_has_every_item, "Count.* == ITEMS", UNCHECKED)
MUTANTS.add(
    "a stranded replica is not checked",
    a_stranded_replica_that_hides_rows_serves_none,
    "== .InternalServerError",
    replaced(repair, "require_whole", skip),
)
MUTANTS.add(
    "a verdict is not saved",
    a_restart_does_not_forget_a_verdict,
    "problem_of.*repairing",
    replaced(HealthFile, "note", lambda *_: None),
)
MUTANTS.add(
    "own files are always trusted",
    a_verdict_voids_a_running_local_repair,
    "installer.installed",
    replaced(ReplicaHealth, "trusts_own_files", True),
)
MUTANTS.add(
    "a store serves before its replay",
    a_store_serves_no_read_before_it_is_replayed,
    "reply is None or reply.error",
    replaced(ReplicaHealth, "serves", True),
)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("story", list(dict.fromkeys(mutant.plan for mutant in MUTANTS)))
def test_only_a_whole_replica_is_a_source(story):
    run(1, story)


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.rotating
def test_the_children_of_a_split_have_every_item():
    async def story(world):
        _, hosted = await filled(world, leader)
        hide_a_row(hosted)
        for attempt in range(5):
            await order_split(world.cluster, f"job-{attempt}", hosted.table_id, hosted.partition_id, b"")
            await asyncio.sleep(10)
        assert len(world.cluster.nodes[0].node.topology.partitions_of(hosted.table_id)) == 2
        await world.settle()
        await world.check_items()
        world.check()

    run(1, story)
