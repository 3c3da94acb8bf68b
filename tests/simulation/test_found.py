"""What the storms found and is too large for a unit test, each brought about on purpose."""

import asyncio
from functools import partial
from typing import Any

from tests.simulation.harness.replicas import MANY, follower
from tests.simulation.harness.snapshot_cluster import SnapshotCluster, run
from tests.support.waiting import until
from trizone.replication.changes import AddLearner
from trizone.replication.effects import Effects, Fetch
from trizone.replication.membership import Member
from trizone.storagenode.replicas.hosted import HostedReplica


def named(hosted: HostedReplica, table: str) -> bool:
    """Whether the replica is of this table."""
    return hosted.partition.schema is not None and hosted.partition.schema.name == table


def definition(table: str) -> dict[str, Any]:
    return {
        "TableName": table,
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    }


def test_a_full_disk_that_has_no_room_for_the_catalogs_copy_does_not_end_a_node() -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        member = made.node(follower(made))
        life = member.lives
        member.disk.fill(0)
        await made.client.call("CreateTable", definition("more"))
        await asyncio.sleep(3.0)
        member.disk.capacity = None
        await made.settle()
        assert member.lives == life
        made.check()

    run(21, story)


def test_a_crash_does_not_bring_back_a_replica_that_was_dropped() -> None:
    """It goes once the order is on the disk: an older one, to hold the replica, would be followed at the start."""

    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.client.call("CreateTable", definition("more"))
        await made.settle()
        member = made.node("node-b")
        _, of_all_else = member.executors
        of_all_else.stall()
        await made.client.call("DeleteTable", {"TableName": "more"})
        await asyncio.sleep(0.5)
        assert member.node is not None
        assert not member.node.log.pending()
        await member.crash()
        member.start()
        await made.settle()
        made.check()

    run(22, story)


def test_a_replica_may_be_dropped_while_somebody_waits_for_its_log() -> None:
    """Entries to apply, or for a follower, are read in a thread, which may come to it late."""

    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.client.call("CreateTable", definition("more"))
        await made.settle()
        member = made.node("node-b")
        life, node = member.lives, member.node
        assert node is not None
        hosted = next(each for each in made.node("node-b").hosted_all() if named(each, "more"))
        peer, place = next(each for each in hosted.nodes.items() if each[1] != node.identity.node)
        link = node.peers.link(place)
        assert link is not None
        _, of_all_else = member.executors
        usual = of_all_else.fastest, of_all_else.slowest
        of_all_else.fastest = of_all_else.slowest = 3.0
        hosted.raft.perform(Effects(load=(1, 1)))
        node.peers.fetch(link, hosted, Fetch(peer, 1, 1 << 20))
        await asyncio.sleep(0)  # both have asked for a thread
        of_all_else.fastest, of_all_else.slowest = usual
        await made.client.call("DeleteTable", {"TableName": "more"})
        await asyncio.sleep(2.0)
        assert hosted.dropped
        await asyncio.sleep(2.0)
        await made.settle()
        assert member.lives == life
        made.check()

    run(23, story)


def test_a_snapshot_may_come_while_somebody_waits_for_what_it_replaces() -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(MANY)
        await made.rest()
        member = made.node("node-b")
        life, (hosted, *_) = member.lives, made.node("node-b").hosted_all()
        assert hosted.replica.first_position > 1, "the log was trimmed"
        hosted.raft.perform(Effects(load=(1, 1)))
        await asyncio.sleep(1.0)
        await made.settle()
        assert member.lives == life
        made.check()

    run(24, story)


def test_a_change_of_members_that_was_cut_short_does_not_keep_a_replica_of_a_table_that_is_deleted() -> None:
    """Nobody is left to agree on it, and nobody but the replica itself knows of it."""

    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.client.call("CreateTable", definition("more"))
        await made.settle()
        cluster, network = made.cluster, made.cluster.network
        names = [member.name for member in cluster.nodes]
        name, hosted = next(
            (name, each)
            for name in names
            for each in made.node(name).hosted_all()
            if each.serving and named(each, "more")
        )
        for member in cluster.members:
            if member.name != name:
                network.cut(name, member.name)
        agreed, node = hosted.replica.membership, made.node(name).node
        assert node is not None
        hosted.raft.perform(
            hosted.replica.reconfiguration.change(AddLearner(Member(1 << 30, 1 << 30)), node.clock.boottime())
        )
        assert hosted.replica.membership.version > agreed.version
        await made.client.call("DeleteTable", {"TableName": "more"})
        gone = partial(holds_none, made, hosted.partition_id)
        assert await until(lambda: gone([other for other in names if other != name]), 20.0)
        assert hosted.replica.membership.version > hosted.replica.committed_membership.version
        network.mend()
        assert await until(lambda: gone(names), 20.0)
        await made.settle()
        made.check()

    run(23, story)


def holds_none(made: SnapshotCluster, partition: int, names: list[str]) -> bool:
    """Whether no node of these holds a replica of the partition."""
    return not any(hosted.partition_id == partition for name in names for hosted in made.node(name).hosted_all())
