"""Runs a story against a cluster with an archive, and looks into that archive."""

import asyncio
import contextlib

from msgspec.structs import replace

from tests.simulation.checkers.restores import table_request
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.backups import small_sizes
from tests.simulation.scenarios.histories import TABLE, ClusterCopy, Histories
from tests.simulation.scenarios.scenario import started
from tests.support.simulated.machine import SimulatedClock, true_time
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.objects.store import StoreFullError, StoreUnavailableError
from trizone.cluster.timekeeping.keeper import CHECK_INTERVAL_S

DAY_S = 86_400


def run(story, *, encrypted=False, auto_admins=1, zones=(1, 1, 1), partitions=2, **admin_settings):
    """Give the story a cluster with a table that has items."""

    async def whole():
        world = Histories(4, encrypted=encrypted)
        world.shape, world.store.delay_s = Shape(zones, partitions, auto_admins, settings=world.shape.settings), 0
        copy = ClusterCopy(world, "only")
        for admin in copy.cluster.auto_admins:
            admin._settings = replace(admin._settings, **admin_settings)
        try:
            await started(copy.cluster)
            await copy.call("CreateTable", **table_request(TABLE))
            await copy.write()
            return await story(copy, world.store.objects)
        finally:
            await copy.cluster.close()

    with small_sizes(), noticed_errors() as errors:
        result = run_virtual(whole())
    assert errors == []
    return result


async def advance(clock, seconds):
    """Move the calendar that all machines share, and let their processes agree on that."""
    clock.skew += seconds
    await asyncio.sleep(CHECK_INTERVAL_S + 0.1)


def problems(copy):
    return "\n".join(copy.cluster.auto_admin.service.archive.status().problems)


async def restored(copy, backup):
    return await copy.restored("RestoreTableFromBackup", BackupArn=backup[0])


def folder_of(copy):
    return TableFolder(copy.world.store, copy.root.name, copy.topology.table_named(TABLE).id)


def context_of(copy):
    return copy.cluster.auto_admin.service.archive._archiver._context


def watch(store, method, before):
    """Await `before(key)` ahead of each call."""
    original = getattr(store, method)

    async def watched(key, *more):
        await before(key)
        return await original(key, *more)

    setattr(store, method, watched)


class Disk:
    """Without hard links. It is `ample`, `tight` for copies, at its `reserve`, or `full` to the last inode."""

    def __init__(self, store, state):
        self.state = state
        store.link, store.has_ample_room = self._link, self._has_ample_room
        watch(store, "put", self._refuse)

    async def _link(self, _source, _key):
        return False

    async def _has_ample_room(self, _key, _size):
        return self.state == "ample"

    async def _refuse(self, key):
        if self.state == "full":
            raise StoreUnavailableError(f"{key}: No space left on device")
        if self.state == "reserve" and "/data/" in key:
            raise StoreFullError("full")


@contextlib.asynccontextmanager
async def parted(fork, state):
    """A copy starts first and deletes the backups, so the original forks. Yields the copy and the disk."""
    for _ in range(2):
        await fork.back_up()
        await fork.write()
    await fork.stop()
    other = ClusterCopy(fork.world, "other", fork)
    try:
        await other.start()
        await other.note_moment()
        while other.backups:
            await other.delete_backup()
        await asyncio.sleep(2)
        disk = Disk(fork.world.store, state)
        await fork.start()
        await fork.expect(lambda: "waits for free space" in problems(fork), "wait")
        await other.write()
        await asyncio.sleep(2)
        yield other, disk
    finally:
        await other.cluster.close()


async def moment(copy):
    """Return a true time between two close writes, and the items of that time."""

    async def put():
        version = copy.items["last"] = str(next(copy.world.numbers))
        await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": "last"}, "version": {"N": version}})

    await put()
    await asyncio.sleep(0.05)
    noted = true_time(), dict(copy.items)
    await asyncio.sleep(0.05)
    await put()
    await copy.call("DescribeContinuousBackups", TableName=TABLE)
    return noted


async def first_moment(copy):
    await copy.note_moment()
    return await moment(copy)


async def start_with(member, error_s):
    """Restart one process on a machine whose clock is wrong, and return that clock."""
    await member.crash()
    member.clock = SimulatedClock(skew=error_s)
    member.start()
    await asyncio.sleep(3)
    return member.clock
