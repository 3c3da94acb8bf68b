"""The states that restrict a replica, and the table of the purposes that each of them forbids. Pure.

A replica can be in several states at once, and a healthy one is in none. It logs and votes in all but `DROPPED`.
Callers ask `HostedReplica.allows`, or `begin_use` if their work spans an `await`.
"""

from enum import StrEnum, auto
from typing import Final

from trizone.replication.replica import Replica
from trizone.storagenode.replicas.health import HealthState, ReplicaHealth


class ReplicaState(StrEnum):
    """One way in which a replica differs from a healthy one."""

    DROPPED = auto()
    """It was removed from the node. This ends all other states."""
    CLOSED = auto()
    """Its store was discarded after a failed sync, and the node is stopping."""
    LOG_ONLY = auto()
    """It votes, but stores no items."""
    EMPTY = auto()
    """It has no store that its log continues."""
    FETCHING = auto()
    """It waits for a peer's file."""
    LOCKED = auto()
    """It stores committed entries without applying them, as for lack of its encryption keys."""
    HALTED = auto()
    """An unforeseen error has kept it from applying an entry. It stays locked until a rebuild or a restart."""
    RECOVERING = auto()
    """It is being repaired or replays its log, so that a read could miss rows."""
    UNREADABLE = auto()
    """It is recovering from damage to its store."""
    DAMAGED = auto()
    """Its store or its log is damaged."""
    BAD_ROWS = auto()
    """The damage is in its store."""
    HIDDEN_ROWS = auto()
    """Even the rows that pass their checksums may be wrong or incomplete."""
    AWAITS_SOURCE = auto()
    """Its store is damaged, and its repair has not yet tried every source."""
    WORSE_THAN_CHECKPOINT = auto()
    """Its store is damaged, and has yet to be verified at its checkpoint."""


class StorePurpose(StrEnum):
    """What a caller wants to do with a replica's store."""

    SERVE = auto()
    """Answer requests, and feed the readers of its changes."""
    READ = auto()
    """Read the rows as of some committed entry, however old. This is all that a replaying replica may serve."""
    UNLOCK = auto()
    """Apply the entries that it has stored while it was locked."""
    CHECK = auto()
    """Search the rows for damage, and compare them with other replicas."""
    COPY = auto()
    """Copy the rows into other stores, to split or encrypt them."""
    BACK_CHILDREN = auto()
    """Keep the rows for a split's children, which can be derived from them now or once it has its keys."""
    COMPACT = auto()
    """Save space that nobody waits for, by a new file."""
    SEND = auto()
    """Send its file to a peer."""
    CHECKPOINT = auto()
    """Sync the store as the state to which a start returns."""
    RELEASE = auto()
    """Let the log be trimmed up to the checkpoint."""


_State = ReplicaState
_GONE: Final = frozenset({_State.DROPPED, _State.CLOSED})
_NO_ROWS: Final = _GONE | {_State.LOG_ONLY, _State.EMPTY}

FORBIDDEN_BY: Final[dict[StorePurpose, frozenset[ReplicaState]]] = {
    # `may_serve` caches this row, so it names no state of the Raft core. A replica without rows has no schema.
    StorePurpose.SERVE: _GONE | {_State.LOCKED, _State.HALTED, _State.RECOVERING},
    StorePurpose.READ: _GONE | {_State.LOCKED, _State.HALTED, _State.UNREADABLE},
    StorePurpose.UNLOCK: _GONE | {_State.HALTED, _State.HIDDEN_ROWS},
    StorePurpose.CHECK: _NO_ROWS | {_State.LOCKED, _State.DAMAGED},
    StorePurpose.COPY: _NO_ROWS | {_State.LOCKED, _State.DAMAGED},
    StorePurpose.BACK_CHILDREN: _NO_ROWS | {_State.HALTED, _State.DAMAGED},
    StorePurpose.COMPACT: _NO_ROWS | {_State.FETCHING, _State.LOCKED, _State.DAMAGED},
    StorePurpose.SEND: _NO_ROWS | {_State.FETCHING, _State.BAD_ROWS},
    # A store that is no worse than its checkpoint goes on taking them, or its file would grow without a bound.
    StorePurpose.CHECKPOINT: _GONE | {_State.WORSE_THAN_CHECKPOINT},
    # Locked replicas and those beyond repair release their logs too, or they would pin the node's.
    StorePurpose.RELEASE: _NO_ROWS | {_State.FETCHING, _State.WORSE_THAN_CHECKPOINT, _State.AWAITS_SOURCE},
}


def health_states(health: ReplicaHealth) -> set[ReplicaState]:
    """Return the states that follow from a replica's health."""
    applies = {
        _State.RECOVERING: not health.serves,
        _State.UNREADABLE: not (health.has_intact_rows or health.serves),
        _State.DAMAGED: health.is_damaged,
        _State.BAD_ROWS: not health.has_intact_rows,
        _State.HIDDEN_ROWS: health.hides_rows,
        _State.AWAITS_SOURCE: not (health.has_intact_rows or health.state is HealthState.STRANDED),
        _State.WORSE_THAN_CHECKPOINT: health.is_worse_than_checkpoint,
    }
    return {state for state, is_in in applies.items() if is_in}


def core_states(replica: Replica, health: ReplicaHealth, applied: int, *, is_fetching: bool) -> set[ReplicaState]:
    """Return the states that follow from a replica's Raft core. `applied` is the position of its store."""
    if health.faults and health.has_intact_rows:
        # Only its log is damaged, and its store may be the only state left, unless it has passed that damage.
        return set() if replica.first_position - 1 <= applied < health.covers else {_State.EMPTY}
    states = set()
    if replica.log_only:
        states.add(_State.LOG_ONLY)
    if replica.lacks_state:
        states.add(_State.EMPTY)
    if is_fetching or replica.wanted_snapshot is not None:
        states.add(_State.FETCHING)
    return states
