"""Decides whether a checkpoint may be revoked, or a store rolled back or deleted. No other code does any of these.

A replica's *base* is the durable state from which its log goes on: a snapshot, its store's checkpoint, or the empty
state while nothing is trimmed. A checkpoint that is a base is *relied on*, and its store is *kept*: the node has no
other copy. Two rules follow (docs/developing/decisions/0045-one-copy.md):

- A relied-on checkpoint only advances, until another base covers the log.
- A kept store is never deleted on a suspicion. It returns to its checkpoint, and stays until a replacement is durable.

A *suspect* is a kept store that must be verified before it is used. An empty *stand-in* holds its place meanwhile.
"""

import logging
from collections.abc import Callable, Mapping
from functools import partial
from typing import Protocol

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.replication.replica import Replica
from trizone.storagenode.log.node_log import NodeLog, RecoveredReplica
from trizone.storagenode.storage.checkpoints.record import CheckpointKind
from trizone.storagenode.storage.generations import Choice, Ids
from trizone.storagenode.storage.snapshot_folder import SnapshotFolder
from trizone.storagenode.storage.snapshot_recovery import log_continues
from trizone.storagenode.storage.stop_files import LastStop
from trizone.storagenode.storage.store import Store, StoreBroken, StoreError, Stores

__all__ = ["Custody", "Held", "Ids", "is_relied_on", "is_settled"]

_log = logging.getLogger(__name__)


class Held(Protocol):
    """The part of a hosted replica that is used here."""

    partition_id: int
    replica: Replica
    store: Store


def is_relied_on(store: Store) -> bool:
    """Return whether the log relies on an open store's checkpoint, or is about to."""
    return store.checkpoints is not None and store.checkpoints.is_relied_on


def is_settled(store: Store) -> bool:
    """Return whether an open store has no former generation in its replica's folder."""
    return store.checkpoints is None or store.checkpoints.is_settled


class Custody:
    """Guards the durable states of one node's replicas. Methods that take `Ids` block, and need the store closed."""

    def __init__(self, stores: Stores, folder: SnapshotFolder, log: NodeLog) -> None:
        self._stores = stores
        self._folder = folder
        self._log = log
        self.suspects: dict[Ids, str] = {}
        """The reason for each suspect that the start has found."""

    # --- bases ---

    def base_position(self, held: Held) -> int:
        """Return the position of the replica's newest base, or 0."""
        checkpoints = held.store.checkpoints
        position = checkpoints.base_position if checkpoints is not None and checkpoints.is_relied_on else 0
        return max(position, self._snapshot_position(_ids(held)))

    def trimmable(self, held: Held) -> int:
        """Return the last position that may leave the replica's log.

        That is the one which the log records as covered, unless the replica has fallen back on an older base. The log
        then also keeps that base's last entry, whose epoch a start needs.
        """
        recorded = self._log.snapshot_position(held.partition_id)
        if not recorded or held.replica.log_only or (base := self.base_position(held)) >= recorded:
            return recorded
        return max(base - 1, 0) if base >= held.replica.first_position - 1 else recorded

    def has_current_snapshot(self, held: Held) -> bool:
        """Return whether a snapshot covers all that the log records as covered, or nothing is recorded."""
        recorded = self._log.snapshot_position(held.partition_id)
        return not recorded or self._snapshot_position(_ids(held)) >= recorded

    def _has_other_base(self, ids: Ids) -> bool:
        """Return whether a snapshot or the whole log could rebuild the store."""
        snapshot, recorded = self._snapshot_position(ids), self._log.snapshot_position(ids[0])
        return snapshot >= recorded or self._log.first_position(ids[0]) <= max(snapshot, 1)

    def _snapshot_position(self, ids: Ids) -> int:
        recorded = self._log.snapshot_position(ids[0])
        return max((each.position for each in self._folder.all(*ids) if each.is_installed(recorded)), default=0)

    # --- a running replica ---

    def rely(self, held: Held) -> None:
        """Make the store's next checkpoint its base, unless the present one is being revoked."""
        if (checkpoints := held.store.checkpoints) is not None and checkpoints.may_begin:
            checkpoints.is_relied_on = True

    def release_log(self, held: Held) -> bool:
        """Record in the log that a relied-on checkpoint covers it. Return whether that covers more than before."""
        checkpoints, partition = held.store.checkpoints, held.partition_id
        if checkpoints is None or not checkpoints.is_relied_on:
            return False
        position = checkpoints.base_position
        if position <= self._log.snapshot_position(partition) or (epoch := held.replica.epoch_at(position)) is None:
            return False
        self._log.append_snapshot(partition, epoch, position)
        return True

    def snapshot_removal(self, held: Held) -> Callable[[], None] | None:
        """Return the work that deletes the replica's snapshots, if a relied-on checkpoint is as new as all of them.

        The caller must hold the node's lock on copies until the work is done.
        """
        checkpoints, newest = held.store.checkpoints, self._folder.newest(*_ids(held))
        if checkpoints is None or not checkpoints.is_relied_on or newest is None:
            return None
        return partial(self._folder.remove_all, *_ids(held)) if newest.position <= checkpoints.base_position else None

    def stop_relying(self, held: Held) -> bool:
        """Let a settled store's checkpoint be revoked, if another base allows it. Return whether it does."""
        checkpoints = held.store.checkpoints
        if checkpoints is None or not (checkpoints.is_settled and self._has_other_base(_ids(held))):
            return False
        checkpoints.is_relied_on, checkpoints.base_position = False, 0
        return True

    async def revoke(self, held: Held, executor: BlockingExecutor) -> None:
        """Revoke a checkpoint that is not relied on, in a thread. Raises StoreError."""
        if (checkpoints := held.store.checkpoints) is not None and checkpoints.is_pinning:
            with checkpoints.suspended():
                await executor.run(checkpoints.revoke)

    def survives_failed_sync(self, held: Held) -> bool:
        """Return whether the store is kept after a failed sync, and so must return to its checkpoint."""
        checkpoints = held.store.checkpoints
        return held.store.is_stand_in or (checkpoints is not None and checkpoints.base_position > 0)

    def reopen(self, ids: Ids, *, trusts_cache: bool = False) -> Store:
        """Return a suspect to its checkpoint, check its pages, and open it. Raises StoreError, OSError."""
        return self._stores.reopen(*ids, trusts_cache=trusts_cache)

    # --- closed stores ---

    def adopt_generations(self, logged: Mapping[int, RecoveredReplica], *, has_lost_writes: bool = False) -> None:
        """Finish or undo the replacements that the last process has left. It precedes all else. Raises OSError.

        If the log `has_lost_writes`, a chosen generation also stays if its replica has no other.
        """

        def is_continued(choice: Choice) -> bool:
            if (found := logged.get(choice.partition)) is None or found.replica != choice.replica:
                return False
            is_only_copy = has_lost_writes and not self._stores.exists(*choice.ids)
            return is_only_copy or log_continues(found, choice.position, choice.epoch)

        self._stores.adopt(is_continued)

    def is_kept(self, ids: Ids) -> bool:
        """Return whether the store may be the only copy of what the log has trimmed. Raises OSError."""
        kind = self._stores.checkpoint_kind(*ids)
        return kind is CheckpointKind.RELIED_ON or (kind is CheckpointKind.DAMAGED and self._lacks_other_base(ids))

    def _lacks_other_base(self, ids: Ids) -> bool:
        return self._log.knows(ids[0]) and not self._has_other_base(ids)

    def review(self, stop: LastStop, *, checks_pages: bool) -> list[Ids]:
        """At a start, undo all that the last stop may have damaged. Return the kept stores. Raises OSError.

        A kept store returns to its checkpoint after every stop, because a sync may have failed without a trace. With
        `checks_pages`, the caller must see to it that the kept stores of the log's replicas are checked before use.
        """
        kept = []
        for ids in self._stores.existing():
            if self.is_kept(ids):
                kept.append(ids)
                if not self.roll_back(ids):
                    self.suspects[ids] = (
                        "its store does not fit the record of its checkpoint, so one of them is damaged"
                    )
                elif stop is LastStop.KEEPS_CRASHING:
                    self.suspects[ids] = "the process crashed again and again"
                if self._log.knows(ids[0]):
                    continue
            elif not (stop.trusted or (stop is LastStop.MACHINE_CRASHED and self._stores.roll_back(*ids))):
                # A lost record looks like none, so a store that nothing else could rebuild goes to the trash.
                (self._stores.retire if self._lacks_other_base(ids) else self._stores.discard)(*ids)
            if checks_pages and ids not in self.suspects and (damage := self._stores.structural_damage(*ids)):
                self.set_aside(ids, damage)
        return kept

    def set_aside(self, ids: Ids, damage: object) -> None:
        """Move a damaged store to the trash, or list a kept one among the suspects. Raises OSError."""
        if self.is_kept(ids):
            self.suspects[ids] = f"its store is damaged ({damage})"
        else:
            _log.error("the store of partition %d is damaged, and is rebuilt: %s", ids[0], damage)
            self._stores.retire(*ids)

    def roll_back(self, ids: Ids) -> bool:
        """Return a kept store to its checkpoint, which must precede its opening; False if the record is damaged."""
        return self._stores.roll_back(*ids)

    def discard_outdated(self, ids: Ids) -> None:
        """Delete a store that the log does not continue, to make room for the restore of a snapshot that it does."""
        assert self._snapshot_position(ids) >= self._log.first_position(ids[0]) - 1, "no other base is left"
        self._stores.discard(*ids)

    def discard_new(self, ids: Ids) -> None:
        """Delete what is left of a store that could not be created."""
        self._stores.discard(*ids)

    def discard_unsynced(self, ids: Ids, cause: StoreError) -> StoreBroken:
        """Delete a store whose sync has failed, unless it is kept. Return the error that stops the node.

        After a failed sync the kernel may have dropped its pages, and reports that only once.
        """
        failure = f"the store of partition {ids[0]} could not be made durable ({cause})"
        try:
            if self.is_kept(ids):
                return StoreBroken(f"{failure}: start the node again, and it returns to its checkpoint")
            self._stores.discard(*ids)
        except OSError as error:
            remedy = "check the disk and restart the machine"
            return StoreBroken(f"{failure}, and removing it failed too ({error}): {remedy}")
        return StoreBroken(
            f"{failure} and was thrown away: start the node again, and it is rebuilt from its snapshot and the log"
        )

    def retire(self, ids: Ids) -> None:
        """Delete the snapshots of a replica that was dropped by order, and move its store to the trash."""
        self._folder.remove_all(*ids)
        self._stores.retire(*ids)

    def retire_ahead_of_log(self, ids: Ids) -> None:
        """Move away a store that an operator has given up with `--accept-loss`. A kept one never expires."""
        (self._stores.move_out if self.is_kept(ids) else self._stores.retire)(*ids)


def _ids(held: Held) -> Ids:
    return held.partition_id, held.replica.replica
