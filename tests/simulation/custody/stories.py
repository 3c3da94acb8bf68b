"""One story for each place that revokes a checkpoint, or discards, swaps or deletes a store."""

import asyncio
import errno
from contextlib import closing
from copy import deepcopy
from functools import partial
from pathlib import Path
from unittest.mock import patch

from tests.simulation.checkers.plain_data import claims_encryption, plain_copies
from tests.simulation.custody.driver import KEYS, Scene, Story
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.compactions import compact, has_one_generation, prepare_compaction
from tests.simulation.harness.snapshot_cluster import TABLE
from tests.simulation.harness.stores import first_item_keys, note_damage
from tests.simulation.unforeseen.planted import always, planted
from tests.support.damage.pages import put_back
from tests.support.simulated.machine import true_time
from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.settings import DEFAULT_LARGE_STORE_BYTES
from trizone.storagenode.core.identity import accept_loss
from trizone.storagenode.core.store_errors import StoreFull
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.storage import stop_files
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.upkeep.unsafe_recovery import StoppedNode

READER_TABLE = 128
"""Where the readers begin in LMDB's lock file."""


def _folder(scene: Scene, member) -> Path:
    return Path(scene.replica(member).store._environment.path)


def _is_repaired(scene: Scene, member) -> bool:
    return member.node.upkeep.repairs.repaired and scene.replica(member).health.serves


async def _write_ahead(scene: Scene, count: int = 6, keys: int = KEYS) -> None:
    """Give every store writes that its checkpoint lacks. It applies them at once, as for a read."""
    await scene.world.write(count, keys=keys, at_once=count)
    await asyncio.sleep(0.1)
    for member in scene.nodes:
        for hosted in member.hosted_of(TABLE) if member.up else ():
            member.process.call(hosted.applying.flush)
    await asyncio.sleep(0.01)


async def _advances(scene: Scene) -> None:
    """Wait until every node has one copy, whose checkpoint has moved on."""
    await scene.wait_for_all(scene.has_one_copy, 120.0)
    taken = {each: scene.replica(each).store.checkpoints.taken for each in scene.nodes}
    await scene.wait_for_all(lambda each: scene.replica(each).store.checkpoints.taken > taken[each])


async def entering_reliance(scene: Scene) -> None:
    assert all("snapshot" in scene.bases(each)[0] for each in scene.nodes)
    scene.below_floor.close()
    await scene.wait_for_all(scene.has_one_copy)
    await scene.trim()


async def before_the_lift(scene: Scene) -> None:
    await scene.trim()
    await scene.on_each(scene.restart)
    await scene.trim()
    await asyncio.sleep(2.0)
    assert all("snapshot" in scene.bases(each)[0] for each in scene.nodes), "snapshots were lost before the lift"


async def kill(scene: Scene) -> None:
    await _write_ahead(scene)
    await scene.on_each(scene.restart)
    await _advances(scene)


async def crash_loop(scene: Scene) -> None:
    async def crash(member) -> None:
        for _ in range(stop_files.UNSTEADY_MAX + 1):
            await scene.restart(member)
            if member.node.upkeep.repairs._busy:
                return
        raise AssertionError("no start has distrusted the stores")

    await _write_ahead(scene)
    await scene.on_each(crash)
    await scene.wait_for_all(partial(_is_repaired, scene))
    await _advances(scene)


async def crash_by_a_signal(scene: Scene) -> None:
    await _write_ahead(scene)
    await scene.on_each(scene.abort)
    await _advances(scene)


async def _fail_sync(scene: Scene, name: str, member) -> None:
    disk, path, failed = member.store_disk, _folder(scene, member) / name, asyncio.Event()

    def before(operation: str, found: Path) -> None:
        if (operation, found) == ("sync", path) and not failed.is_set():
            failed.set()
            disk.drop_dirty_pages(path)
            raise OSError(errno.EIO, "the disk fails")

    disk.before = before
    await failed.wait()


def failed_sync(name: str, *, is_killed: bool = False):
    """A kill may come before the node has acted on the failure, of which the next process then knows nothing."""

    async def event(scene: Scene) -> None:
        async def fail(member) -> None:
            await _fail_sync(scene, name, member)
            if is_killed:
                await scene.restart(member)
            else:
                await scene.wait(partial(_is_repaired, scene, member))

        await _write_ahead(scene)
        await scene.on_each(fail)
        await _advances(scene)

    return event


def zeroed_lock_file(start: int):
    async def event(scene: Scene) -> None:
        await _write_ahead(scene)
        for member in scene.nodes:
            content = (path := _folder(scene, member) / "lock.mdb").read_bytes()
            put_back(path, content[:start].ljust(len(content), b"\0"))
        for _ in range(6):  # LMDB reuses a page two transactions after it was freed
            await _write_ahead(scene, 2)
        await scene.wait_for_all(partial(_is_repaired, scene))
        await _advances(scene)

    return event


async def halt(scene: Scene) -> None:
    await _write_ahead(scene)
    scene.faults.enter_context(planted(WriteBatchBuilder, "add", always))
    await scene.wait_for_all(lambda each: scene.replica(each).is_halted)
    await asyncio.sleep(3.0)
    scene.faults.close()
    await scene.on_each(scene.restart)
    await _advances(scene)


async def suspected_damage(scene: Scene) -> None:
    """A read finds damage that the disk does not have, as after a flipped bit in memory."""
    await _write_ahead(scene)
    for member in scene.nodes:
        hosted = scene.replica(member)
        member.process.call(hosted.events.damaged, hosted, Damage.ROW, "a bit flipped")
    await scene.wait_for_all(partial(_is_repaired, scene))
    await _advances(scene)


async def slow_disk(scene: Scene) -> None:
    for member in scene.nodes:
        scene.faults.enter_context(member.store_slowness.of(1.0))
    held = set()
    for _ in range(100):
        await _write_ahead(scene)
        held |= {each for each in scene.nodes if scene.replica(each).applying.mirrors}
        if len(held) == len(scene.nodes):
            break
    assert len(held) == len(scene.nodes), "no entries were held back"
    scene.faults.close()
    await _advances(scene)


async def full_disk(scene: Scene) -> None:
    """The files cannot grow, so a write needs the pages that an old checkpoint keeps."""
    transact, refused = Environment._transact, set()

    def needs_old_pages(environment: Environment, change):
        if environment.checkpoints is not None and environment.checkpoints.pins_old_state:
            refused.add(environment.path)
            raise StoreFull("no space")
        return transact(environment, change)

    await _write_ahead(scene)
    scene.faults.enter_context(patch.object(Environment, "_transact", needs_old_pages))
    for _ in range(2):
        await _write_ahead(scene)
    assert len(refused) == len(scene.nodes)
    for member in scene.nodes:
        member.disk.fill(0)
    await scene.wait_for_all(lambda each: each.node.space.short)
    for _ in range(6):
        await scene.world.client.call_once("DeleteItem", {"TableName": TABLE, "Key": {"id": {"S": "absent"}}})
        await _write_ahead(scene, 0)
    scene.faults.close()
    for member in scene.nodes:
        member.disk.capacity = None
    await _advances(scene)


def growing_map(*, is_full: bool):
    async def event(scene: Scene) -> None:
        sizes = {each: scene.replica(each).store._environment.map_bytes for each in scene.nodes}
        if is_full:
            scene.faults.enter_context(patch.object(Environment, "_grow_if_idle", lambda *_: None))
        for _ in range(100):
            if all(scene.replica(each).store._environment.map_bytes > size for each, size in sizes.items()):
                break
            await _write_ahead(scene, 16, keys=10_000)
        else:
            raise AssertionError("the maps do not grow")
        for _ in range(4):  # these would reuse the pages of a checkpoint that the resize has left without a pin
            await _write_ahead(scene)
        await _advances(scene)

    return event


async def _delete_most(scene: Scene) -> None:
    scene.writes = False
    await asyncio.sleep(0.1)
    keys = list(scene.world.acknowledged)[2:]
    for key in keys:
        del scene.world.acknowledged[key]
    deletes = [{"DeleteRequest": {"Key": {"id": {"S": key}}}} for key in keys]
    await scene.world.client.call("BatchWriteItem", {"RequestItems": {TABLE: deletes}})


async def _goes_on_in_new_generations(scene: Scene) -> None:
    """Wait until the former generations are gone, and the logs no longer lead from them to the new ones."""
    scene.writes = True
    await scene.wait_for_all(has_one_generation)
    await scene.trim()
    await scene.wait_for_all(scene.has_one_copy)


async def compaction(scene: Scene) -> None:
    """The stores are written between the copy and the swap, and before and after the choice."""

    async def compact_beside_writes(member) -> None:
        finish = await prepare_compaction(member, scene.replica(member))
        await _write_ahead(scene, 2)
        assert await finish()

    await scene.on_each(compact_beside_writes)
    await _goes_on_in_new_generations(scene)


async def second_compaction(scene: Scene) -> None:
    """A generation is replaced before it was chosen."""

    async def compact_twice(member) -> None:
        hosted = scene.replica(member)
        assert await compact(member, hosted)
        with hosted.store.checkpoints.suspended():
            await _write_ahead(scene, 2)
            assert not hosted.store.checkpoints.is_settled
            assert await compact(member, hosted)

    await scene.on_each(compact_twice)
    await _goes_on_in_new_generations(scene)


def failed_choice(operation: str, place: str, code: int = errno.EIO):
    """One call fails on all nodes, on the way from a compaction's swap into the replica's own folder."""

    async def event(scene: Scene) -> None:
        async def fail(member) -> None:
            failed = asyncio.Event()

            def before(found: str, path: Path) -> None:
                if found == operation and path.match(place) and not failed.is_set():
                    failed.set()
                    raise OSError(code, "the disk fails")

            assert await compact(member, scene.replica(member))
            member.store_disk.before = before
            await failed.wait()
            if code == errno.EIO:
                await scene.wait(partial(_is_repaired, scene, member))

        await _write_ahead(scene)
        await scene.on_each(fail)
        await _goes_on_in_new_generations(scene)

    return event


async def kill_before_the_choice(scene: Scene) -> None:
    async def compact_and_die(member) -> None:
        hosted = scene.replica(member)
        assert await compact(member, hosted)
        with hosted.store.checkpoints.suspended():
            await _write_ahead(scene, 2)
            await scene.restart(member)

    await scene.on_each(compact_and_die)
    await _goes_on_in_new_generations(scene)


async def _has_snapshots(scene: Scene) -> None:
    def is_small(member) -> bool:
        stores = [each.store for each in member.hosted_of(TABLE)]
        is_optional = stores and not any(each.is_large or each.checkpoints.is_relied_on for each in stores)
        return bool(is_optional) and all("snapshot" in each for each in scene.bases(member))

    await scene.wait_for_all(is_small)


async def small_by_deletes(scene: Scene) -> None:
    await _delete_most(scene)
    await scene.world.settle()
    await scene.wait_for_all(lambda each: scene.replica(each).store.applied().items == 2)
    await scene.wait_for_all(lambda each: scene.replica(each).store.checkpoints.is_current)
    await scene.on_each(scene.restart)  # an open store stays large
    await _has_snapshots(scene)


async def small_by_threshold(scene: Scene) -> None:
    await scene.on_each(partial(scene.restart, large_store_bytes=DEFAULT_LARGE_STORE_BYTES))
    await _has_snapshots(scene)
    await scene.trim()


async def _split(scene: Scene) -> None:
    parents = [scene.replica(each) for each in scene.nodes]
    await order_split(scene.cluster, "split", parents[0].table_id, parents[0].partition_id, b"")
    await scene.wait(lambda: all(each.dropped for each in parents), 60.0)
    assert all(each.partition.lineage.released_at for each in parents)


async def split(scene: Scene) -> None:
    """The children get their first stores, and then their parent is released."""
    await _split(scene)
    await scene.wait_for_all(has_one_generation)
    await scene.wait_for_all(scene.has_one_copy)


async def split_with_late_children(scene: Scene) -> None:
    """The children's first checkpoints take longer than their parent's release would."""
    may_begin, is_due = Checkpoints.may_begin.fget, asyncio.Event()
    late = property(lambda each: may_begin(each) and (each.is_settled or each.base_position > 0 or is_due.is_set()))
    scene.faults.enter_context(patch.object(Checkpoints, "may_begin", late))
    asyncio.get_running_loop().call_later(4.0, is_due.set)
    await split(scene)


async def small_by_split(scene: Scene) -> None:
    await _split(scene)
    await scene.on_each(scene.restart)  # the children are large while their parent fills them
    await _has_snapshots(scene)


async def encryption(scene: Scene) -> None:
    scene.cluster.keys.configured = True
    await scene.cluster.auto_admin.crash()
    scene.cluster.auto_admin.start()
    await scene.on_each(scene.restart)
    await scene.wait_for_all(lambda each: each.node.assembly.encrypting.rewritten, 60.0)
    await scene.wait(lambda: claims_encryption(scene.cluster), 60.0)
    assert not [found for member in scene.nodes for found in plain_copies(member)]
    await scene.wait_for_all(scene.has_one_copy)


def _followers(scene: Scene) -> list:
    return [each for each in scene.nodes if not scene.replica(each).serving]


async def peers_copy(scene: Scene) -> None:
    """Both followers are told that they differ from their leader, which has no other copy either."""

    def await_copy(member) -> None:
        """A cut may have kept the end of the repair from the disk, so the replica distrusts its new snapshot too."""
        if member in followers:
            member.store_disk.lost(member.folder / "partitions")

    scene.may_fetch, scene.before_start = set(followers := _followers(scene)), await_copy
    for member in followers:
        hosted = scene.replica(member)
        member.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "it differs")
    await scene.wait(lambda: all(each.node.transfers.installer.installed for each in followers))
    await scene.wait_for_all(scene.has_one_copy, 120.0)


async def real_damage(scene: Scene) -> None:
    """A follower's checkpoint has a damaged row. Its file stays until a peer's copy is durable."""
    scene.may_fetch = {member := _followers(scene)[0]}
    hosted, file = scene.replica(member), _folder(scene, member) / "data.mdb"
    key, inode, checkpoints = first_item_keys(hosted.store, 1)[0], file.stat().st_ino, hosted.store.checkpoints
    scene.writes = False
    await scene.world.settle()
    note_damage(hosted.store)
    hosted.store._on_disk().write(lambda writing: writing.put(key, writing.get(key)[::-1]), lambda: None)
    await scene.wait(lambda: checkpoints.is_current)
    member.process.call(hosted.events.damaged, hosted, Damage.ROW, "a bit flipped")
    await scene.wait(lambda: not file.exists() or file.stat().st_ino != inode, step=0.0005)
    assert "checkpoint" in scene.bases(member)[0], "the damaged store went before its replacement was durable"
    await scene.wait_for_all(scene.has_one_copy, 120.0)


def _stopped(member, **options) -> closing[StoppedNode]:
    return closing(StoppedNode(member.disk, "data", member._settings.log_segment_bytes, **options))


def _accept_loss(member) -> None:
    with _stopped(member, may_have_lost=True) as stopped:
        stopped.set_aside_newer_states(member._stores())
        accept_loss(member.disk, "data", CLUSTER_ID)


def accepted_loss(*, is_log_older: bool):
    """The logs may have forgotten writes that the checkpoints have. A command that a cut interrupts is repeated."""

    async def event(scene: Scene) -> None:
        async def accept(member) -> None:
            await scene.stop(member, power_lost=True)
            if is_log_older:
                member.disk = logs[member]
                member.disk.crash(member._random)
                scene.watch(member)
            _accept_loss(member)
            await scene.start(member)

        scene.writes, scene.before_start = False, _accept_loss
        await asyncio.sleep(0.1)
        logs = {each: deepcopy(each.disk) for each in scene.nodes}
        await _write_ahead(scene)
        if is_log_older:
            await scene.world.settle()  # a write that only one checkpoint has would be lost to the majority
            await scene.wait_for_all(lambda each: scene.replica(each).store.checkpoints.is_current)
        await scene.on_each(accept)
        scene.writes = True
        await scene.wait_for_all(partial(_is_repaired, scene))
        await _advances(scene)

    return event


async def forced_recovery(scene: Scene) -> None:
    """The followers' disks are lost, and the leader goes on alone."""

    def force(member) -> None:
        if member is survivor:
            with _stopped(member) as stopped:
                orders = [(each.partition, each.replica) for each in stopped.survivors() if each.epoch < AHEAD]
                stopped.lead_alone(orders, member._stores(), true_time())
        elif member not in wiped:
            member.lose_disk()
            wiped.add(member)

    async def recover(member) -> None:
        await scene.stop(member)
        force(member)
        await scene.start(member)

    await _write_ahead(scene)
    scene.may_fetch, wiped = set(_followers(scene)), set()
    (survivor,) = set(scene.nodes) - scene.may_fetch
    scene.before_start = force
    await scene.on_each(recover)
    await scene.wait_for_all(lambda each: each.hosted_of(TABLE) and scene.replica(each).store.applied().items, 120.0)
    scene.writes = False
    await scene.world.settle(60.0)


_SMALL_MAP = {"FIRST_MAP_BYTES": 32 << 10}
_DEFLATED = {"compress_large_stores": True}
STORIES = {
    "entering reliance": Story(entering_reliance, is_unlifted=True),
    "before the lift": Story(before_the_lift, is_unlifted=True),
    "kill": Story(kill),
    "crash loop": Story(crash_loop),
    "crash by a signal": Story(crash_by_a_signal),
    "failed sync": Story(failed_sync("data.mdb")),
    "failed sync of the record": Story(failed_sync("checkpoint")),
    "failed sync and kill": Story(failed_sync("data.mdb", is_killed=True)),
    "zeroed lock file": Story(zeroed_lock_file(0)),
    "zeroed table of readers": Story(zeroed_lock_file(READER_TABLE)),
    "halt": Story(halt, errors=("PlantedError",)),
    "suspected damage": Story(suspected_damage),
    "real damage": Story(real_damage),
    "slow disk": Story(slow_disk, constants={"SLOW_DISK_BYTES": 64 << 10}),
    "full disk": Story(full_disk),
    "growing map": Story(growing_map(is_full=False), constants=_SMALL_MAP),
    "full map": Story(growing_map(is_full=True), constants=_SMALL_MAP),
    "compaction": Story(compaction),
    "second compaction": Story(second_compaction),
    "kill before the choice": Story(kill_before_the_choice),
    "failed sync of a new generation": Story(failed_choice("sync", "partitions.staged/*/data.mdb")),
    "failed sync of the choice": Story(failed_choice("sync_directory", "partitions.next")),
    "full disk between the renames": Story(failed_choice("rename", "partitions.next/*", errno.ENOSPC)),
    "split": Story(split, _DEFLATED, withholds_copies=True),
    "late children": Story(split_with_late_children, _DEFLATED, withholds_copies=True),
    "encryption": Story(encryption, _DEFLATED),
    "small by deletes": Story(small_by_deletes, {"large_store_bytes": 45 << 10}),
    "small by a split": Story(small_by_split, {"large_store_bytes": 100 << 10}, withholds_copies=True),
    "small by the threshold": Story(small_by_threshold),
    "peer's copy": Story(peers_copy),
    "accepted loss": Story(accepted_loss(is_log_older=False)),
    "accepted loss of the log's end": Story(accepted_loss(is_log_older=True)),
    "forced recovery": Story(forced_recovery),
}
