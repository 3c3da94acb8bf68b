"""Restores stores from their newest snapshots when a node starts after a machine crash."""

from __future__ import annotations

import logging
from collections.abc import Callable

from trizone.replication.log import LogSummary
from trizone.replication.membership import UNKNOWN, Membership
from trizone.storagenode.log.errors import LogBroken, LogCorrupt
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.storage.errors import is_of_system, is_out_of_space
from trizone.storagenode.storage.formats import StoreUnknown
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotFolder
from trizone.storagenode.storage.store import Store, StoreError, Stores

_log = logging.getLogger(__name__)


def log_summary(found: RecoveredReplica) -> LogSummary:
    """Summarize a recovered, possibly trimmed log for the core. Raises LogBroken.

    The core needs the epoch before its first position. If neither a snapshot nor the log has it, the first entry serves
    as the base.
    """
    first, spans = found.first_position, found.epochs
    memberships = tuple((position, Membership.decode(data)) for position, data in found.memberships if position)
    if first == 1:
        return LogSummary(found.last_position, spans, 1, memberships=memberships)
    if first - 1 == found.snapshot_position:
        rest = spans[1:] if spans and spans[0][0] == found.snapshot_epoch else spans
        begin = (found.snapshot_epoch, first - 1)
        return LogSummary(found.last_position, (begin, *rest), first, memberships=memberships)
    if not spans:
        raise LogBroken(f"the beginning of partition {found.partition} in the log is lost: {LogCorrupt.REMEDY}")
    return LogSummary(found.last_position, spans, first + 1, memberships=memberships)


def founding_membership(found: RecoveredReplica) -> Membership:
    """The log's base membership, if the log records it."""
    return next((Membership.decode(data) for position, data in found.memberships if not position), UNKNOWN)


def restore_state(
    folder: SnapshotFolder,
    stores: Stores,
    found: RecoveredReplica,
    first_position: int,
    store: Store,
    *,
    may_be_new_child: bool = False,
    postpones: Callable[[Snapshot], bool] = lambda _: False,
) -> None:
    """Restore a replica's store from a snapshot that reaches at least the start of its log. Blocks.

    Without such a snapshot, the replica starts without state and serves nothing until its leader sends one. The
    same holds until the caller restores a snapshot that it `postpones`. Raises LogBroken, StoreError, OSError.
    """
    applied = store.applied().position
    _require_log_reaches(found, applied)
    never_had_state = may_be_new_child and not applied and not folder.all(found.partition, found.replica)
    usable = _usable(folder, found)
    lost = applied < first_position - 1
    if usable is not None and usable.position > applied and (lost or applied == 0):
        if postpones(usable):
            return
        try:
            _restore(folder, stores, usable, found, store)
        except (StoreError, OSError) as error:
            reject_snapshot(folder, usable, error)
    if store.applied().position >= first_position - 1:
        return
    if never_had_state:
        _log.info("partition %d gets its first state from its parent or its leader", found.partition)
    else:
        log_lost_state(found.partition, first_position)


def reject_snapshot(folder: SnapshotFolder, snapshot: Snapshot, error: Exception) -> None:
    """Delete a snapshot whose restore has failed. If the error proves no damage, raise it instead. Blocks."""
    if is_out_of_space(error):
        raise error
    if is_of_system(error) or isinstance(error, StoreUnknown):  # the snapshot may be intact, and the only copy
        _log.error("snapshot %s cannot be restored now, and is kept: %s", snapshot.name, error)
        raise error
    _log.error("the snapshot of partition %d is of no use: %s", snapshot.partition, error)
    folder.remove(snapshot)


def log_lost_state(partition: int, first_position: int) -> None:
    """Tell the operator that nothing on this node can supply a replica's state."""
    _log.error(
        "partition %d has lost its state, and its log begins at %d: it waits for another replica's snapshot, "
        "or after a split for its parent",
        partition,
        first_position,
    )


def _require_log_reaches(found: RecoveredReplica, applied: int) -> None:
    if applied > found.last_position:
        raise LogBroken(
            f"the log ends at position {found.last_position} of partition {found.partition}, but position {applied} "
            f"was applied, so that the end of the log is lost: {LogCorrupt.REMEDY}"
        )


def _usable(folder: SnapshotFolder, found: RecoveredReplica) -> Snapshot | None:
    """The newest snapshot that the log records or has the entries of. Deletes downloads that were never installed."""
    for snapshot in reversed(folder.all(found.partition, found.replica)):
        if snapshot.own:
            _require_log_reaches(found, snapshot.position)
        if snapshot.is_installed(found.snapshot_position):
            return snapshot
        folder.remove(snapshot)
    return None


def _restore(folder: SnapshotFolder, stores: Stores, snapshot: Snapshot, found: RecoveredReplica, store: Store) -> None:
    restoration = stores.restore(found.partition, found.replica)
    try:
        for chunk in folder.chunks(snapshot):
            restoration.decode(chunk)()
        restoration.open()
    except BaseException:
        restoration.discard()
        raise
    restoration.place(store)
