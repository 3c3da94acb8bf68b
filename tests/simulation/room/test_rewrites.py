"""A store is rewritten within the room that its disk keeps, however much it is written meanwhile."""

import asyncio
from itertools import count

import pytest

from tests.simulation.checkers.plain_data import claims_encryption, plain_copies
from tests.simulation.room.world import RUNAWAY, SETTINGS, run_on_small_disks
from tests.support.waiting import until

ITEMS, ITEM_BYTES = 100, 30_000


@pytest.mark.extended
def test_an_encryption_ends_on_a_disk_with_just_its_room_beside_heavy_writes():
    async def story(site):
        nodes, errors, least_free = site.cluster.nodes, [], 1 << 60

        async def overwrite():
            nonlocal least_free
            for number in written:
                errors.append(await site.write(number * 37 % ITEMS, ITEM_BYTES))
                least_free = min(least_free, *(each.disk.free("data") for each in nodes))
                await asyncio.sleep(0.03)

        site.limit_disks(1 << 30)
        await site.make(RUNAWAY)
        for number in range(ITEMS):
            await site.write(number, ITEM_BYTES)
        await asyncio.sleep(5)
        for node in nodes:
            room = 2 * max(each.store.space().live for each in node.hosted_all()) + (4 << 20)
            site.limit_disks(node.disk._used() + room + SETTINGS["disk_reserve_bytes"], [node])
        site.cluster.keys.configured = True
        await site.cluster.auto_admin.crash()
        await site.restart_nodes()
        assert await until(lambda: all(each.may_serve for each in site.replicas(RUNAWAY)), 30)
        writing = asyncio.ensure_future(overwrite())
        assert await until(lambda: all(each.store.encrypted for each in site.replicas(RUNAWAY)), 60, 0.2)
        assert len(errors) > 3 * ITEMS, "the store was not overwritten three times during its copy"
        assert await until(lambda: claims_encryption(site.cluster), 30, 0.2)
        writing.cancel()
        assert not any(errors)
        assert least_free > SETTINGS["disk_reserve_bytes"]
        assert not [found for node in nodes for found in plain_copies(node)]

    written = count()
    run_on_small_disks(story, large_store_bytes=1, compress_large_stores=False, snapshot_bytes_per_second=256 << 10)
