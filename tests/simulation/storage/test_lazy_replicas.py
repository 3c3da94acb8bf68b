"""A lazy replica opens before the log holds it, and goes without a saved order. Neither may harm its node."""

import asyncio

from tests.simulation.harness.followers import Followers
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.scenarios.scenario import make_table
from tests.simulation.workloads.bank import table_definition


async def start_lazy(made):
    made.cluster.is_lazy = True
    await made.start()


async def kill_and_expect_replicas(cluster, count):
    """Kill all nodes as the first fault would, and check how many replicas each has after its restart."""
    await Followers(cluster).add(for_good=True)
    for member in cluster.nodes:
        await member.crash()
    cluster.start()
    await asyncio.sleep(1.0)
    assert not cluster.failures
    assert [len(member.hosted_all()) for member in cluster.nodes] == [count] * 3


def test_old_log_segments_are_examined_before_a_new_replica_is_flushed():
    async def story(made):
        await start_lazy(made)
        await Followers(made.cluster).add(for_good=False)  # so that the log of every node rolls over
        await make_table(made.client, table_definition("unused"))
        await made.write(150)
        for member in made.cluster.nodes:
            member.executors[0].stall()
        assert (await made.client.call("Scan", {"TableName": "unused"})).body["Count"] == 0
        await made.rest()
        assert not made.cluster.failures

    run(1, story)


def test_a_restart_does_not_open_a_deleted_partition_that_the_saved_catalog_lists():
    async def story(made):
        await start_lazy(made)
        admin = made.cluster.auto_admin.service
        kept = list(admin.topology.partitions)
        await make_table(made.client, table_definition("deleted"))
        await admin.add_followers(kept)  # the nodes save this catalog, and none for the deletion
        await asyncio.sleep(1.0)
        await made.client.call("DeleteTable", {"TableName": "deleted"})
        await kill_and_expect_replicas(made.cluster, 1)

    run(1, story)


def test_the_first_fault_waits_until_the_replicas_of_a_deleted_table_are_gone():
    async def story(made):
        await start_lazy(made)
        await made.write(1)
        for member in made.cluster.nodes:
            member.executors[0].fastest = member.executors[0].slowest = 0.1
        await made.client.call("DeleteTable", {"TableName": TABLE})
        await kill_and_expect_replicas(made.cluster, 0)

    run(1, story)
