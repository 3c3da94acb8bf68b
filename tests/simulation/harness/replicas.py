"""Finds, inspects and damages the replicas of a simulated cluster."""

import asyncio

from tests.simulation.harness.cluster import NodeMember
from tests.simulation.harness.snapshot_cluster import SnapshotCluster
from tests.simulation.harness.stores import damage_row, first_item_keys
from tests.support.waiting import until
from trizone.storagenode.log.index import segment_and_offset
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


def flip_entry(member: NodeMember, partition: int, position: int) -> None:
    """Flip a bit in the frame of the node's log that holds this entry."""
    assert member.node is not None
    locations, at = member.node.log._locations(partition, position)
    segment, offset = segment_and_offset(locations[at])
    paths = [path for path in member.disk.files() if f"log/{segment:016x}" in path]
    member.disk.flip_bit(max(paths, key=member.disk.size_of), offset + 100)


async def damage_checkpoint(hosted: HostedReplica) -> None:
    """Hide a row of the store, and wait until its checkpoint lacks it too."""
    damage_row(hosted.store, first_item_keys(hosted.store, 1)[0], None)
    await checkpointed(hosted)


async def checkpointed(hosted: HostedReplica) -> None:
    """Wait until the replica's checkpoint has all that its store has."""
    assert await until(lambda: hosted.store.checkpoints and hosted.store.checkpoints.is_current, 15.0)


async def replace_disk(made, name):
    await made.node(name).crash()
    made.node(name).lose_disk()
    made.node(name).start()
    await asyncio.sleep(1)
    assert await until(lambda: made.node(name).hosted_all(), 20)
    await made.settle()
