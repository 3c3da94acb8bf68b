"""A replica is rebuilt from its peer's pinned file, whatever happens to either node or between them."""

import asyncio
import errno
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest

from tests.simulation.encryption.stories import KEY
from tests.simulation.harness.file_rebuilds import ITEMS, RESERVE, SLOW, run_rebuild, staged, write_and_read
from tests.simulation.harness.replicas import installed, leader, replica
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE
from tests.simulation.harness.stores import damage_row, first_item_keys
from tests.simulation.splits.steps import active, order, replicas
from tests.support.damage.pages import Pages, damaged, put_back
from tests.support.stored_rows import stored_rows
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.replicas import pins
from trizone.storagenode.storage.layout import ITEM, operation_ids_key
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.transfer.calls import PIECES_MAX
from trizone.storagenode.trimming.leases import LEASE_S

pytestmark = pytest.mark.extended

REPAIR = ("is of no use", "rows are rebuilt")


@pytest.mark.parametrize("is_large", tiered(extended=[True], rotating=[False]))
def test_a_store_of_any_size_is_sent_as_its_file_and_survives_a_power_cut(is_large):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        size = rebuild.sender.store.space().file
        await rebuild.begin(pieces=3)
        (progress,) = rebuild.node(rebuild.target).transfers.installer.copies()
        assert 0 < progress.received_bytes < progress.total_bytes == size
        await rebuild.finish()
        assert rebuild.node(rebuild.source).transfers.sender.sent_bytes < rebuild.sender.store.space().live
        member = world.node(rebuild.target)
        await member.crash(power_lost=True)
        member.start()
        await world.settle()
        world.check()
        assert rebuild.offers == [rebuild.source]
        assert await until(lambda: not rebuild.lease_holders(), LEASE_S + 5, 1)

    run_rebuild(story, **{} if is_large else SMALL_STORES)


def test_it_resumes_after_a_broken_connection_and_repeats_a_damaged_piece():
    async def story(rebuild, world):
        async def damage_once(_request, reply):
            if reply.pieces and reply.chunk and not flipped:
                flipped.append(reply.chunk + len(reply.pieces) - 1)
                reply.pieces[-1] = reply.pieces[-1][:900] + bytes([reply.pieces[-1][900] ^ 4]) + reply.pieces[-1][901:]

        flipped, rebuild.on_call = [], damage_once
        await rebuild.prepare(world)
        await rebuild.begin(pieces=5)
        world.cluster.network.cut(rebuild.source, rebuild.target)
        await asyncio.sleep(8)
        world.cluster.network.mend()
        await rebuild.finish()
        assert (rebuild.offers, rebuild.pieces.count(0)) == ([rebuild.source], 1)
        assert rebuild.pieces.count(flipped[0]) > 1
        assert not any(request.damaged for request, _ in rebuild.calls)

    run_rebuild(story, **SLOW)


@pytest.mark.rotating
def test_it_begins_again_after_a_restart_of_the_sender():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=2)
        await world.node(rebuild.source).crash()
        world.node(rebuild.source).start()
        await rebuild.finish()
        assert len(rebuild.offers) == 2

    run_rebuild(story, **SLOW)


@pytest.mark.rotating
def test_it_goes_on_when_another_replica_becomes_the_leader():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=1)
        third = rebuild.third
        hosted, now = rebuild.sender, world.node(rebuild.source).clock.boottime()
        hosted.raft.perform(hosted.replica.elections.hand_over(replica(world, third).replica.replica, now))
        assert await until(lambda: replica(world, third).serving, 2)
        assert not installed(world, rebuild.target)
        await rebuild.finish()
        assert rebuild.offers == [rebuild.source]

    run_rebuild(story, **SLOW)


@pytest.mark.rotating
def test_two_peers_fetch_at_once():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        third = rebuild.third
        await world.node(third).crash(power_lost=True)
        world.node(third)._forget_stores()
        world.node(third).start()
        await rebuild.begin()
        assert await until(lambda: len(rebuild.sender.lifecycle.unverified_copies) == 2, 30)
        await rebuild.finish()
        assert (rebuild.offers, installed(world, third)) == ([rebuild.source] * 2, 1)

    run_rebuild(story, expected_errors=("has lost its state",), **SLOW)


@pytest.mark.rotating
def test_it_finishes_beside_a_thousand_puts_a_second_by_hurrying_and_gathering_them():
    """The file takes 8 s at its rate and 1 s in a hurry, and lone commits would double it in half a second."""

    async def story(rebuild, world):
        await rebuild.prepare(world, size=15_000)
        await rebuild.begin(pieces=1)
        size = rebuild.sender.store.space().file
        largest = await write_and_read(rebuild, world, lambda: not rebuild.sender.lifecycle.unverified_copies, 1000)
        await rebuild.finish()
        assert rebuild.offers == [rebuild.source]
        assert any(reply.hurries for _, reply in rebuild.calls)
        assert size // 8 < largest - size < size

    run_rebuild(story, snapshot_bytes_per_second=8 << 20, log_bytes_max=16 << 20, log_segment_bytes=1 << 20)


@pytest.mark.rotating
@pytest.mark.parametrize("spare_bytes", [1 << 40, 4 << 20])
def test_a_silent_receiver_loses_its_pin_at_the_limit_and_begins_again(spare_bytes):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=1)
        for name in (rebuild.source, rebuild.third):
            world.cluster.network.cut(name, rebuild.target)
        store, began = rebuild.sender.store, asyncio.get_running_loop().time()
        size, limit = store.space().file, min(pins.READER_BYTES_MIN, spare_bytes // 2)
        end = RESERVE + spare_bytes + size
        with patch.object(world.node(rebuild.source).disk, "free", lambda _: end - store.space().file):
            largest = await write_and_read(rebuild, world, lambda: not rebuild.sender.lifecycle.unverified_copies, 50)
        assert 0.8 * limit < largest - size < limit + (400 << 10)
        assert asyncio.get_running_loop().time() - began < LEASE_S / 4
        world.cluster.network.mend()
        await rebuild.finish()
        assert len(rebuild.offers) == 2

    run_rebuild(story, disk_reserve_bytes=RESERVE, **SLOW)


@pytest.mark.rotating
@pytest.mark.parametrize("slow_side", ["source", "target"])
def test_a_low_rate_limit_does_not_cost_a_transfer_its_pin_beside_writes(slow_side):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=1)
        rebuild.node(getattr(rebuild, slow_side)).assembly.pace.bytes_per_second = 6000
        await write_and_read(rebuild, world, lambda: not rebuild.sender.lifecycle.unverified_copies, 30)
        await rebuild.finish()
        assert rebuild.offers == [rebuild.source]
        assert any(reply.hurries for _, reply in rebuild.calls)

    run_rebuild(story, **SLOW)


@pytest.mark.rotating
def test_a_receiver_needs_room_only_for_the_pages_in_use_of_a_half_empty_file():
    async def story(rebuild, world):
        await rebuild.prepare(world, size=4000)
        for first in range(0, ITEMS, 25):
            await rebuild.put(*range(first, first + 25))
        await world.rest()
        size, live = rebuild.sender.store.space()
        assert size > 2 * live
        with patch.object(world.node(rebuild.target).disk, "free", lambda _: live + (128 << 10)):
            await rebuild.begin()
            assert await until(lambda: world.hosted(rebuild.target) and installed(world, rebuild.target), 20)
        assert rebuild.file_of(rebuild.target).stat().st_blocks * 512 < size
        await rebuild.finish()
        assert rebuild.offers == [rebuild.source]

    with patch("trizone.storagenode.upkeep.compactor.COMPACT_INTERVAL_S", 1e6):
        run_rebuild(story, disk_reserve_bytes=64 << 10)


@pytest.mark.rotating
@pytest.mark.parametrize("step", ["write_at", "open", "choose"])
def test_a_receiver_whose_disk_fills_leaves_nothing_and_tries_again(step):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=2)
        member = world.node(rebuild.target)
        with patch.object(LmdbGeneration, step, side_effect=OSError(errno.ENOSPC, "no space")) as failing:
            assert await until(lambda: failing.called, 30)
            # A reply is written while the next one waits for the rate limit, for up to a second a piece.
            seconds = 1 + (PIECES_MAX if step == "write_at" else 0)
            assert await until(lambda: not staged(member) and rebuild.source not in rebuild.lease_holders(), seconds)
        await rebuild.finish()
        assert rebuild.offers == [rebuild.source] * 2

    run_rebuild(story, expected_errors=("could not be kept",), **SLOW)


DAMAGES = tiered(
    rotating=["leaf value: flipped", "free list: zeroed", "leaked page"],
    slow=["leaf: zeroed", "branch child: flipped", "overflow header: flipped", "overflow value: flipped", "meta"],
)


def test_a_page_that_changes_on_the_receivers_disk_is_not_taken_for_the_senders():
    """The row sum omits operation ids, so only the page's checksum can show that one of their rows is gone."""

    def open_damaged(generation, real=LmdbGeneration.open):
        if not dropped:
            path = Path(generation._folder.path, "data.mdb")
            dropped.append(operation_ids_key(next(made[0].sender.store.operation_ids()).positions[0]))
            put_back(path, Pages(path.read_bytes()).without_row(dropped[0]))
        return real(generation)

    async def story(rebuild, world):
        made.append(rebuild)
        await rebuild.prepare(world)
        world.node(rebuild.target).stores_are_damaged = True
        await rebuild.begin()
        await rebuild.finish()
        assert dropped
        assert len(rebuild.offers) == 2

    made, dropped = [], []
    with patch.object(LmdbGeneration, "open", open_damaged):
        run_rebuild(story, expected_errors=REPAIR)


@pytest.mark.parametrize("damage", DAMAGES)
def test_damage_in_the_senders_file_is_repaired_and_does_not_spread(damage):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.put(1, 2, size=9000)
        await world.rest()
        path = rebuild.file_of(rebuild.source)
        world.node(rebuild.source).stores_are_damaged = True
        world.node(rebuild.source).store_disk.note_damage(path)
        put_back(path, damaged_store(Pages(path.read_bytes()), damage))
        await rebuild.begin()
        assert await until(lambda: rebuild.node(rebuild.source).upkeep.repairs.repaired, 120)  # it may end last
        await rebuild.finish()
        assert rebuild.node(rebuild.source).upkeep.repairs.repaired == 1
        assert installed(world, rebuild.target) == 1
        assert not rebuild.node(rebuild.target).upkeep.repairs.repaired
        # The damaged file, the sender's own repair, and the intact file. The sender stops at the damaged page, so the
        # intact one may be offered before the hand-over, and again after it.
        assert rebuild.offers.count(rebuild.source) <= 1
        assert len(rebuild.offers) <= 4

    run_rebuild(story, expected_errors=REPAIR)


def damaged_store(pages, damage):
    data = bytearray(pages.data)
    if damage == "meta":
        data[pages.pages["meta"][0] + 128] ^= 1  # the number of rows
    elif damage == "leaked page":
        page = pages.pages["free list"][0]
        node = page + 24 + int.from_bytes(data[page + 24 : page + 26], "little")
        data[node + 16] -= 1  # the count of the first record
    else:
        pages.fields["leaf value"] = [each for each in pages.fields["leaf value"] if each[1] > 900]  # of items
        pages.pages["leaf"] = [page for key, (page, _) in pages.rows.items() if key.startswith(ITEM)]
        return damaged(pages, pages, damage, Random(3))
    return data


@pytest.mark.rotating
def test_damage_on_the_receivers_disk_does_not_condemn_the_sender():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        rows = Pages(rebuild.file_of(rebuild.source).read_bytes()).rows
        offset = min(at for key, (_, at) in rows.items() if key.startswith(ITEM)) + 200
        await rebuild.begin(pieces=offset // (256 << 10) + 4)
        (path,) = world.node(rebuild.target).folder.glob("partitions.staged/*/data.mdb")
        data = bytearray(path.read_bytes())
        data[offset] ^= 1
        put_back(path, data)
        await rebuild.finish()
        assert any(request.damaged for request, _ in rebuild.calls)
        assert rebuild.offers == [rebuild.source, rebuild.third]
        assert not rebuild.node(rebuild.source).upkeep.repairs.repaired
        assert leader(world) == rebuild.source

    run_rebuild(story, expected_errors=("is of no use",), **SLOW)


@pytest.mark.rotating
def test_a_dropped_table_ends_the_transfer_on_both_nodes():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=2)
        hosted, member = rebuild.sender, world.node(rebuild.target)
        await world.client.call("DeleteTable", {"TableName": TABLE})
        assert await until(lambda: hosted.dropped and not member.node.transfers.installer.copies(), 20)
        await asyncio.sleep(1)
        assert (rebuild.lease_holders(), staged(member)) == (set(), [])

    run_rebuild(story, snapshot_bytes_per_second=128 << 10)


async def prepare_encrypted(rebuild, world):
    world.cluster.keys.configured = True
    await world.start()
    encryption = {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": KEY}
    assert not (await world.client.call("UpdateTable", {"TableName": TABLE, "SSESpecification": encryption})).error
    assert await until(lambda: all(replica(world, each.name).store.encrypted for each in world.cluster.nodes), 30)
    await rebuild.prepare(world)


def take_keys(world, name):
    def forget():
        world.node(name).node.parts.keys.ring.forget(hosted.store.keys.record.keys)
        hosted.store.keys.refresh()
        hosted.lifecycle.lock_if_keyless()

    hosted = replica(world, name)
    world.cluster.keys.cut_off.add(name)
    world.node(name).process.call(forget)


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("keyless", "verdicts"),
    [
        ([], []),
        (["source"], []),
        (["target"], [SnapshotReply.INTACT]),
        (["source", "target"], [SnapshotReply.INTACT]),  # by the source's page table
    ],
    ids=str,
)
def test_the_rows_of_an_encrypted_file_are_verified_by_whichever_node_has_the_keys(keyless, verdicts):
    async def story(rebuild, world):
        await prepare_encrypted(rebuild, world)
        await rebuild.begin(pieces=1)
        for side in keyless:
            take_keys(world, getattr(rebuild, side))
        assert await until(lambda: world.hosted(rebuild.target) and installed(world, rebuild.target), 120)
        world.cluster.keys.mend()
        await rebuild.finish()
        assert rebuild.offers == [rebuild.source]
        assert [reply.verdict for request, reply in rebuild.calls if request.wants_verdict][-1:] == verdicts
        assert replica(world, rebuild.target).store.encrypted

    run_rebuild(story)


@pytest.mark.rotating
def test_rows_for_which_nobody_can_vouch_are_verified_when_the_keys_arrive():
    async def story(rebuild, world):
        await prepare_encrypted(rebuild, world)
        await rebuild.begin(pieces=1)
        take_keys(world, rebuild.source)
        take_keys(world, rebuild.target)
        with patch.object(rebuild.sender.store._environment.table, "is_proved", False):
            assert await until(lambda: installed(world, rebuild.target), 120)
        assert [reply.verdict for request, reply in rebuild.calls if request.wants_verdict][-1] == SnapshotReply.UNKNOWN
        assert not replica(world, rebuild.target).store.is_proved
        world.cluster.keys.mend()
        assert await until(lambda: replica(world, rebuild.target).store.is_proved, 60)
        await rebuild.finish()
        assert rebuild.offers == [rebuild.source]

    run_rebuild(story, expected_errors=("have yet to be verified",))


@pytest.mark.rotating
def test_a_damaged_row_does_not_spread_to_a_peer_without_the_keys():
    async def story(rebuild, world):
        await prepare_encrypted(rebuild, world)
        store = rebuild.sender.store
        (key,) = first_item_keys(store, 1)
        damage_row(store, key, stored_rows(store)[key][:-1] + b"?")
        world.cluster.keys.cut_off.add(rebuild.target)
        await rebuild.begin()
        assert await until(lambda: world.hosted(rebuild.target) and installed(world, rebuild.target), 120)
        assert SnapshotReply.DOUBTED in [reply.verdict for _, reply in rebuild.calls]
        world.cluster.keys.mend()
        await rebuild.finish()
        assert not rebuild.node(rebuild.target).upkeep.repairs.repaired

    run_rebuild(story, expected_errors=REPAIR)


@pytest.mark.rotating
def test_a_split_during_the_transfer_leaves_three_equal_replicas_of_each_child():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=1)
        (parent,) = active(world)
        await order(world, parent)
        assert await until(lambda: len(active(world)) == 2 and not replicas(world, parent), 200)
        await world.settle(120)
        world.check()
        await world.check_items()
        assert [len(replicas(world, child)) for child in active(world)] == [3, 3]
        assert not any(member.node.upkeep.repairs.repaired for member in world.cluster.nodes)

    run_rebuild(story, **SLOW)
