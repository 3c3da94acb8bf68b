"""A snapshot with damaged rows neither replaces a good one nor blocks a rebuild."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.replicas import follower, installed, leader
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE, run
from tests.simulation.recovery.survivors import flip_row
from tests.support.waiting import until
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout

pytestmark = pytest.mark.extended


def take(member):
    return member.process.start(member.node.snapshots.copier.take(member.hosted_all()[0]))


@pytest.mark.parametrize(("write", "member_name"), [("PutRequest", "Item"), ("DeleteRequest", "Key")])
def test_a_write_during_the_copy_does_not_hide_its_damage(write, member_name):
    async def story(world):
        await world.start()
        await world.write(5)
        await world.settle()
        member = world.node(follower(world))
        await take(member)
        good = member.disk.list("data/snapshots")
        await world.write(1)
        await world.settle()
        flip_row(member.hosted_all()[0])
        verify = member.node.snapshots.copier._verify_source

        async def after_writes(*arguments):
            writes = [{write: {member_name: {"id": {"S": key}}}} for key in world.acknowledged]
            await world.client.call("BatchWriteItem", {"RequestItems": {TABLE: writes}})
            await asyncio.sleep(1)
            await verify(*arguments)

        with patch.object(member.node.snapshots.copier, "_verify_source", after_writes):
            assert not await take(member)
        assert member.disk.list("data/snapshots") == good

    run(5, story, **SMALL_STORES)


async def with_trimmed_leader(world):
    await world.start()
    await world.write(100, keys=10)
    await world.rest()
    await world.write(1, keys=10)
    await world.settle()
    return world.node(leader(world)), world.node(follower(world))


async def replace_disk(member):
    await member.crash(power_lost=True)
    member.lose_disk()
    member.start()
    assert await until(lambda: member.node.address, 5, 0.001)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", ["FORMAT_KEY", "APPLIED_KEY", "SUM_KEY", "TALLIED_KEY"])
def test_a_store_whose_own_row_is_damaged_is_repaired_instead_of_copied(name):
    async def story(world):
        source, other = await with_trimmed_leader(world)
        await asyncio.sleep(1)
        hosted, key = source.hosted_all()[0], getattr(layout, name)
        hosted.store._on_disk().write(lambda writing: writing.put(key, writing.get(key)[::-1]), lambda: None)
        assert not await take(source)
        assert hosted.health.is_damaged
        await replace_disk(other)
        assert await until(lambda: installed(world, other.name), 30, 0.5)
        await world.settle()
        await world.check_items()

    run(5, story, **SMALL_STORES)


def test_a_store_that_is_discarded_after_a_failed_sync_is_not_called_damaged():
    async def story(world):
        await world.start()
        await world.write(5)
        await world.settle()
        member = world.node(follower(world))
        hosted, scrub = member.hosted_all()[0], member.node.upkeep.scrub
        hosted.store.persist()
        with patch.object(hosted.store, "sync", side_effect=StoreBroken("EIO")), pytest.raises(StoreBroken):
            await member.node.snapshots.copier.take(hosted)
        await scrub.check(hosted)
        hosted.found_damage(StoreBroken("a read has met the closed store"))
        assert (scrub.wrong_sums, hosted.health.is_damaged) == (0, False)
        await member.crash(power_lost=False)
        member.start()
        await world.settle()
        world.check()

    run(5, story, **SMALL_STORES)
