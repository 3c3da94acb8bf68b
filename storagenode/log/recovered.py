"""Describes the log that a start has recovered for one replica.

The *core* is the Raft implementation in `trizone.replication`. A *span* is (epoch, its first position). The membership
at position 0 is the one that the partition began with.
"""

from trizone.replication.log import LogSummary
from trizone.replication.membership import UNKNOWN, Membership
from trizone.storagenode.core.log_errors import LogBroken, LogCorrupt
from trizone.storagenode.log.node_log import RecoveredReplica


def log_summary(found: RecoveredReplica) -> LogSummary:
    """Summarize a recovered, possibly trimmed log for the core. Raises LogBroken.

    The core needs the epoch of the entry just before its first position. The log may remember it, or record a
    base that ends there. Otherwise it is reported to begin one entry later, and its real first entry supplies it.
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
