"""Startup before serving: opens the log in a crash-safe order, and waits for space on a full disk.

`StorageNode.start` runs its recovery, which calls `open_log` and then `review_stores`, inside `when_there_is_room`.

Only the log is synced with every write, so the stores return to their checkpoints. The markers of `stop_files` reveal
a power cut or repeated crashes. The log itself is checked against `FlushCounts`, a separate file that counts its
flushes. `identity.incarnation` counts the node's starts, from 1.

On a full disk, space comes from the *ballast*, a file allocated in advance for this purpose, and from the *trash*,
which holds discarded stores.
"""

import asyncio
import errno
import logging
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.cluster.flush_counts import FlushCounts
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.settings import StorageNodeSettings
from trizone.migration.old_stores import convert_stores
from trizone.storagenode.core.identity import Identity
from trizone.storagenode.core.log_errors import LogBroken, LogContradicted, LogCorrupt, LogError, LogForgotten, LogFull
from trizone.storagenode.core.store_errors import StoreFull, is_out_of_space
from trizone.storagenode.log.node_log import NodeLog, Recovered
from trizone.storagenode.log.recovered import log_continues
from trizone.storagenode.log.segments import has_log
from trizone.storagenode.replicas.health import WHOLE, Damage, Found, Unchecked, after_restart, step
from trizone.storagenode.replicas.health_file import load_healths, save_healths
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.storage import stop_files
from trizone.storagenode.storage.custody import Custody, Ids
from trizone.storagenode.storage.integrity.crash_file import forget_crash, suspects_pages
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.stop_files import LastStop

FULL_RETRY_INTERVAL_S: Final = 1.0
"""Between two tries to start on a full disk."""

_log = logging.getLogger(__name__)


def open_log(
    disk: Disk, settings: StorageNodeSettings, identity: Identity, stores: LmdbStores, counts: FlushCounts
) -> tuple[NodeLog, Recovered, LastStop]:
    """Read the shutdown markers, and recover the log. Raises LogError, OSError."""
    data = settings.data
    if identity.incarnation > 1 and stores.existing() and not has_log(disk, f"{data}/log"):
        # A fresh log would forget the votes of replicas that are still members.
        raise LogBroken(f"the node holds replicas, but its log is lost: {LogCorrupt.REMEDY}")
    if counts.owner not in (0, identity.node):  # 0: no node is recorded
        raise LogBroken(f"identity.json names another node than the other files, so it is damaged: {LogCorrupt.REMEDY}")
    stop = stop_files.last_stop(disk, data)

    def before_writing(flushes: int) -> None:
        """Check that the log has lost none of its flushes. `NodeLog.open` calls this before it changes the log."""
        if evidence := counts.loss(identity.node, identity.counted(flushes)):
            raise LogContradicted() if counts.is_contradicted else LogForgotten(evidence)
        stores.clear_staged()
        stop_files.forget_clean(disk, data)

    log, recovered = NodeLog.open(
        disk,
        f"{data}/log",
        machine_crashed=stop is LastStop.MACHINE_CRASHED,
        segment_bytes=settings.log_segment_bytes,
        before_writing=before_writing,
    )
    if recovered.torn is not None:
        _log.warning("the log ended with a flush that a power cut interrupted, which is dropped")
    return log, recovered, stop


def review_stores(
    disk: Disk, data: str, stop: LastStop, recovered: Recovered, stores: LmdbStores, custody: Custody
) -> None:
    """Return the stores to their checkpoints, discard the untrusted ones, and record this start. Raises OSError.

    It follows the check of the log, since the stores of a node that has lost its log may be the last copy.
    """
    if stop is LastStop.KEEPS_CRASHING:
        _log.error("the process crashed again and again: its stores are verified")
    custody.adopt_generations(recovered.replicas)
    checks_pages = suspects_pages(disk, data, stop)
    convert_stores(disk, data, stores, recovered.replicas, stop, checks_pages=checks_pages)
    if stop is not LastStop.CLEAN:
        _note_commits(disk, data, stop, recovered, stores)
    kept = custody.review(stop, checks_pages=checks_pages)
    unchecked = set(kept) if checks_pages else set()
    if stop is LastStop.MACHINE_CRASHED:
        kept = [(found.partition, found.replica) for found in recovered.replicas.values()]
    if stop is LastStop.MACHINE_CRASHED or custody.suspects or unchecked or (kept and stop is not LastStop.CLEAN):
        _require_replay(disk, data, recovered, kept, custody.suspects, unchecked)
    if checks_pages:
        forget_crash(disk, data)
    stop_files.record_running(disk, data)
    stop_files.count_start(disk, data, stop)


def _note_commits(disk: Disk, data: str, stop: LastStop, recovered: Recovered, stores: LmdbStores) -> None:
    """Save the last entry that each store has applied, which proves that the log is committed so far.

    A crash loop forgets these entries, since applying them again may be its cause.
    """
    healths, changed = load_healths(disk, data), {}
    for found in recovered.replicas.values():
        health = healths.get(found.replica, WHOLE)
        epoch, position = max(health.committed, stores.last_applied(found.partition, found.replica))
        if position and (stop is LastStop.KEEPS_CRASHING or not log_continues(found, position, epoch)):
            epoch = position = 0
        if (epoch, position) != health.committed:
            changed[found.replica] = replace(health, committed=(epoch, position))
    if changed:
        with suppress(OSError):  # a full disk may first need the space of the stores that the start discards
            save_healths(disk, data, healths | changed)


def _require_replay(
    disk: Disk,
    data: str,
    recovered: Recovered,
    rolled_back: Iterable[Ids],
    suspects: dict[Ids, str],
    unchecked: set[Ids],
) -> None:
    """Durably note that these stores serve only after a replay, a check or a verification, even after a kill."""
    healths = load_healths(disk, data)
    for ids in rolled_back:
        if (found := recovered.replicas.get(ids[0])) is not None:
            # The epoch (Raft term) and position of the replica's last log entry.
            end = (found.epochs[-1][0] if found.epochs else found.snapshot_epoch, found.last_position)
            health = after_restart(healths.get(ids[1], WHOLE), end)
            if ids in suspects:
                health = step(health, Found(Damage.STORE, suspects[ids]))
            healths[ids[1]] = step(health, Unchecked()) if ids in unchecked else health
    save_healths(disk, data, healths)


async def when_there_is_room(
    work: Callable[[], None],
    undo: Callable[[], None],
    executor: BlockingExecutor,
    space: DiskSpace,
    disk: Disk,
    folder: str,
) -> None:
    """Do `work`, which blocks. On a full disk undo it and retry, with the ballast and the trash, until it succeeds.

    Raises LogBroken for other failures of the disk, and whatever else `work` raises.
    """

    def attempt() -> None:
        try:
            work()
        except (OSError, LogError, StoreFull) as error:
            undo()
            with suppress(OSError):
                stop_files.record_steady(
                    disk, folder
                )  # three attempts would count as crashes, and put every store in doubt
            if isinstance(error, LogError) and not isinstance(error, LogFull):
                raise
            if isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE):
                raise LogBroken(f"{folder} cannot be opened ({error}): raise the limit on open files") from error
            if isinstance(error, OSError) and not is_out_of_space(error):
                raise LogBroken(
                    f"the disk of {folder} fails ({error}): replace it, or start again once it works"
                ) from error
            with suppress(OSError):
                space.measure(log_is_short=True)
                space.empty_trash(short=True)
            raise StoreFull(str(error)) from error
        space.empty_trash(short=False)

    waited = False
    while True:
        try:
            await executor.run(partial(space.write_metadata, attempt, pieces=1))  # an attempt may open every store
            return
        except StoreFull as error:
            if not waited:
                _log.error("the disk of %s is full (%s): the node starts once there is room", folder, error)
            waited = True
        await asyncio.sleep(FULL_RETRY_INTERVAL_S)
