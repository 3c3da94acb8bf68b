"""A large replica is rebuilt from its peer's pinned file, whatever happens to either node or between them."""

import asyncio
import errno
import re
from random import Random
from unittest.mock import patch

import pytest

from tests.simulation.encryption.stories import KEY
from tests.simulation.harness.file_rebuilds import ITEMS, run_rebuild
from tests.simulation.harness.replicas import installed, leader, replica
from tests.simulation.harness.snapshot_cluster import SMALL, TABLE
from tests.simulation.splits.steps import active, order, replicas
from tests.support.damage.pages import Pages, damaged, put_back
from tests.support.simulated.machine import CutShort
from tests.support.tiers import tiered
from tests.support.unlifted import unlifted
from tests.support.waiting import until
from trizone.storagenode.replicas import pins
from trizone.storagenode.snapshots import downloads
from trizone.storagenode.snapshots.source import IDLE_SECONDS
from trizone.storagenode.snapshots.walking import require_whole
from trizone.storagenode.storage.layout import ITEM

pytestmark = pytest.mark.extended

REPAIR = ("is of no use", "rows are rebuilt")
RESERVE = 8 << 20
SLOW = {"snapshot_bytes_per_second": 256 << 10}


def test_the_file_is_sent_without_a_snapshot_and_survives_a_power_cut_as_one():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        taken, size = rebuild.node(rebuild.source).snapshots.copier.taken, rebuild.sender.store.space().file
        await rebuild.begin(pieces=3)
        (progress,) = rebuild.node(rebuild.target).snapshots.installer.copies()
        assert 0 < progress.received_bytes < progress.total_bytes == size
        await rebuild.finish()
        source = rebuild.node(rebuild.source).snapshots
        assert (rebuild.offers, source.copier.taken) == (["file"], taken)
        assert source.source.sent_bytes < rebuild.sender.store.space().live
        member = world.node(rebuild.target)
        await member.crash(power_lost=True)
        member._forget_stores()
        member.start()
        await world.settle()
        world.check()
        assert rebuild.offers == ["file"]
        await asyncio.sleep(IDLE_SECONDS + 5)
        assert source.trimmer._sent(rebuild.sender.partition_id) is None

    run_rebuild(story)


@pytest.mark.rotating
def test_a_snapshot_is_sent_where_a_file_is_not_worth_it():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin()
        await rebuild.finish()
        assert rebuild.offers == ["snapshot"]

    run_rebuild(story, large_store_bytes=32 << 20)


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
        assert (rebuild.offers, rebuild.pieces.count(0)) == (["file"], 1)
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
        assert rebuild.offers == ["file", "file"]

    run_rebuild(story, **SLOW)


@pytest.mark.rotating
def test_it_goes_on_when_another_replica_becomes_the_leader():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=1)
        (third,) = {member.name for member in world.cluster.nodes} - {rebuild.source, rebuild.target}
        hosted, now = rebuild.sender, world.node(rebuild.source).clock.boottime()
        hosted.raft.perform(hosted.replica.elections.hand_over(replica(world, third).replica.replica, now))
        assert await until(lambda: replica(world, third).serving, 2)
        assert not installed(world, rebuild.target)
        await rebuild.finish()
        assert rebuild.offers == ["file"]

    run_rebuild(story, **SLOW)


@pytest.mark.rotating
def test_two_peers_fetch_at_once():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        (third,) = {member.name for member in world.cluster.nodes} - {rebuild.source, rebuild.target}
        await world.node(third).crash(power_lost=True)
        world.node(third)._forget_stores()
        world.node(third).disk.remove_tree("data/snapshots")
        world.node(third).start()
        await rebuild.begin()
        assert await until(lambda: len(rebuild.sender.lifecycle.unverified_copies) == 2, 30)
        await rebuild.finish()
        assert (rebuild.offers, installed(world, third)) == (["file", "file"], 1)

    run_rebuild(story, expected_errors=("has lost its state",), **SLOW)


async def write_and_read(rebuild, world, is_done, rate):
    """Start so many puts a second, each with a read that makes the store commit. Return the file's largest size."""
    random, largest, tasks = Random(2), 0, []

    async def one():
        number = random.randrange(ITEMS)
        assert await rebuild.put(number)
        key = {"id": {"S": f"item-{number}"}}
        await world.client.call("GetItem", {"TableName": TABLE, "Key": key, "ConsistentRead": True})

    while not is_done():
        tasks.append(asyncio.create_task(one()))
        largest = max(largest, rebuild.sender.store.space().file)
        await asyncio.sleep(1 / rate)
    await asyncio.gather(*tasks)
    return largest


@pytest.mark.rotating
def test_it_finishes_beside_a_thousand_puts_a_second_by_hurrying_and_gathering_them():
    """The file takes 8 s at its rate and 1 s in a hurry, and lone commits would double it in half a second."""

    async def story(rebuild, world):
        await rebuild.prepare(world, size=15_000)
        await rebuild.begin(pieces=1)
        size = rebuild.sender.store.space().file
        largest = await write_and_read(rebuild, world, lambda: not rebuild.sender.lifecycle.unverified_copies, 1000)
        await rebuild.finish()
        assert rebuild.offers == ["file"]
        assert any(reply.hurries for _, reply in rebuild.calls)
        assert size // 8 < largest - size < size

    run_rebuild(story, snapshot_bytes_per_second=8 << 20, log_bytes_max=16 << 20, log_segment_bytes=1 << 20)


@pytest.mark.rotating
@pytest.mark.parametrize("spare_bytes", [1 << 40, 2 << 20])
def test_a_stalled_receiver_loses_its_pin_at_the_limit_and_gets_a_snapshot(spare_bytes):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        node = rebuild.node(rebuild.source)
        store = rebuild.sender.store
        size, limit = store.space().file, min(pins.READER_BYTES_MIN, spare_bytes // 2)
        end = RESERVE + spare_bytes + size
        with patch.object(world.node(rebuild.source).disk, "free", lambda _: end - store.space().file):
            await asyncio.sleep(2)  # until it has measured its disk
            await rebuild.begin(pieces=1)
            world.cluster.network.cut(rebuild.source, rebuild.target)
            largest = await write_and_read(rebuild, world, lambda: not rebuild.sender.lifecycle.unverified_copies, 50)
        assert 0.8 * limit < largest - size < limit + (400 << 10)
        assert node.snapshots.trimmer._sent(rebuild.sender.partition_id) is None
        world.cluster.network.mend()
        await rebuild.finish()
        assert rebuild.offers == ["file", "snapshot"]

    run_rebuild(story, disk_reserve_bytes=RESERVE, **SLOW)


@pytest.mark.rotating
def test_a_sender_needs_no_space():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        for member in world.cluster.nodes:
            if member.up:
                member.node.space.treat_as_full = True
        await rebuild.begin()
        await rebuild.finish()
        assert rebuild.offers == ["file"]

    run_rebuild(story, expected_errors=("is short of space",))


@pytest.mark.rotating
def test_a_pin_leaves_space_that_has_become_scarce_since_it_began():
    """Other pins and the log take from the same disk."""

    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=1)
        world.cluster.network.cut(rebuild.source, rebuild.target)
        store, space = rebuild.sender.store, rebuild.node(rebuild.source).space
        end = RESERVE + (2 << 20) + store.space().file
        with patch.object(world.node(rebuild.source).disk, "free", lambda _: end - store.space().file):
            await write_and_read(rebuild, world, lambda: not rebuild.sender.lifecycle.unverified_copies, 10)
            await asyncio.sleep(2)
            assert not space.short
        world.cluster.network.mend()
        await rebuild.finish()

    run_rebuild(story, disk_reserve_bytes=RESERVE, **SLOW)


@pytest.mark.rotating
def test_a_sender_without_room_for_a_new_snapshot_falls_back_to_the_one_that_it_has():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        store = rebuild.sender.store
        with patch.object(world.node(rebuild.source).disk, "free", lambda _: store.space().live // 2):
            await asyncio.sleep(2)
            await rebuild.begin(pieces=1)
            (pin,) = rebuild.sender.lifecycle.unverified_copies
            await write_and_read(rebuild, world, lambda: pin.is_released, 20)
            await rebuild.finish()
        assert rebuild.offers == ["file", "snapshot"]

    with unlifted():  # only then does a large store keep its snapshot
        run_rebuild(story, disk_reserve_bytes=64 << 10, **SLOW)


@pytest.mark.rotating
def test_a_receiver_without_room_for_the_file_takes_a_snapshot():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        free = 2 * rebuild.sender.store.space().file - 1
        with patch.object(world.node(rebuild.target).disk, "free", lambda _: free):
            await rebuild.begin()
            await rebuild.finish(30)
        assert rebuild.offers == ["file", "snapshot"]

    run_rebuild(story, disk_reserve_bytes=64 << 10)


async def write_twice_the_logs_bound(world, log):
    """Fill the log through another table, so that the pinned file does not grow."""
    await world.write(1)
    for number in range(200):
        item = {"id": {"S": "other"}, "data": {"S": Random(number).randbytes(10_000).hex()}}
        assert log.size < SMALL["log_bytes_max"]
        assert not (await world.client.call("PutItem", {"TableName": "other", "Item": item})).error
        await asyncio.sleep(1)


@pytest.mark.slow
@pytest.mark.parametrize("trouble", ["full disk", "hung verification"])
def test_a_receiver_that_is_stuck_does_not_fill_the_senders_log(trouble):
    async def when_mended(*arguments):
        await mended.wait()
        await require_whole(*arguments)

    async def story(rebuild, world):
        await world.start((TABLE, "other"))
        await rebuild.prepare(world)
        with patch.object(world.node(rebuild.target).disk, "free", lambda _: 1 << (20 if is_full else 40)):
            await rebuild.begin(pieces=1)
            await write_twice_the_logs_bound(world, rebuild.node(rebuild.source).log)
        mended.set()
        await rebuild.finish()

    mended, is_full = asyncio.Event(), trouble == "full disk"
    with patch.object(downloads, "require_whole", when_mended):
        run_rebuild(story, disk_reserve_bytes=RESERVE, expected_errors=("is short of space",))


@pytest.mark.rotating
@pytest.mark.parametrize("place", ["store", "snapshot"])
def test_a_receiver_whose_disk_fills_leaves_nothing_and_tries_again(place):
    async def story(rebuild, world):
        def fail(_operation, path):
            if "partitions.staged" in str(path) or str(path).endswith(".data"):
                failed.append(path)
                raise OSError(errno.ENOSPC, "no space")

        await rebuild.prepare(world)
        await rebuild.begin(pieces=2)
        failed, member = [], world.node(rebuild.target)
        writes = lambda operation, path: fail(operation, path) if operation.startswith("write") else None  # noqa: E731
        with patch.object(*((member.store_disk, "before") if place == "store" else (member.disk, "fault")), writes):
            assert await until(lambda: failed and not member.node.snapshots.installer.copies(), 20)
            await asyncio.sleep(0.5)
            assert not list(member.folder.glob("partitions.staged/*"))
            assert not member.disk.list("data/snapshots")
        await rebuild.finish()
        assert rebuild.offers == ["file", "file"]

    run_rebuild(story, expected_errors=("could not be kept",), **SLOW)


@pytest.mark.parametrize("step", tiered(rotating=range(0, 24, 7), slow=range(24)))
def test_a_power_cut_of_the_receiver_at_any_step_is_harmless(step):
    """A step is a sync, or the first operation of its kind on a file. From the manifest on, all files count."""

    async def story(rebuild, world):
        def cut(operation, path):
            counts = re.search("snapshots|partitions.(staged|next)", str(path)) or "manifest" in str(steps)
            if counts and (operation.startswith("sync") or (operation, path) not in steps):
                steps.append((operation, path))
                if len(steps) == step + 1:
                    world.cluster.start_work(member.crash(power_lost=True))
                    raise CutShort

        await rebuild.prepare(world)
        steps, member = [], world.node(rebuild.target)
        await rebuild.begin(pieces=1)
        member.disk.fault = member.store_disk.before = cut
        assert await until(lambda: member.down, 30), steps
        member.start()
        await world.settle(60)
        world.check()
        await world.check_items()
        assert await until(lambda: not list(member.folder.glob("partitions.*/*")), 5)

    run_rebuild(story)


DAMAGES = tiered(
    rotating=["leaf value: flipped", "free list: zeroed", "leaked page"],
    slow=["leaf: zeroed", "branch child: flipped", "overflow header: flipped", "overflow value: flipped", "meta"],
)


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
        await rebuild.finish()
        assert rebuild.node(rebuild.source).upkeep.repairs.repaired == 1
        assert installed(world, rebuild.target) == 1
        assert not rebuild.node(rebuild.target).upkeep.repairs.repaired
        assert len(rebuild.offers) <= 3  # the damaged file, the sender's own repair, and the intact file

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
        assert rebuild.offers == ["file", "file"]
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
        assert await until(lambda: hosted.dropped and not member.node.snapshots.installer.copies(), 20)
        await asyncio.sleep(1)
        assert rebuild.node(rebuild.source).snapshots.trimmer._sent(hosted.partition_id) is None
        assert not list(member.folder.glob("partitions.staged/*"))
        assert not member.disk.list("data/snapshots")

    run_rebuild(story, snapshot_bytes_per_second=128 << 10)


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("keyless", "offers"),
    [("nobody", ["file"]), ("source", ["file"]), ("target", ["snapshot"]), ("target later", ["file", "snapshot"])],
)
def test_an_encrypted_file_goes_only_to_a_peer_that_can_verify_its_rows(keyless, offers):
    def take_keys(world, name):
        def forget():
            world.node(name).node.parts.keys.ring.forget(hosted.store.keys.record.keys)
            hosted.store.keys.refresh()
            hosted.lifecycle.lock_if_keyless()

        hosted = replica(world, name)
        world.cluster.keys.cut_off.add(name)
        world.node(name).process.call(forget)

    async def story(rebuild, world):
        world.cluster.keys.configured = True
        await world.start()
        encryption = {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": KEY}
        assert not (await world.client.call("UpdateTable", {"TableName": TABLE, "SSESpecification": encryption})).error
        assert await until(lambda: all(replica(world, each.name).store.encrypted for each in world.cluster.nodes), 30)
        await rebuild.prepare(world)
        if keyless == "target":
            world.cluster.keys.cut_off.add(rebuild.target)
        await rebuild.begin(pieces=keyless != "target")
        if keyless in ("source", "target later"):
            take_keys(world, rebuild.source if keyless == "source" else rebuild.target)
        assert await until(lambda: world.hosted(rebuild.target) and installed(world, rebuild.target), 120)
        world.cluster.keys.mend()
        await rebuild.finish()
        assert rebuild.offers == offers
        assert replica(world, rebuild.target).store.encrypted

    run_rebuild(story)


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


@pytest.mark.rotating
def test_the_log_stays_while_the_receiver_verifies_but_the_pin_does_not():
    async def slowly(*arguments):
        verifying.set()
        await asyncio.sleep(2 * IDLE_SECONDS)
        await require_whole(*arguments)

    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin()
        await verifying.wait()
        position = rebuild.sender.store.applied().position
        await asyncio.sleep(1.5 * IDLE_SECONDS)
        assert not rebuild.sender.lifecycle.unverified_copies
        await world.write(100)
        rebuild.node(rebuild.source).snapshots.keeper.want(rebuild.sender)
        await world.rest()
        assert rebuild.sender.replica.first_position <= position + 1
        await rebuild.finish()
        assert rebuild.offers == ["file"]

    verifying = asyncio.Event()
    with patch.object(downloads, "require_whole", slowly):
        run_rebuild(story)
