"""Helps to reopen replicas at a start: describes their recovered logs, and handles snapshots that fail to restore.

The *core* is the Raft implementation in `trizone.replication`. A *position* is Raft's log index, and an *epoch* its
term. A *span* is (epoch, its first position). The membership at position 0 is the one that the partition began with.
"""

import logging

from trizone.replication.log import LogSummary
from trizone.replication.membership import UNKNOWN, Membership
from trizone.storagenode.core.log_errors import LogBroken, LogCorrupt
from trizone.storagenode.core.store_errors import is_out_of_space, is_system_call_error
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.storage.formats import StoreUnknown
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotFolder

_log = logging.getLogger(__name__)


def log_summary(found: RecoveredReplica) -> LogSummary:
    """Summarize a recovered, possibly trimmed log for the core. Raises LogBroken.

    The core needs the epoch of the entry just before its first position. The log may remember it, or have a
    snapshot that ends there. Otherwise it is reported to begin one entry later, and its real first entry supplies it.
    """
    first, spans = found.first_position, found.epochs
    memberships = tuple((position, Membership.decode(data)) for position, data in found.memberships if position)
    if first == 1:  # nothing was trimmed
        return LogSummary(found.last_position, spans, 1, memberships=memberships)
    if first - 1 == found.snapshot_position or found.base_epoch:
        # That entry's span goes first, and replaces the log's first span if that has the same epoch.
        epoch = found.snapshot_epoch if first - 1 == found.snapshot_position else found.base_epoch
        rest = spans[1:] if spans and spans[0][0] == epoch else spans
        begin = (epoch, first - 1)
        return LogSummary(found.last_position, (begin, *rest), first, memberships=memberships)
    if not spans:
        raise LogBroken(f"the beginning of partition {found.partition} in the log is lost: {LogCorrupt.REMEDY}")
    return LogSummary(found.last_position, spans, first + 1, memberships=memberships)


def log_continues(found: RecoveredReplica, position: int, epoch: int) -> bool:
    """Return whether a recovered log has this committed entry, or begins just after it. Raises LogBroken."""
    log = log_summary(found)
    if position == log.first_position - 1:
        return True
    epochs = [each for each, start in log.spans if start <= position]
    return log.first_position <= position <= log.last_position and epochs[-1:] == [epoch]


def founding_membership(found: RecoveredReplica) -> Membership:
    """Return the membership that the partition began with, or UNKNOWN if the log does not record it."""
    return next((Membership.decode(data) for position, data in found.memberships if not position), UNKNOWN)


def reject_snapshot(folder: SnapshotFolder, snapshot: Snapshot, error: Exception) -> None:
    """Delete a snapshot whose restore has failed. If the error proves no damage, raise it instead. Blocks."""
    if is_out_of_space(error):
        raise error
    if is_system_call_error(error) or isinstance(error, StoreUnknown):  # the snapshot may be intact, and the only copy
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
