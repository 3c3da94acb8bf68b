"""What transactions have left in the replicas."""

from collections.abc import Iterator

from tests.simulation.checkers.replicas import owners_of
from tests.simulation.harness.cluster import SimulatedCluster
from trizone.dynamo import codec
from trizone.dynamo.values import Item, load
from trizone.storagenode.replicas.hosted import HostedReplica


def marks_left(cluster: SimulatedCluster) -> list[str]:
    """Items that transactions still hold."""
    return [
        f"partition {hosted.partition_id}: {key.hex()}"
        for hosted in _first_replicas(cluster)
        for key in hosted.partition.marks
    ]


def all_items(cluster: SimulatedCluster) -> Iterator[Item]:
    """Every item of every table, the ledger's rows included."""
    for hosted in _first_replicas(cluster):
        for _, stored in hosted.store.scan(b"", b""):
            yield load(codec.body_of(stored))


def _first_replicas(cluster: SimulatedCluster) -> list[HostedReplica]:
    return [members[0] for members in owners_of(cluster).values()]
