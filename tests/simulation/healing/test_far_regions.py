"""One partition fills a link with a round trip of 150 ms, in virtual time, and the receiver works in short turns."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.linked_regions import EAST, TABLE, WEST
from tests.simulation.healing.world import tell
from tests.support.waiting import until
from trizone.storagenode.state.regional import Regional

EXISTING, RATE, SECONDS, BATCH = 6_000, 2_000, 3, 25


async def write(table, first, count, rate):
    async with asyncio.TaskGroup() as group:
        for start in range(first, first + count, BATCH):
            puts = [{"PutRequest": {"Item": {"id": {"S": str(id_)}}}} for id_ in range(start, start + BATCH)]
            group.create_task(table.call(EAST, "BatchWriteItem", RequestItems={TABLE: puts}))
            await asyncio.sleep(BATCH / rate)


def items_in(table, region):
    replicas = [hosted for node in table.regions.clusters[region].nodes for hosted in node.hosted_of(TABLE)]
    return max((hosted.partition.applied.items for hosted in replicas), default=0)


@pytest.mark.slow
def test_a_far_region_is_filled_and_keeps_up():
    async def story(table):
        network = table.regions.network
        network.between_regions = 0.075
        network.weather.delay_min = network.weather.delay_max = 0.0005
        for cluster in table.regions.clusters.values():
            for executor in (each for node in cluster.nodes for each in node.executors):
                executor.fastest = executor.slowest = 0.001
        await write(table, 0, EXISTING, RATE)
        await table.regions.update_replica(EAST, "Create", WEST)
        assert await until(lambda: table.regions.states(WEST))
        assert await until(lambda: items_in(table, WEST) == EXISTING, EXISTING / 3_000)
        await write(table, EXISTING, RATE * SECONDS, RATE)
        assert await until(lambda: items_in(table, WEST) == EXISTING + RATE * SECONDS, 1.0)

    with patch.object(Regional, "decide", autospec=True, side_effect=Regional.decide) as decide:
        tell(story, replicated=False)
    assert max(len(call.args[1].rows) for call in decide.call_args_list) < 256
