"""Syncs run beside the event loop, and still precede the steps that depend on them."""

from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

import lmdb
import pytest

from tests.simulation.harness.compactions import has_one_generation, prepare_compaction
from tests.simulation.harness.replicas import leader
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.power_cuts import WatchedFile
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until
from trizone.storagenode.core.store_errors import MapFull, StoreFull

pytestmark = pytest.mark.extended


async def with_old_checkpoint(world):
    """Return the leading node and its replica, which was written after its checkpoint."""
    await world.start()
    await world.write(3)
    member = world.node(leader(world))
    (hosted,) = member.hosted_of(TABLE)
    assert await until(lambda: hosted.store.checkpoints and hosted.store.checkpoints.is_current, 30, 0.1)
    await world.write(1)
    await world.check_items()
    assert hosted.store.checkpoints.pins_old_state
    return member, hosted


async def survives_power_cut(world, member):
    await member.crash(power_lost=True)
    member.start()
    await world.settle()
    world.check()
    await world.check_items()


def test_a_sync_on_the_loop_fails_the_test():
    async def story(world):
        member, hosted = await with_old_checkpoint(world)
        member.process.call(lambda: hosted.store.checkpoints.begin()())
        assert await until(lambda: world.cluster.failures, 1)

    with expecting_errors() as errors:
        run(1, story)
    assert "Checkpoints._finish" in errors[0]


@pytest.mark.parametrize("error", [StoreFull("no space"), lmdb.MapFullError()], ids=["disk", "map"])
def test_a_full_store_goes_on_with_a_newer_checkpoint(error):
    async def story(world):
        member, hosted = await with_old_checkpoint(world)
        environment, checkpoints = hosted.store._environment, hosted.store.checkpoints
        transact, base = environment._transact, checkpoints.base_position

        def needs_old_pages(change):
            if checkpoints.pins_old_state:
                raise error
            return transact(change)

        with patch.object(environment, "_transact", needs_old_pages):
            with member.store_slowness.of(float("inf")):
                await world.write(1)
                assert await until(lambda: hosted.applying.paused, 1, 0.01)
                assert (checkpoints.pins_old_state, hosted.out_of_space) == (True, False)
            assert await until(lambda: not hosted.applying.entries, 0.1, 0.01)
        assert checkpoints.base_position > base
        assert await until(lambda: member.node.space.short, 0.9) == isinstance(error, StoreFull)
        await survives_power_cut(world, member)

    run(1, story)


@pytest.mark.parametrize("cut", ["before the swap", "after it", "after the choice"])
def test_a_store_keeps_its_checkpoint_throughout_a_compaction(cut):
    async def story(world):
        member, hosted = await with_old_checkpoint(world)
        record = Path(hosted.store._environment.path, "checkpoint")
        finish = await prepare_compaction(member, hosted)
        if cut != "before the swap":
            assert await finish()
        assert member.store_disk.durable(record)
        if cut == "after the choice":
            assert await until(lambda: has_one_generation(member), 5)
        await survives_power_cut(world, member)

    run(1, story)


def test_the_pages_of_a_load_are_written_back_early_and_those_of_clients_are_not():
    key = [{"AttributeName": "n", "KeyType": "HASH"}]
    update = {
        "TableName": TABLE,
        "AttributeDefinitions": [{"AttributeName": "n", "AttributeType": "N"}],
        "GlobalSecondaryIndexUpdates": [
            {"Create": {"IndexName": "by-n", "KeySchema": key, "Projection": {"ProjectionType": "ALL"}}}
        ],
    }

    async def story(world):
        await world.start()
        await world.write(5)
        assert not await until(lambda: write_back.called, 2)
        assert not (await world.client.call("UpdateTable", update)).error
        assert await until(lambda: write_back.call_count >= 3, 20)
        # Each replica gets a block with the rows, and one that only raises the fence. A check may fall between them.
        assert not await until(lambda: write_back.call_count > 2 * 3, 2)

    with (
        patch.object(WatchedFile, "write_back") as write_back,
        patch("trizone.storagenode.storage.checkpoints.schedule.Schedule.urgency", return_value=None),
        patch("trizone.storagenode.feeds.block_fill.ITEMS_MIN", 1),
        patch("trizone.storagenode.replicas.young_stores.YOUNG_SECONDS", 0),
    ):
        run(1, story)


@pytest.mark.parametrize(("leads", "kept_share"), [(False, 0.5), (True, 0)], ids=["follower", "last quarter"])
def test_a_store_that_may_not_use_a_loan_waits_for_its_end_and_is_not_called_full(leads, kept_share):
    async def story(world):
        await with_old_checkpoint(world)
        member = next(each for each in world.cluster.nodes if each.hosted_of(TABLE)[0].serving == leads)
        (hosted,), space = member.hosted_of(TABLE), member.node.space
        async with space.lend_ballast(member.executors[1], int(space.ballast.size * kept_share)):
            await world.write(1)
            assert await until(lambda: hosted.applying.paused, 1, 0.01)
            assert not await until(lambda: hosted.out_of_space or space.short, 1)
        assert await until(lambda: not hosted.applying.entries, 0.01, 0.001)

    run(1, story)


def test_a_full_map_borrows_no_ballast():
    async def story(world):
        member, hosted = await with_old_checkpoint(world)
        ballast = member.node.space.ballast
        with (
            patch.object(hosted.store, "write", side_effect=MapFull("a sync is running")),
            patch.object(ballast, "release", wraps=ballast.release) as release,
        ):
            await world.write(1)
            assert await until(lambda: hosted.out_of_space, 1, 0.01)
        assert not release.called
        await world.check_items()

    run(1, story)


def test_a_store_that_a_loan_has_helped_borrows_again_at_once_for_later_entries():
    async def story(world):
        member, hosted = await with_old_checkpoint(world)
        queue, write, slow_refill = hosted.applying, hosted.store.write, ExitStack()
        first = hosted.store.applied().position + 1

        def needs_a_new_loan(batch):
            if not release.called:
                raise StoreFull("no space")
            release.reset_mock()
            write(batch)
            if batch.applied.position == first:
                slow_refill.enter_context(member.store_slowness.of(float("inf")))

        with (
            patch.object(hosted.store, "write", needs_a_new_loan),
            patch.object(member.node.space.ballast, "release", wraps=member.node.space.ballast.release) as release,
        ):
            with slow_refill:
                await world.write(1)
                assert await until(lambda: hosted.store.applied().position == first, 1, 0.01)
                await world.client.call("DeleteItem", {"TableName": TABLE, "Key": {"id": {"S": "key-1"}}})
                assert await until(lambda: queue.is_refused, 1, 0.01)
            assert await until(lambda: hosted.out_of_space or not queue.entries, 1, 0.001)
            assert not hosted.out_of_space

    run(1, story)
