"""The steps of a story about one split."""

from tests.simulation.checkers.replicas import describe, replicas_of, topology_of
from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.snapshot_cluster import TABLE, are_equal
from tests.support.waiting import until
from trizone.cluster.wire import admin_pb2
from trizone.storagenode.storage.row_sums import ALL, sum_of


def active(made):
    topology = topology_of(made.cluster)
    tables = [each.table for each in topology.tables.values() if each.table.name == TABLE]
    return topology.partitions_of(tables[0].id) if tables else ()  # no node is up


def replicas(made, partition):
    return replicas_of(made.cluster).get(partition.id, [])


def leader(made, partition):
    return next(hosted for hosted in replicas(made, partition) if hosted.serving)


def follower_node(made, partition):
    return next(node for node in made.cluster.nodes if leader(made, partition) not in node.hosted_all())


async def filled(made):
    await made.start()
    await made.write(40)
    return active(made)[0]


async def order(made, partition):
    request = admin_pb2.SplitRequest(
        cluster_id=CLUSTER_ID, job=f"split-{partition.id}", table=partition.table, partition=partition.id
    )
    await made.cluster.auto_admin.service.splits.request(request.SerializeToString())


async def split(made, partition):
    await order(made, partition)
    assert await until(lambda: partition.id not in [each.id for each in active(made)], step=0.002), describe(
        made.cluster
    )


async def finished(made, parent, partitions=2):
    """The parent is gone, and the children hold each item once, on three equal replicas."""
    assert await until(lambda: len(active(made)) == partitions and not replicas(made, parent), 60.0, step=0.002), (
        describe(made.cluster)
    )
    await made.settle()
    await made.check_items()
    for child in active(made):
        first, second, third = replicas(made, child)
        assert are_equal(first, second, third)
        assert first.store.row_sum() == second.store.row_sum() == sum_of(third.store.rows(*ALL))
        keys = [key for key, _ in first.store.scan(b"", b"")]
        assert all(key in child.keys for key in keys)
        assert first.partition.applied.items == len(keys) > 0
    assert sum(leader(made, child).partition.applied.items for child in active(made)) == 40
    assert not made.cluster.failures
