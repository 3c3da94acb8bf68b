"""The state machine of a replica's health. Pure.

    whole ──Found──► repairing ──Rebuilt──► replaying ──Reached──► whole
                         │                      ▲
                      NoSource                  │
                         └───► stranded ──Rebuilt

Health concerns the store. A replica logs and votes in every state, because its log decides that.

A repair rebuilds the store from a *source*: the replica's own checkpoint and its log, its whole log, or a peer's file.
`HostedReplica` passes each event to `step`.
"""

from enum import StrEnum
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace


class HealthState(StrEnum):
    """The values are stored, and shown to operators."""

    WHOLE = "whole"
    REPAIRING = "repairing"
    REPLAYING = "replaying"
    """The store is intact, but lacks entries that the replica may have applied before."""
    STRANDED = "stranded"
    """No source for a repair is intact. The search goes on."""


class Damage(StrEnum):
    """What is known to be damaged. The values are stored."""

    ROW = "row"
    """Some rows fail their checksums. The others are right."""
    STORE = "store"
    """Any row may be wrong or missing."""
    DIVERGED = "diverged"
    """The store is wrong in a way that its own files cannot show, or mend."""
    SNAPSHOT = "snapshot"
    """Only release 0.7.0 and older set it, for a replica's own snapshot. A start forgets it."""
    CHECKPOINT = "checkpoint"
    """The store was returned to its checkpoint, and has failed its verification there."""
    LOG = "log"
    """Committed entries fail their checksum."""
    LOG_READ = "log read"
    """The disk fails to read committed entries. The replica recovers if the disk does."""


LOG_FAULTS: Final = frozenset((Damage.LOG, Damage.LOG_READ))
_SPARE_OTHER_ROWS: Final = frozenset((Damage.ROW, Damage.CHECKPOINT))
"""The faults after which the rows that pass their checksums can still be trusted."""
_WHOLE: Final = HealthState.WHOLE


class ReplicaHealth(msgspec.Struct, frozen=True, omit_defaults=True):
    """One replica's health. `reason` describes the first fault, and `blocking_reason` what the repair waits for."""

    state: HealthState = HealthState.WHOLE
    faults: frozenset[Damage] = frozenset()
    reason: str = ""
    blocking_reason: str = ""
    covers: int = 0
    """The position that a peer's snapshot must cover, because the local log is damaged there."""
    replay_to: tuple[int, int] = (0, 0)
    """The epoch and position at which replaying ends. A later epoch ends it too, as it may replace that entry."""
    committed: tuple[int, int] = (0, 0)
    """The epoch and position that its store had applied before a rollback. Replaying gets so far without a leader."""
    is_only_unchecked: bool = False
    """Whether its only fault is that its pages have not been checked since a crash, or have no page table."""
    has_altered_pages: bool = False
    """Whether its checkpoint has differed from its page table. No verification clears that: the sum omits some rows."""

    @property
    def serves(self) -> bool:
        """Whether requests and feeds may read the store. If no replica has some rows, the others are served."""
        return self.state is _WHOLE or (self.state is HealthState.STRANDED and not self.hides_rows)

    @property
    def is_damaged(self) -> bool:
        """Whether the store awaits its replacement."""
        return bool(self.faults)

    @property
    def has_intact_rows(self) -> bool:
        """Whether the store is right as far as it goes, although the log after it may be damaged."""
        return self.faults <= LOG_FAULTS

    @property
    def hides_rows(self) -> bool:
        """Whether even rows that pass their checksums may be wrong or missing."""
        return not self.faults <= _SPARE_OTHER_ROWS

    @property
    def trusts_own_files(self) -> bool:
        """Whether a repair may use the replica's own checkpoint and log."""
        return Damage.DIVERGED not in self.faults and self.faults.isdisjoint(LOG_FAULTS)

    @property
    def is_worse_than_checkpoint(self) -> bool:
        """Whether the store is damaged, and its checkpoint may not be."""
        is_hopeless = Damage.CHECKPOINT in self.faults or Damage.DIVERGED in self.faults
        return (Damage.ROW in self.faults or Damage.STORE in self.faults) and not is_hopeless


WHOLE: Final = ReplicaHealth()


class Found(NamedTuple):
    """Damage was found."""

    fault: Damage
    reason: str
    covers: int = 0


class Unchecked(NamedTuple):
    """The store must be checked before it serves, although no damage was found in it."""

    reason: str = "the process has crashed"


class Altered(NamedTuple):
    """The pages of the checkpoint are not those that were written."""

    reason: str


class Blocked(NamedTuple):
    """A repair or a replay cannot go on for now."""

    blocking_reason: str


class NoSource(NamedTuple):
    """Every source was tried, and none is intact."""


class Rebuilt(NamedTuple):
    """A verified store is in place. The log is committed up to this entry."""

    epoch: int
    position: int


class Reached(NamedTuple):
    """The store has applied this entry."""

    epoch: int
    position: int


type Event = Found | Unchecked | Altered | Blocked | NoSource | Rebuilt | Reached


def step(health: ReplicaHealth, event: Event) -> ReplicaHealth:
    """The health after an event. An event that does not apply to the state changes nothing."""
    match event:
        case Found(fault, reason, covers):
            is_worse = fault is Damage.STORE and fault not in health.faults  # the checkpoint may not have this damage
            return replace(
                health,
                state=health.state if health.is_damaged else HealthState.REPAIRING,
                faults=(health.faults - {Damage.CHECKPOINT} if is_worse else health.faults) | {fault},
                reason=health.reason or reason,
                covers=max(health.covers, covers),
                is_only_unchecked=False,
            )
        case Unchecked(reason):
            doubted = step(health, Found(Damage.STORE, reason))
            return replace(doubted, is_only_unchecked=health.is_only_unchecked or not health.is_damaged)
        case Altered(reason):
            return replace(step(health, Found(Damage.ROW, reason)), has_altered_pages=True)
        case Blocked(blocking_reason) if health.state is not _WHOLE:
            return replace(health, blocking_reason=blocking_reason)
        case NoSource() if health.is_damaged:
            return replace(health, state=HealthState.STRANDED, blocking_reason="")
        case Rebuilt(epoch, position) if health.is_damaged:
            target = max(health.replay_to, (epoch, position))
            return ReplicaHealth(HealthState.REPLAYING, replay_to=target, committed=health.committed)
        case Reached(epoch, position) if (
            health.state is HealthState.REPLAYING and (epoch, position) >= health.replay_to
        ):
            return WHOLE
    return health


def after_restart(saved: ReplicaHealth, replay_to: tuple[int, int] | None) -> ReplicaHealth:
    """The health with which a replica starts. `replay_to` is the end of its log, if the store was lost.

    The start has read the log again, so its faults are forgotten. The checkpoint gets another chance too.
    """
    target = max(saved.replay_to, replay_to or (0, 0))
    if faults := saved.faults - LOG_FAULTS - {Damage.CHECKPOINT, Damage.SNAPSHOT}:
        state = HealthState.REPAIRING if Damage.CHECKPOINT in saved.faults else saved.state
        return replace(saved, state=state, faults=faults, blocking_reason="", covers=0, replay_to=target)
    return ReplicaHealth(HealthState.REPLAYING, replay_to=target, committed=saved.committed) if any(target) else WHOLE
