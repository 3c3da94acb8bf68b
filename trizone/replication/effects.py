"""The work that each call to a `Replica` returns: log writes, messages and entries to apply, like etcd's `Ready`.

The replica does no I/O. Its host, the *shell*, performs the effects in the order that `Effects` documents. An epoch is
Raft's term, and a position is its log index.

A *lane* is the shell's stream of Appends to one peer. The `Contact` is the replica's link to its node's heartbeats.
"""

from dataclasses import dataclass

import msgspec

from trizone.replication.membership import Membership
from trizone.replication.messages import Entry, Message

FIRST_EPOCH = 1


@dataclass(frozen=True, slots=True)
class HardState:
    """What must survive a restart besides the log: the epoch and whom this replica voted for in it (0: nobody)."""

    epoch: int
    vote: int


@dataclass(frozen=True, slots=True)
class Fetch:
    """A request to read entries for `peer` that are no longer in memory: up to `max_bytes`, but at least one."""

    peer: int
    first_position: int
    max_bytes: int


@dataclass(frozen=True, slots=True)
class Install:
    """Fetch a snapshot from `source`: this replica lacks its state, or entries that the leader has trimmed.

    The snapshot must cover `position`. The effect may repeat while the download is running.
    """

    source: int
    position: int


@dataclass(frozen=True, slots=True)
class Covered:
    """A record for the log: a snapshot covers it up to `position`, where `membership` is in force.

    `restarts`: the rest of the log is discarded, so the membership must be written with the record.
    """

    epoch: int
    position: int
    restarts: bool
    membership: Membership


class Effects(msgspec.Struct, frozen=True):
    """Effects to perform in this order.

    1. `save`, `covered` and `append` go to the node's log, in this order, to be flushed together. Entries at positions
       that the log already holds replace those and all after them. When the flush is done the shell calls
       `Replica.flushed`.
    2. `send_at_once` may leave before the flush.
    3. `wake_peers`: replicas for which `Sending.append_for` now has something; the shell asks when the peer's lane is
       free.
    4. `send_after_flush` holds votes and acknowledgements: none may leave before the flush of `save`, `covered` and
       `append` (and of everything handed over before them).
    5. `apply`: committed entries, in order; the shell applies them and then calls `Replica.applied_to`.
    6. `role_changed`: leadership was gained or lost, the leader began or ceased to serve, or the known leader changed;
       the shell rechecks its pending requests.
    7. `load`: committed positions (first, last) that are to be applied are not in memory, after a restart. The shell
       reads entries from `first` on, as many as it likes, from its own log and calls `Replica.loaded`.
    8. `install`: see `Install`. Once the snapshot is durable on this node, the shell calls `SnapshotRules.install`.
    9. `membership_changed`: the members or voters changed. The `Contact` is already updated.
    """

    save: HardState | None = None
    append: tuple[Entry, ...] = ()
    send_at_once: tuple[Message, ...] = ()
    wake_peers: tuple[int, ...] = ()
    send_after_flush: tuple[Message, ...] = ()
    apply: tuple[Entry, ...] = ()
    role_changed: bool = False
    load: tuple[int, int] | None = None
    covered: Covered | None = None
    install: Install | None = None
    membership_changed: bool = False


NOTHING = Effects()


class EffectsBuilder(msgspec.Struct):
    """Collects the fields of an `Effects`."""

    save: HardState | None = None
    append: list[Entry] = msgspec.field(default_factory=list)
    send_at_once: list[Message] = msgspec.field(default_factory=list)
    wake_peers: list[int] = msgspec.field(default_factory=list)
    send_after_flush: list[Message] = msgspec.field(default_factory=list)
    apply: tuple[Entry, ...] = ()
    role_changed: bool = False
    load: tuple[int, int] | None = None
    covered: Covered | None = None
    install: Install | None = None
    membership_changed: bool = False

    def build(self) -> Effects:
        """The collected effects, or the shared `NOTHING` if there are none."""
        if not (
            self.append
            or self.apply
            or self.send_after_flush
            or self.wake_peers
            or self.send_at_once
            or self.role_changed
            or self.save
            or self.load
            or self.covered
            or self.install
            or self.membership_changed
        ):
            return NOTHING
        return Effects(
            self.save,
            tuple(self.append),
            tuple(self.send_at_once),
            tuple(self.wake_peers),
            tuple(self.send_after_flush),
            self.apply,
            self.role_changed,
            self.load,
            self.covered,
            self.install,
            self.membership_changed,
        )
