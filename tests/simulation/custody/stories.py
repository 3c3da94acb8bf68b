"""One story for each place that could give up a checkpoint, or discards, swaps or deletes a store."""

import asyncio
import errno
from collections import Counter
from contextlib import ExitStack, closing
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
from tests.simulation.unforeseen.planted import PlantedError, always, planted
from tests.support.damage.pages import put_back
from tests.support.old_snapshots import as_former_record, keep_snapshot, snapshot_of
from tests.support.simulated.machine import true_time
from tests.support.simulated.process import current_process
from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.settings import DEFAULT_LARGE_STORE_BYTES
from trizone.storagenode.core.identity import accept_loss
from trizone.storagenode.core.store_errors import StoreBroken, StoreFull
from trizone.storagenode.replicas import last_copies
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.splits.release import Release
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.storagenode.state.locked import LockedMachine
from trizone.storagenode.storage import stop_files
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.checkpoints.record import read_record, remove_record, write_record
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.transfer.fetch import Fetch
from trizone.storagenode.upkeep.repair import Repairs
from trizone.storagenode.upkeep.unsafe_recovery import StoppedNode

READER_TABLE = 128
"""Where the readers begin in LMDB's lock file."""
TRIMMED = "the logs were trimmed before the lift"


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


async def the_lift(scene: Scene) -> None:
    scene.below_floor.close()
    await scene.trim()
    await scene.wait_for_all(scene.has_one_copy)
    await scene.trim()


async def before_the_lift(scene: Scene) -> None:
    """Releases before 0.7.0 discard a store after a power cut, so going back to one needs the whole log."""
    await scene.world.write(2 * KEYS, keys=KEYS)
    await scene.on_each(scene.restart)
    await scene.wait_for_all(lambda each: "checkpoint" in scene.bases(each)[0])
    await scene.world.rest()
    assert all(each.node.log.current_segment > each.node.log.oldest_segment for each in scene.nodes), TRIMMED
    assert all("log" in scene.bases(each)[0] for each in scene.nodes), TRIMMED


async def _leave_old_files(scene: Scene, member, *, has_record: bool = False) -> Path:
    """Kill the node, and leave its store as 0.7.0 did: with a snapshot, and a checkpoint of version 1 or none."""
    hosted, folder = scene.replica(member), str(_folder(scene, member))
    with hosted.store.checkpoints.suspended():
        snapshot = snapshot_of(hosted)
        await _write_ahead(scene, 2)
        await scene.stop(member)
    keep_snapshot(member.disk, "data", hosted.replica.replica, *snapshot)
    if has_record:
        write_record(member.store_disk, folder, as_former_record(read_record(member.store_disk, folder)))
    else:
        remove_record(member.store_disk, folder)
    return Path(folder)


def _has_snapshots(member) -> bool:
    return any("/snapshots/" in path for path in member.disk.files())


async def _upgrades(scene: Scene, start_on_old_files) -> None:
    await _write_ahead(scene)
    await scene.on_each(start_on_old_files)
    await _advances(scene)
    await scene.wait(lambda: not any(map(_has_snapshots, scene.nodes)))


def upgrade(*, has_record: bool, power_lost: bool):
    async def event(scene: Scene) -> None:
        async def start(member) -> None:
            await _leave_old_files(scene, member, has_record=has_record)
            if power_lost:
                member.lose_power()
            await scene.start(member)

        await _upgrades(scene, start)

    return event


async def upgrade_with_a_failed_sync(scene: Scene) -> None:
    """The first sync of each store fails. If that ends the start, the next one hears nothing of it."""

    async def start(member) -> None:
        path = await _leave_old_files(scene, member) / "data.mdb"
        failed = _plant_failed_sync(member, path)
        member.start()
        await failed.wait()
        await scene.wait(lambda: member.down or (member.node is not None and member.node.address), step=0.002)
        if member.down:
            await scene.start(member)

    await _upgrades(scene, start)


async def upgrade_of_damaged_stores(scene: Scene) -> None:
    """The stores open, and their damage shows only later in the start. The next start restores their snapshots."""

    async def start(member) -> None:
        folder = await _leave_old_files(scene, member)
        damaged.append(folder)
        await scene.start(member)
        await asyncio.sleep(3.0)
        assert _has_snapshots(member), "the snapshot of a damaged store is deleted"
        await scene.stop(member)
        damaged.remove(folder)
        await scene.start(member)

    def read_ids(store, *arguments, read=LmdbStore.operation_ids):
        if store.applied().position and Path(store.folder.path) in damaged:
            raise StoreBroken("a page is damaged")
        return read(store, *arguments)

    damaged: list[Path] = []
    scene.faults.enter_context(patch.object(LmdbStore, "operation_ids", read_ids))
    await _upgrades(scene, start)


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


def _plant_failed_sync(member, path: Path) -> asyncio.Event:
    disk, failed = member.store_disk, asyncio.Event()

    def before(operation: str, found: Path) -> None:
        if (operation, found) == ("sync", path) and not failed.is_set():
            failed.set()
            disk.drop_dirty_pages(path)
            raise OSError(errno.EIO, "the disk fails")

    disk.before = before
    return failed


async def _fail_sync(scene: Scene, name: str, member) -> None:
    hosted = scene.replica(member)
    folder = member.folder / "partitions" / f"{hosted.partition_id:016x}-{hosted.replica.replica:016x}"
    await _plant_failed_sync(member, folder / name).wait()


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


async def failed_first_sync(scene: Scene) -> None:
    """The next process finds stores without a checkpoint, whose files have lost pages that their cache still has."""

    async def fail_and_die(member) -> None:
        await _fail_sync(scene, "data.mdb", member)
        await scene.restart(member)

    await _write_ahead(scene, KEYS)
    scene.writes = False
    scene.faults.close()
    await scene.on_each(fail_and_die)
    await scene.world.settle()
    await scene.world.write(3 * KEYS, keys=1, at_once=1)  # most of the first pages stay in use
    await scene.wait_for_all(scene.has_one_copy)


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


async def failed_replays(scene: Scene) -> None:
    """Each node fails twice to apply the entries that it has deferred, although nothing is wrong with them."""
    replay_some, failures = LockedMachine.replay_some, Counter()

    def fails_twice(machine: LockedMachine) -> bool:
        failures[name := current_process().name] += 1
        if failures[name] <= 2:
            raise StoreBroken("Input/output error")
        return replay_some(machine)

    await _write_ahead(scene)
    scene.faults.enter_context(planted(WriteBatchBuilder, "add", always))
    await scene.wait_for_all(lambda each: scene.replica(each).is_halted)
    await scene.wait_for_all(lambda each: scene.replica(each).store.checkpoints.is_current, 120.0)
    scene.faults.close()
    scene.faults.enter_context(patch.object(LockedMachine, "replay_some", fails_twice))
    scene.may_fetch = set(scene.nodes)  # from one that is through
    with patch.object(Fetch, "sources", lambda _: []):
        await scene.on_each(scene.restart)
        await scene.wait_for_all(lambda each: failures[each.name] >= 2)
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
    for attempt in range(20):  # a checkpoint may catch up just before a node's write
        if attempt < 2 or len(refused) < len(scene.nodes):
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


async def other_threshold(scene: Scene) -> None:
    """Large stores become small, and small ones large."""
    was_large = scene.replica(scene.nodes[0]).store.is_large
    await scene.on_each(partial(scene.restart, large_store_bytes=DEFAULT_LARGE_STORE_BYTES if was_large else 1))
    await scene.wait_for_all(lambda each: scene.replica(each).store.is_large != was_large)
    await scene.trim()
    await _advances(scene)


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


def _children(member) -> list:
    return [each for each in member.hosted_of(TABLE) if each.partition.lineage.birth is not None]


def _suspect(member, hosted) -> None:
    member.process.call(hosted.events.damaged, hosted, Damage.ROW, "a bit flipped")


async def _suspect_rows(scene: Scene) -> None:
    for member in scene.nodes:
        for child in _children(member):
            _suspect(member, child)


async def _fail_writes(scene: Scene) -> None:
    """The next write to each child's store fails."""
    children = [child for member in scene.nodes for child in _children(member)]
    transact, left = Environment._transact, {each.store._environment for each in children}

    def fails_once(environment: Environment, change):
        if environment in left:
            left.remove(environment)
            raise StoreBroken("Input/output error")
        return transact(environment, change)

    with patch.object(Environment, "_transact", fails_once):
        writing = asyncio.ensure_future(_write_ahead(scene, KEYS))
        scene.faults.callback(writing.cancel)
        await scene.wait(lambda: not left)


def damaged_children(damage, *, is_killed: bool = False):
    """All children are damaged before their first checkpoints, so only their parents have the rows."""

    async def event(scene: Scene) -> None:
        parents = [scene.replica(each) for each in scene.nodes]
        late = scene.faults.enter_context(ExitStack())
        late.enter_context(patch.object(Checkpoints, "may_begin", False))
        hopeless = scene.faults.enter_context(patch.object(Repairs, "_declare_beyond_repair"))
        await order_split(scene.cluster, "split", parents[0].table_id, parent := parents[0].partition_id, b"")
        await scene.wait_for_all(lambda each: len(_children(each)) == 2)
        await _write_ahead(scene)
        await damage(scene)
        if is_killed:
            await scene.wait_for_all(lambda each: len(each.node.parts.health_file.saved) == 2)
            await scene.on_each(scene.restart)
        late.close()
        await scene.wait_for_all(lambda each: not each.node.hosted(parent), 60.0)
        await scene.wait_for_all(has_one_generation)
        await scene.wait_for_all(scene.has_one_copy)
        assert not hopeless.called

    return event


async def relapse_of_a_parent(scene: Scene) -> None:
    """A parent is doubted twice, and so asks its peers. They have released the rows that its children still need."""
    member, parents = _followers(scene)[0], [scene.replica(each) for each in scene.nodes]
    parent, may_begin = scene.replica(member), Checkpoints.may_begin.fget
    is_late = property(lambda each: may_begin(each) and not each._folder.path.startswith(f"{member.folder}/"))
    late = scene.faults.enter_context(ExitStack())
    late.enter_context(patch.object(Checkpoints, "may_begin", is_late))
    scene.may_fetch = {member}
    await order_split(scene.cluster, "split", parent.table_id, parent.partition_id, b"")
    await scene.wait(lambda: all(each.partition.lineage.released_at for each in parents if each is not parent), 60.0)
    for repairs in (1, 2):
        await scene.wait(lambda: parent.partition.split is not None and parent.health.serves)
        _suspect(member, parent)
        await scene.wait(lambda repairs=repairs: member.node.upkeep.repairs.repaired == repairs)
    assert member.node.transfers.installer.fetched_bytes
    late.close()
    await scene.wait(lambda: all(each.dropped for each in parents), 60.0)
    await scene.wait_for_all(scene.has_one_copy)


async def _order_early_drop(scene: Scene, late: ExitStack) -> int:
    """Split, and return the parent once it has its drop order. No checkpoint is taken until `late` ends."""
    parents = [scene.replica(each) for each in scene.nodes]
    late.enter_context(patch.object(Checkpoints, "may_begin", False))
    late.enter_context(patch.object(Release, "is_complete", return_value=True))  # a former member is not asked
    await order_split(scene.cluster, "split", parents[0].table_id, parent := parents[0].partition_id, b"")
    await scene.wait_for_all(lambda each: each.node.topology.partition(parent).state is PartitionState.DROPPED, 60.0)
    await asyncio.sleep(1.0)  # the nodes save that catalog
    scene.faults.enter_context(patch.object(last_copies, "ASK_INTERVAL_S", 0.02))  # its drop outruns its election
    return parent


async def _goes_on_without(scene: Scene, parent: int) -> None:
    await scene.wait_for_all(lambda each: not each.node.hosted(parent), 60.0)
    await scene.trim()
    await scene.wait_for_all(scene.has_one_copy)


async def kill_of_a_dropped_parent(scene: Scene) -> None:
    """The parent has its drop order, the children have no checkpoints, and its own is from before its seal."""
    parent = await _order_early_drop(scene, late := scene.faults.enter_context(ExitStack()))
    await scene.on_each(scene.restart)
    late.close()
    await _goes_on_without(scene, parent)


def halt_of_a_dropped_parent(*, is_sealed: bool):
    """The parent has its drop order, and halts with its seal applied or deferred. The children have no checkpoints."""

    async def event(scene: Scene) -> None:
        parent = await _order_early_drop(scene, late := scene.faults.enter_context(ExitStack()))
        if is_sealed:
            for member in scene.nodes:
                member.process.call(member.node.hosted(parent).contain, ReplicaWork.APPLYING, PlantedError())
        else:
            late.enter_context(planted(WriteBatchBuilder, "add", always))
            await scene.on_each(scene.restart)
        await scene.wait_for_all(lambda each: each.node.hosted(parent) is None or each.node.hosted(parent).is_halted)
        await asyncio.sleep(3.0)  # the drop is considered many times
        assert all(each.node.hosted(parent) for each in scene.nodes), "a halted parent is dropped"
        assert all((each.node.hosted(parent).partition.split is not None) == is_sealed for each in scene.nodes)
        late.close()
        await scene.on_each(scene.restart)
        await _goes_on_without(scene, parent)

    return event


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
        """A cut may have kept the end of the repair from the disk, so the replica distrusts its new store too."""
        if member in followers:
            member.store_disk.lost(member.folder / "partitions")

    scene.may_fetch, scene.before_start = set(followers := _followers(scene)), await_copy
    for member in followers:
        hosted = scene.replica(member)
        member.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "it differs")
    await scene.wait(lambda: all(each.node.transfers.installer.installed for each in followers))
    await scene.wait_for_all(scene.has_one_copy, 120.0)


async def _damage_a_row(scene: Scene, members: list) -> None:
    """Give these nodes a checkpoint with a damaged row, and let them find it."""
    scene.writes = False
    await scene.world.settle()
    for store in (scene.replica(each).store for each in members):
        key = first_item_keys(store, 1)[0]
        note_damage(store)
        store._on_disk().write(lambda writing, key=key: writing.put(key, writing.get(key)[::-1]), lambda: None)
    await scene.wait(lambda: all(scene.replica(each).store.checkpoints.is_current for each in members))
    for member in members:
        hosted = scene.replica(member)
        member.process.call(hosted.events.damaged, hosted, Damage.ROW, "a bit flipped")


async def real_damage_with_whole_logs(scene: Scene) -> None:
    """No node has an intact store, and each builds a new one from its log."""

    def find_damage(member) -> None:
        """A cut may come before the node has noted the damage, which a read or the scrub would find later."""
        member.store_disk.wipe()

    scene.writes = False
    await scene.wait_for_all(lambda each: "checkpoint" in scene.bases(each)[0])
    scene.before_start = find_damage
    await _damage_a_row(scene, scene.nodes)
    await scene.wait_for_all(partial(_is_repaired, scene))
    scene.before_start, scene.writes = lambda _: None, True
    scene.below_floor.close()
    await scene.trim()
    await _advances(scene)


async def real_damage(scene: Scene) -> None:
    """A follower's checkpoint has a damaged row. Its file stays until a peer's copy is durable."""
    scene.may_fetch = {member := _followers(scene)[0]}
    file = _folder(scene, member) / "data.mdb"
    inode = file.stat().st_ino
    await _damage_a_row(scene, [member])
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
_HALTING = {"errors": ("PlantedError",), "withholds_copies": True}
LARGE_STORIES = {
    "the lift": Story(the_lift, is_unlifted=True),
    "before the lift": Story(before_the_lift, is_unlifted=True),
    "upgrade of torn stores": Story(upgrade(has_record=False, power_lost=True)),
    "upgrade after a kill": Story(upgrade(has_record=False, power_lost=False)),
    "upgrade of optional checkpoints": Story(upgrade(has_record=True, power_lost=True)),
    "upgrade of damaged stores": Story(upgrade_of_damaged_stores),
    "upgrade with a failed sync": Story(upgrade_with_a_failed_sync),
    "kill": Story(kill),
    "crash loop": Story(crash_loop),
    "crash by a signal": Story(crash_by_a_signal),
    "failed sync": Story(failed_sync("data.mdb")),
    "failed sync of the record": Story(failed_sync("checkpoint")),
    "failed sync and kill": Story(failed_sync("data.mdb", is_killed=True)),
    "failed first sync and kill": Story(failed_first_sync, is_new=True),
    "zeroed lock file": Story(zeroed_lock_file(0)),
    "zeroed table of readers": Story(zeroed_lock_file(READER_TABLE)),
    "halt": Story(halt, errors=("PlantedError",)),
    "failed replays": Story(failed_replays, errors=("PlantedError",)),
    "suspected damage": Story(suspected_damage),
    "real damage": Story(real_damage),
    "real damage with whole logs": Story(real_damage_with_whole_logs, is_unlifted=True),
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
    "suspected children": Story(damaged_children(_suspect_rows), withholds_copies=True),
    "failed writes of children": Story(damaged_children(_fail_writes), withholds_copies=True),
    "kill of suspected children": Story(damaged_children(_suspect_rows, is_killed=True), withholds_copies=True),
    "kill of a dropped parent": Story(kill_of_a_dropped_parent, withholds_copies=True),
    "halt of a dropped parent": Story(halt_of_a_dropped_parent(is_sealed=True), **_HALTING),
    "halt of a dropped parent before its seal": Story(halt_of_a_dropped_parent(is_sealed=False), **_HALTING),
    "relapse of a parent": Story(relapse_of_a_parent),
    "encryption": Story(encryption, _DEFLATED),
    "other threshold": Story(other_threshold),
    "peer's copy": Story(peers_copy),
    "accepted loss": Story(accepted_loss(is_log_older=False)),
    "accepted loss of the log's end": Story(accepted_loss(is_log_older=True)),
    "forced recovery": Story(forced_recovery),
}
STORIES = LARGE_STORIES | {f"{name}, small": story.with_small_stores() for name, story in LARGE_STORIES.items()}
