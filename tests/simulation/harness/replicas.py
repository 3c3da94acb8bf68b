"""Finds, inspects and damages the replicas of a simulated cluster."""

import asyncio

from tests.simulation.harness.snapshot_cluster import SnapshotCluster
from tests.support.waiting import until
from trizone.storagenode.replicas.hosted import HostedReplica


def numbers(made: SnapshotCluster, name: str) -> tuple[int, int, int, int]:
    """Damaged rows, wrong sums and differences found by a node, and replicas that it repaired."""
    node = made.node(name).node
    assert node is not None
    return (
        node.upkeep.scrub.damaged_rows,
        node.upkeep.scrub.wrong_sums,
        node.upkeep.scrub.differences,
        node.upkeep.repairs.repaired,
    )


def damage_snapshots(made: SnapshotCluster, name: str) -> None:
    node = made.node(name)
    for file in node.disk.list("data/snapshots"):
        if file.endswith(".data"):
            path = f"data/snapshots/{file}"
            node.disk.flip_bit(path, min(1000, node.disk.size_of(path) - 1))


MANY = 400
"""Writes that fill many segments: each entry is over 2 KB."""


def leader(made: SnapshotCluster) -> str:
    return next(
        member.name
        for member in made.cluster.nodes
        if any(hosted.replica.role == "leader" for hosted in made.hosted(member.name))
    )


def follower(made: SnapshotCluster) -> str:
    return next(member.name for member in made.cluster.nodes if member.name != leader(made))


def installed(made: SnapshotCluster, name: str) -> int:
    node = made.node(name).node
    assert node is not None
    return node.transfers.installer.installed


def replica(made: SnapshotCluster, name: str) -> HostedReplica:
    return made.hosted(name)[0]


def newest(made, name):
    hosted = replica(made, name)
    return made.node(name).node.snapshots.copier._folder.newest(hosted.partition_id, hosted.replica.replica)


async def replace_disk(made, name):
    await made.node(name).crash()
    made.node(name).lose_disk()
    made.node(name).start()
    await asyncio.sleep(1)
    assert await until(lambda: made.node(name).hosted_all(), 20)
    await made.settle()
