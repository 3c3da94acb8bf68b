"""Decides whether a store may be rolled back or deleted, and its log released.

A replica's *base* is the durable state from which its log goes on: its store's checkpoint, or the empty state while the
log is *whole*, which means that nothing was trimmed. A store with a checkpoint is *kept*, since the node may have no
other copy. Two rules follow (docs/developing/decisions/0045-one-copy.md):

- A checkpoint only advances, and the log is trimmed only behind it.
- A kept store is never deleted on a suspicion. It returns to its checkpoint, and stays until a replacement is chosen.

A *suspect* is a kept store that must be verified before it is used. An empty *stand-in* holds its place meanwhile.

Only the migration does such things too (`tests/tidy/test_custody.py`). `generations.py` deletes what no start would
use: generations that were never chosen, and those whose successors are settled.
"""

import logging
from collections.abc import Mapping
from typing import Protocol

from trizone.replication.replica import Replica
from trizone.storagenode.log.node_log import NodeLog, RecoveredReplica
from trizone.storagenode.log.recovered import log_continues
from trizone.storagenode.storage.checkpoints.record import CheckpointKind
from trizone.storagenode.storage.generations import Choice, Ids
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.stop_files import LastStop
from trizone.storagenode.storage.store import StoreBroken, StoreError

__all__ = ["Custody", "Held", "Ids", "base_position", "is_settled"]

_log = logging.getLogger(__name__)


class Held(Protocol):
    """The part of a hosted replica that is used here."""

    partition_id: int
    replica: Replica
    store: LmdbStore


def base_position(store: LmdbStore) -> int:
    """Return the log position of the checkpoint to which a start would return in place of this open store, or 0."""
    return 0 if store.checkpoints is None else store.checkpoints.base_position


def is_settled(store: LmdbStore) -> bool:
    """Return whether an open store has no former generation in its replica's folder."""
    return store.checkpoints is None or store.checkpoints.is_settled


class Custody:
    """Guards the durable states of one node's replicas. Methods that take `Ids` block, and need the store closed."""

    def __init__(self, stores: LmdbStores, log: NodeLog) -> None:
        self._stores = stores
        self._log = log
        self.suspects: dict[Ids, str] = {}
        """The reason for each suspect that the start has found."""

    # --- a running replica ---

    def trimmable(self, held: Held) -> int:
        """Return the last position that may leave the replica's log.

        That is the one which the log records as covered, unless the replica has fallen back on an older base. The log
        then also keeps that base's last entry, whose epoch a start needs.
        """
        recorded, base = self._log.snapshot_position(held.partition_id), base_position(held.store)
        return recorded if held.replica.log_only or base >= recorded else max(base - 1, 0)

    def release_log(self, held: Held) -> bool:
        """Record in the log that the store's checkpoint covers it. Return whether that covers more than before."""
        position, partition = base_position(held.store), held.partition_id
        if position <= self._log.snapshot_position(partition) or (epoch := held.replica.epoch_at(position)) is None:
            return False
        self._log.append_snapshot(partition, epoch, position)
        return True

    def survives_failed_sync(self, held: Held) -> bool:
        """Return whether the store has a checkpoint to which it can return after a failed sync."""
        return held.store.is_stand_in or base_position(held.store) > 0

    # --- closed stores ---

    def adopt_generations(self, logged: Mapping[int, RecoveredReplica], *, has_lost_writes: bool = False) -> None:
        """Finish or undo the replacements that the last process has left. Raises OSError.

        A start calls it once the staged generations are cleared, and before it judges or opens any store.
        If the log `has_lost_writes`, a chosen generation also stays if its replica has no other.
        """

        def is_continued(choice: Choice) -> bool:
            if (found := logged.get(choice.partition)) is None or found.replica != choice.replica:
                return False
            is_only_copy = has_lost_writes and not self._stores.exists(*choice.ids)
            return is_only_copy or log_continues(found, choice.position, choice.epoch)

        def is_needed(choice: Choice) -> bool:
            """Return whether the log has recorded this state, so that it need not continue an older one."""
            return logged[choice.partition].snapshot_position >= choice.position

        self._stores.adopt(is_continued, is_needed)

    def is_kept(self, ids: Ids) -> bool:
        """Return whether the store has a checkpoint, or a damaged record and no other base. Raises OSError."""
        kind = self._stores.checkpoint_kind(*ids)
        return self._is_trimmed(ids) if kind is CheckpointKind.DAMAGED else kind is not CheckpointKind.NONE

    def is_trusted(self, ids: Ids, stop: LastStop) -> bool:
        """Return whether a store that is not kept may be used as it is.

        After a kill, its first sync may have failed without a trace. So it is rebuilt, if its log allows that.
        """
        has_whole_log = self._log.knows(ids[0]) and not self._is_trimmed(ids)
        return stop is LastStop.CLEAN or (stop.trusted and not has_whole_log)

    def _is_trimmed(self, ids: Ids) -> bool:
        return self._log.knows(ids[0]) and self._log.first_position(ids[0]) > 1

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
            elif not self.is_trusted(ids, stop):
                # A lost record looks like none, so a store that the log cannot rebuild goes to the trash.
                (self._stores.retire if self._is_trimmed(ids) else self._stores.discard)(*ids)
            if checks_pages and ids not in self.suspects and (damage := self._stores.structural_damage(*ids)):
                self.set_aside(ids, damage)
        return kept

    def open(self, ids: Ids) -> LmdbStore:
        """Open a store. In place of a damaged one, return a stand-in if it is kept, and otherwise an empty one."""
        if ids not in self.suspects:
            try:
                return self._stores.open(*ids)
            except StoreBroken as error:
                self.set_aside(ids, error)
        return self._stores.stand_in(*ids) if ids in self.suspects else self._stores.open(*ids)

    def reopen(self, ids: Ids, *, trusts_cache: bool = False, ignores_table: bool = False) -> LmdbStore:
        """Return a suspect to its checkpoint, check its pages, and open it. Raises StoreError, OSError."""
        return self._stores.reopen(*ids, trusts_cache=trusts_cache, ignores_table=ignores_table)

    def set_aside(self, ids: Ids, damage: object) -> None:
        """List a damaged store among the suspects, or move it to the trash if it is not kept. Raises OSError."""
        if self.is_kept(ids):
            self.suspects[ids] = f"its store is damaged ({damage})"
        else:
            _log.error("the store of partition %d is damaged, and is rebuilt: %s", ids[0], damage)
            self._stores.retire(*ids)

    def roll_back(self, ids: Ids) -> bool:
        """Return a kept store to its checkpoint, which must precede its opening; False if the record is damaged."""
        return self._stores.roll_back(*ids)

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
        return StoreBroken(f"{failure} and was thrown away: start the node again, and it is rebuilt from the log")

    def retire(self, ids: Ids) -> None:
        """Move the store of a replica that was dropped by order to the trash."""
        self._stores.retire(*ids)

    def retire_ahead_of_log(self, ids: Ids) -> None:
        """Move away a store that an operator has given up with `--accept-loss`. A kept one never expires."""
        (self._stores.move_out if self.is_kept(ids) else self._stores.retire)(*ids)
