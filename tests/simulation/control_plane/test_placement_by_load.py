"""Real nodes report their usage and a modelled CPU, and auto-admin moves a busy table's replicas."""

import asyncio
from functools import partial

import pytest

from tests.simulation.checkers.replicas import topology_of
from tests.simulation.control_plane.moving import MOVE_SECONDS, run
from tests.simulation.harness import cluster as harness
from tests.simulation.harness.snapshot_cluster import TABLE
from tests.support.simulated.process import current_process
from tests.support.waiting import until
from trizone.cluster.runtime.cpu import CpuUse
from trizone.dynamo.keys import partition_hash


@pytest.mark.slow
def test_a_busy_node_gives_up_a_replica_under_writes(monkeypatch):
    """One node has two of the table's three partitions, which are its only busy ones. Its zone's other node is idle."""
    use = {}
    monkeypatch.setattr(harness, "Seams", partial(harness.Seams, cpu=lambda: use.get(current_process().name, CpuUse())))

    async def story(made):
        await made.write(30)
        idle, busy = sorted(("node-b", "node-b2"), key=lambda name: len(made.hosted(name)))
        hot = {each.partition_id for each in made.hosted(busy)}
        table = topology_of(made.cluster).table_named(TABLE)
        keys = {}
        for number in range(30):
            key = {"id": {"S": f"hot-{number}"}}
            keys[topology_of(made.cluster).partition_for(table.id, partition_hash("S", key["id"]["S"])).id] = key

        async def write():
            while True:
                for id_ in sorted(hot):
                    item = keys[id_] | {"padding": {"S": "x" * 5_000}}
                    assert not (await made.client.call("PutItem", {"TableName": TABLE, "Item": item})).error
                await asyncio.sleep(1)

        def hot_on(name):
            return [each for each in made.hosted(name) if each.partition_id in hot]

        writing = asyncio.create_task(write())
        use.update({busy: CpuUse(1.0, 0.0), idle: CpuUse(0.0, 1.0)})
        assert await until(lambda: len(hot_on(busy)) == len(hot_on(idle)) == 1, MOVE_SECONDS), made.told()
        use.update(dict.fromkeys((busy, idle), CpuUse(0.5, 0.5)))
        await asyncio.sleep(10)
        (moved,) = hot_on(idle)
        placed = dict(topology_of(made.cluster).partitions)
        assert placed[moved.partition_id].move_reason == "load"
        await asyncio.sleep(20)
        assert dict(topology_of(made.cluster).partitions) == placed
        assert writing.cancel(), "a write has failed"
        await made.right()

    run((1, 2, 1), story, seed=1)
