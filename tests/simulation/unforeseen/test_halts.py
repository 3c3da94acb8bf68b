"""An entry that cannot be applied halts its replicas, and nothing else."""

import asyncio
import logging

import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.snapshot_cluster import SMALL, TABLE, are_equal
from tests.simulation.unforeseen.planted import (
    BAD,
    PADDING,
    POISON,
    PlantedError,
    always,
    has_poison,
    item,
    planted,
    run_planted,
)
from tests.support.waiting import until
from trizone.replication import transitions
from trizone.storagenode.catch_up import waiting_for
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.replica_metrics import error_positions
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.context import ReplicaContext
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.state import applying
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.transfer.installer import Installer

pytestmark = pytest.mark.extended

BUGS = {
    "before the write": (WriteBatchBuilder, "add"),
    "after the write": (PartitionMachine, "_after_apply", lambda _, builder: has_poison(_, builder.batch)),
    "in every write of its bytes": (LmdbStore, "write"),
}
KEY = {"id": {"S": "first"}}


async def halt_all(bed, *bug):
    """Halt the table with an acknowledged write, and return that entry's position."""
    bed.plant(*bug or (WriteBatchBuilder, "_write"))
    await bed.put(POISON)
    position = max(each.replica.commit for each in bed.replicas())
    reply = await bed.world.client.call_once("GetItem", {"TableName": BAD, "Key": KEY, "ConsistentRead": True})
    assert reply.error == "InternalServerError"  # this read has triggered the leader's apply
    await bed.shows("applying", 3)
    await bed.others_work()
    return position


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("bug", BUGS)
def test_a_bad_entry_halts_its_partition_until_a_restart_with_mended_code(bug):
    async def story(bed):
        position = await halt_all(bed, *BUGS[bug])
        halted = f"halted by an unforeseen error at position {position};"
        await bed.fails(halted, "PutItem", Item=item("later"))
        await bed.fails(halted, "GetItem", Key=KEY)
        await bed.fails(halted, "Scan", ConsistentRead=True)
        assert bed.rebuilds() == 0
        bed.mend()
        await bed.restart()
        assert await bed.ids() == {"first", POISON}
        assert not bed.incidents()

    run_planted(story)


@pytest.mark.rotating
def test_the_log_is_trimmed_past_a_halted_partition_which_keeps_its_entries_over_a_power_cut():
    async def story(bed):
        position = await halt_all(bed)
        await bed.fill_log_twice()
        assert all(each.replica.first_position > position and not each.applying.entries for each in bed.replicas())
        await bed.restart(power_lost=True)
        await bed.shows("applying", 3)
        await bed.others_work()
        assert {each.position for each in bed.incidents()} == {position}
        assert not any(waiting_for(member.node) for member in bed.cluster.nodes)
        bed.mend()
        await bed.cluster.nodes[0].crash()  # one mended node is enough
        bed.cluster.start()
        assert await until(lambda: not bed.incidents(), 60)
        assert await bed.ids() == {"first", POISON}

    run_planted(story)


@pytest.mark.rotating
@pytest.mark.parametrize("large_store_bytes", [1 << 30, 1], ids=["small", "large"])
def test_a_halted_partition_whose_stores_take_nothing_does_not_pin_the_log_and_loses_no_entry(large_store_bytes):
    async def story(bed):
        await bed.put(*"abc", padding={"S": "x" * 10_000})
        bed.plant(*BUGS["in every write of its bytes"])
        await bed.put(POISON)
        assert await until(lambda: all(each.is_halted and each.replica.lacks_state for each in bed.replicas()), 10)
        for power_lost in (True, False):
            await bed.fill_log_twice()
            await bed.restart(power_lost=power_lost)
        bed.mend()
        await bed.restart(power_lost=True)
        await bed.comes_to_hold({"first", *"abc", POISON}, ConsistentRead=True)

    run_planted(story, large_store_bytes=large_store_bytes)


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("role", "bug"),
    [("leader", "before the write"), ("follower", "after the write"), ("leader", "in every write of its bytes")],
)
def test_an_error_on_one_replica_gets_one_rebuild(role, bug):
    async def story(bed):
        member = bed.node_of(role)
        (hosted,) = member.hosted_of(BAD)
        bed.plant(*BUGS[bug], nodes=[member.name])
        await bed.put(POISON)
        assert await bed.ids() == {"first", POISON}
        assert await until(lambda: bed.rebuilds() and hosted.may_serve, 10)
        await bed.world.settle()
        assert are_equal(hosted, *bed.replicas())
        await bed.put(f"{POISON} again", "later")
        await bed.others_work(5)
        assert (hosted.is_halted, bed.rebuilds(), len(await bed.ids())) == (True, 1, 4)
        assert waiting_for(member.node), "a faulty release would roll on to the other nodes"

    run_planted(story)


@pytest.mark.slow
@pytest.mark.parametrize("bug", ["before the write", "in every write of its bytes"])
def test_a_replica_that_stays_halted_beside_a_busy_leader_takes_bounded_space(bug):
    async def story(bed):
        member = bed.node_of("follower")
        (hosted,) = member.hosted_of(BAD)
        bed.plant(*BUGS[bug], nodes=[member.name])
        for _ in range(3 * SMALL["log_bytes_max"] // len(PADDING["S"])):
            await bed.put(POISON, padding=PADDING)
            await asyncio.sleep(0.1)
            assert member.node.log.size < SMALL["log_bytes_max"]
        assert hosted.is_halted
        assert hosted.partition.deferred_bytes + hosted.applying.size < 1.5 * SMALL["log_bytes_max"]

    run_planted(story)


@pytest.mark.rotating
def test_a_halted_table_is_restored_and_deleted():
    async def story(bed):
        await bed.call("UpdateTable", StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"})
        await bed.call("UpdateContinuousBackups", PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": True})
        backup = (await bed.call("CreateBackup", BackupName="one"))["BackupDetails"]["BackupArn"]
        await asyncio.sleep(5)
        await bed.put("second")
        await asyncio.sleep(15)
        await halt_all(bed)
        await bed.call("RestoreTableFromBackup", TargetTableName="copy", BackupArn=backup)
        await bed.call(
            "RestoreTableToPointInTime", SourceTableName=BAD, TargetTableName="latest", UseLatestRestorableTime=True
        )
        await bed.comes_to_hold({"first"}, "copy")
        await bed.comes_to_hold({"first", "second"}, "latest")
        await bed.call("DeleteTable")
        assert await until(lambda: bed.cluster.auto_admin.service.topology.table_named(BAD) is None, 120, step=0.5)
        assert await until(lambda: not bed.incidents(), 120, step=0.5)
        await asyncio.sleep(5)
        (last,) = (await bed.call("ListBackups", BackupType="SYSTEM"))["BackupSummaries"]
        await bed.call("RestoreTableFromBackup", TargetTableName=BAD, BackupArn=last["BackupArn"])
        await bed.comes_to_hold({"first", "second"})

    run_planted(story)


def test_a_halted_index_leaves_its_table_working_and_can_be_deleted():
    async def story(bed):
        await bed.add_index()
        await bed.comes_to_hold({"first"}, IndexName="kinds")
        bed.plant(WriteBatchBuilder, "_add_index_command")
        await bed.put(POISON)
        await bed.shows("applying", 3)
        await bed.put("later")
        await bed.others_work()
        reply = await bed.world.client.call_once("Scan", {"TableName": BAD, "IndexName": "kinds"})
        assert "is halted" in str(reply.body)  # after the router's usual wait for the index
        assert len(await bed.ids()) == 3
        (sample,) = error_positions(bed.cluster.nodes[0].node).samples
        assert (sample.labels["table"], sample.labels["index"]) == (BAD, "kinds")
        await bed.call("UpdateTable", GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "kinds"}}])
        assert await until(lambda: not bed.incidents(), 30)

    run_planted(story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("halts", ["the ledger", "a prepare", "a commit"])
def test_a_transaction_that_meets_a_halt_stays_atomic(halts):
    def both(name):
        return {"TransactItems": [{"Put": {"TableName": table, "Item": item(name)}} for table in (TABLE, BAD)]}

    async def story(bed):
        await bed.call("TransactWriteItems", **both("first"))
        await bed.world.settle()
        bad, other = ({each.store for each in bed.replicas(table)} for table in (BAD, TABLE))
        if halts == "the ledger":
            bed.plant(WriteBatchBuilder, "_write", lambda builder, *_: builder._store not in bad | other)
        else:
            name = "_write" if halts == "a commit" else "_add_transaction_command"
            bed.plant(WriteBatchBuilder, name, lambda builder, *_: builder._store in bad)
        await bed.world.client.call_once("TransactWriteItems", both("second"))
        await bed.shows("applying", 3)
        await bed.others_work()
        assert (await bed.world.client.call_once("TransactWriteItems", both("third"))).error
        await bed.others_work(4)
        alone = [{"Put": {"TableName": TABLE, "Item": item("fine")}}]
        await bed.call("TransactWriteItems", TransactItems=alone)
        with_token = await bed.promptly("TransactWriteItems", TransactItems=alone, ClientRequestToken="token")
        assert bool(with_token.error) == (halts == "the ledger")
        bed.mend()
        await bed.restart()
        await bed.world.settle()
        assert await until(lambda: not any(each.partition.marks for each in bed.replicas() + bed.replicas(TABLE)), 30)
        assert await bed.ids() == await bed.ids(TABLE) - {"fine"}

    run_planted(story)


def test_a_split_whose_seal_cannot_be_applied_ends_after_a_restart():
    async def story(bed):
        bed.plant(applying, "apply_seal", always)
        parent = bed.replicas()[0]
        await order_split(bed.cluster, "job", parent.table_id, parent.partition_id, b"")
        await bed.shows("applying", 3)
        await bed.others_work()
        await bed.fails("halted", "GetItem", Key=KEY)
        bed.mend()
        await bed.restart()
        assert await until(lambda: sum(each.owns_keys for each in bed.replicas()) == 2, 30)
        assert await bed.ids() == {"first"}

    run_planted(story)


def test_a_node_starts_although_a_state_machine_cannot_be_loaded():
    async def story(bed):
        await bed.put(POISON)
        await bed.others_work(3)
        bed.plant(ReplicaContext, "machine", lambda _, store, *__: has_poison(_, *store.scan(b"", b"")))
        await bed.restart()
        await bed.shows("applying", 3)
        await asyncio.sleep(1)
        await bed.others_work()
        await bed.fails("halted", "GetItem", Key=KEY)

    run_planted(story)


def test_neither_the_report_nor_the_log_shows_an_encrypted_item():
    async def story(bed):
        with logged_errors() as records:
            await halt_all(bed)
        log = "".join(map(logging.Formatter().format, records))
        for text in (log, str(bed.cluster.nodes[0].node.assembly.control.reports.report())):
            assert "PlantedError" in text
            assert POISON not in text
        bed.mend()
        await bed.restart()
        assert await bed.ids() == {"first", POISON}

    run_planted(story, encrypted=True)


def test_an_error_of_the_shared_log_still_stops_the_node():
    async def story(bed):
        member = bed.node_of("leader")
        node = member.node
        bed.plant(NodeLog, "append_entries", nodes=[member.name])
        await bed.world.client.call_once("PutItem", {"TableName": BAD, "Item": item(POISON)})
        assert node.tasks.error is not None

    run_planted(story)


def test_an_error_of_raft_stops_the_node_whatever_work_has_met_it():
    async def story(bed):
        member = bed.node_of("leader")
        node, (hosted,) = member.node, member.hosted_of(BAD)
        with (
            planted(transitions, "finish", always),
            pytest.raises(PlantedError),
            containing(hosted, ReplicaWork.EXPIRY),
        ):
            hosted.replica.applied_to(0)
        assert isinstance(node.tasks.error, PlantedError)
        assert await until(lambda: bed.cluster.failures)

    run_planted(story)


@pytest.mark.rotating
def test_a_node_starts_although_a_lost_store_cannot_be_rebuilt():
    async def story(bed):
        await bed.fill_log_twice()
        member = bed.cluster.nodes[0]
        (hosted,) = member.hosted_of(BAD)
        await member.crash()
        member._forget_stores()
        bed.plant(Installer, "_put_in_place", lambda _, fetch, __: fetch.hosted.partition_id == hosted.partition_id)
        member.start()
        await bed.shows("rebuild")
        await bed.call("PutItem", TABLE, Item=item("fine"))  # the killed node had led
        await bed.others_work()

    run_planted(story)
