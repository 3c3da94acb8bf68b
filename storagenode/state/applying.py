"""Turns committed log entries into one write batch for the replica's store.

`PartitionMachine.apply` uses it on every replica. The leader has already evaluated each write, so an entry holds the
item's new bytes. What follows from them is derived here: local index entries, expiry rows, change rows and counts.

The result depends only on the entries and the store, so all replicas compute the same state.

`readers.follows` says whether any reader wants new changes. A *tagged id* identifies a write's first attempt.
"""

import struct
from collections.abc import Callable
from functools import partial
from math import inf
from typing import Final

from msgspec.structs import replace

from trizone.dynamo import codec
from trizone.dynamo.change import encode_change, encode_touch
from trizone.dynamo.codec import stamp_milliseconds
from trizone.dynamo.regions import is_global
from trizone.dynamo.table import Table, decode_table
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state import expiry as expiries
from trizone.storagenode.state.attestations import save_attestations
from trizone.storagenode.state.blocks import save_fence
from trizone.storagenode.state.changes import stream_expiry, stream_jumps, stream_shards
from trizone.storagenode.state.changes.readers import ChangeReaders
from trizone.storagenode.state.clock_history import (
    ClockHistory,
    FloorCommand,
    Rewind,
    RewindCommand,
    saved,
    stamped_above,
)
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.blocks import BlockCommand
from trizone.storagenode.state.commands.encrypted import ENCRYPTED, decrypt_payload
from trizone.storagenode.state.commands.forgetting import ForgetCommand, save_forgotten
from trizone.storagenode.state.commands.indexes import IndexWriteCommand, ReadCommand, TouchCommand
from trizone.storagenode.state.commands.regions import (
    ClockCommand,
    CutOffCommand,
    RegionalCommand,
    SourcePartition,
    Tombstone,
    TombstonesCommand,
)
from trizone.storagenode.state.commands.transaction_groups import CommitsCommand, PreparesCommand
from trizone.storagenode.state.commands.transactions import FinishCommand, Mark, OnCommit, PrepareCommand
from trizone.storagenode.state.commands.writes import WritesCommand
from trizone.storagenode.state.expiry import Expiry, ExpiryCommand
from trizone.storagenode.state.index_rows import add_rows
from trizone.storagenode.state.indexes import LocalIndexes, local_indexes_of
from trizone.storagenode.state.lineage import Lineage, SealCommand, apply_seal
from trizone.storagenode.state.received import HorizonCommand, raise_horizon
from trizone.storagenode.state.regional import save_taken
from trizone.storagenode.state.terms import TermCommand, begin_term, end_term, seal_terms
from trizone.storagenode.state.transactions.marks import Marks, MarkUpdates
from trizone.storagenode.state.transactions.prepare_stamps import dated_by_prepare, save_late_commit
from trizone.storagenode.state.transactions.tokens import TokenUpdates
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import SCHEMA, Applied, StoreBroken, StoreRows, WriteBatch

LAST_DELETE: Final = b"last delete"
"""The name of the row that holds the position of the partition's last delete: a missing item's version."""
LEFTOVER_ROWS: Final = 192
"""The old change rows that an empty READ entry deletes, besides those of any write."""

_POSITION = struct.Struct("<Q")
_AFTER_SEAL: Final = (
    commands.SchemaCommand,
    ReadCommand,
    stream_shards.ShardsCommand,
    CutOffCommand,
    RewindCommand,
    stream_jumps.RecoveredCommand,
)
"""The commands that a sealed partition still applies. They change only named rows and change rows."""
_OF_ROWS: Final = (
    commands.WriteCommand,
    WritesCommand,
    IndexWriteCommand,
    RegionalCommand,
    TombstonesCommand,
    ExpiryCommand,
    BlockCommand,
    ReadCommand,
)
"""The commands that write or free rows anywhere in the store, besides those of transactions."""


def last_delete(store: StoreRows) -> int:
    """Return the applied position of the partition's last delete, or 0 if there was none."""
    value = store.meta(LAST_DELETE)
    return 0 if value is None else int(_POSITION.unpack(value)[0])


class WriteBatchBuilder:
    """Accumulates the effects of consecutive log entries: call `add` for each, and then `finish`.

    It writes nothing to the store. Its public attributes hold the state after the entries, which the caller adopts once
    the store has taken the batch.
    """

    def __init__(
        self,
        store: StoreRows,
        local: LocalIndexes | None,
        marks: Marks,
        readers: ChangeReaders,
        expiry: Expiry | None,
        schema: Table | None,
        lineage: Lineage,
        history: ClockHistory,
    ) -> None:
        """Start from the applied state, which all arguments describe."""
        before = store.applied()
        self.batch = WriteBatch(before)
        self.ids: list[int] = []  # the operation ids to remember, so that retries are recognised
        self._positions: list[int] = []  # the log position of each id
        self.forgotten = 0  # the position of this batch's last FORGET entry, if any
        self.schema: Table | None = None  # set only if an entry of this batch changes the schema
        self.local = local
        self.marks = MarkUpdates(marks, self.batch)
        self.last_delete = 0  # the position of this batch's last delete, if any
        self.readers = readers
        self.expiry = expiry
        self.lineage = lineage
        self.history = history
        self.sources: dict[int, int] = {}  # source of index rows → its last applied position
        self.regional: dict[SourcePartition, int] = {}  # source in another region → its last applied position
        self._is_global = is_global(schema)
        self._tokens = TokenUpdates(store, self.batch)
        self._store = store
        self._changes: list[tuple[int, Callable[[], bytes]]] = []  # positions, and lazy encoders of change rows
        self._last_entry: Entry | None = None
        self._was_sealed = lineage.seal is not None
        # The running values for `Applied`: the clock's stamp, the item count and bytes, and the local indexes' counts.
        self._stamp, self._items, self._size = before.stamp, before.items, before.size
        self._indexes = before.indexes

    def add(self, entry: Entry) -> None:
        """Add the effects of the next entry. Raft's own entries advance the applied position, and may end a term.

        Raises StoreLocked if the entry needs encryption keys that are not in memory, or names such keys.
        """
        if entry.kind == NORMAL:
            payload = entry.payload
            if payload[0] == ENCRYPTED:
                payload = decrypt_payload(payload, self._store.keys)
            command, position = commands.decode(payload), entry.position
            takes_effect = self.lineage.seal is None or isinstance(command, _AFTER_SEAL)
            if takes_effect and (operation_id := self._add_command(command, position)):
                self.ids.append(operation_id)
                self._positions.append(position)
        elif self._is_global and entry.epoch != (self._last_entry or self.batch.applied).epoch:
            end_term(entry.position - 1, self._store, self.batch)
        self._last_entry = entry

    def rehearse(self, entry: Entry) -> None:
        """Add roughly the rows that an entry will write, although earlier entries may be missing.

        The batch then serves only to fetch pages. A transaction's writes count at its prepare, which holds them.
        """
        if entry.kind != NORMAL:
            return
        command = commands.decode(decrypt_payload(entry.payload, self._store.keys))
        if isinstance(command, PrepareCommand | PreparesCommand):
            self.marks.prepare(command.marks)
            attempts = {key: mark.attempt for key, mark in command.marks.items()}
            self._finish_attempts(attempts, command.stamp, entry.position, commit=True)
        elif isinstance(command, _OF_ROWS):
            self._add_command(command, entry.position)
        self.batch.passed_changes += 2 * len(self._changes)  # as many old changes may go as if these were added
        self._changes.clear()

    def _add_command(self, command: commands.Command, position: int) -> int:
        """Add a command's effects. Return an operation id that the caller has yet to record, or 0."""
        match command:
            case commands.WriteCommand():
                self._add_write(command, position)
                return command.tagged_id or command.operation_id
            case WritesCommand():
                self._stamp = max(self._stamp, command.stamp)
                for key, stored, old_size in command.rows:
                    self._write(key, stored, old_size, position)
                self._tokens.add(command, position, self.history)
                ids = [command.shared_id] if command.shared_id else command.operation_ids
                self._add_ids(ids + command.tagged_ids, position)  # in this order, no id outlives its tagged one
                return 0
            case commands.SchemaCommand():
                self._add_schema(command, position)
                return 0
            case PreparesCommand() | CommitsCommand() | PrepareCommand() | FinishCommand():
                self._add_transaction_command(command, position)
                return command.operation_id if isinstance(command, PrepareCommand) else 0
            case IndexWriteCommand() | ReadCommand() | TouchCommand():
                self._add_index_command(command, position)
                return 0
            case stream_shards.ShardsCommand():
                stream_shards.apply(command, position, self.readers.streams, self._store, self.batch)
                return 0
            case SealCommand():
                seal_terms(command, self._store, self.batch)
                self.lineage = apply_seal(self.lineage, command, self._store, self.batch)
                self.readers = self.readers.sealed(self.lineage, self.batch)
                return 0
            case ExpiryCommand():
                self._add_expiry(command)
                return 0
            case (
                RegionalCommand()
                | TombstonesCommand()
                | ClockCommand()
                | CutOffCommand()
                | TermCommand()
                | HorizonCommand()
            ):
                self._add_region_command(command, position)
                return 0
            case RewindCommand() | FloorCommand():
                self._add_clock_command(command, position)
                return 0
            case ForgetCommand():
                self.forgotten, self.ids, self._positions = position, [], []
                save_forgotten(position, self.batch)
                return 0
            case BlockCommand():
                self._add_block(command, position)
                return 0
            case stream_jumps.RecoveredCommand():
                self._add_recovery(command, position)
                return 0

    def _add_write(self, command: commands.WriteCommand, position: int) -> None:
        self._write(command.key, command.stored, command.old_size, position)
        if command.tagged_id:
            self._add_ids([command.operation_id], position)

    def _add_schema(self, command: commands.SchemaCommand, position: int) -> None:
        is_first = self.schema is None and self._store.meta(SCHEMA) is None
        self.schema = decode_table(command.definition)
        if self.schema.encryption is not None:
            self._store.keys.learn(self.schema)
            self._store.keys.require()
            self.batch.encrypts |= is_first
        self._set_readers(self.readers.with_schema(self.schema, position, self.batch, first=is_first))
        stream_expiry.remove_unlisted(self.schema, self._store, self.batch)
        if self.readers.streams:
            self._close_missed_shards(self.schema, position)
        self.expiry = expiries.with_schema(self.expiry, self.schema, position, self.batch, first=is_first)
        self.local = local_indexes_of(self.schema)
        self._is_global = is_global(self.schema)
        self.batch.meta[SCHEMA] = command.definition

    def _add_expiry(self, command: ExpiryCommand) -> None:
        if self.expiry is not None:
            self.expiry = self.expiry.apply(command, self.batch, self._current_item)

    def _add_recovery(self, command: stream_jumps.RecoveredCommand, position: int) -> None:
        """Part from the history that the lost replicas had, for streams and for other regions."""
        end_term(position - 1, self._store, self.batch)
        stream_jumps.add_jump(command, self._store, self.batch)
        if definition := self.batch.meta.get(SCHEMA) or self._store.meta(SCHEMA):
            streams = decode_table(definition).open_streams
            stream_jumps.close_shards(streams, position, self.readers.streams, self._store, self.batch)

    def _close_missed_shards(self, schema: Table, position: int) -> None:
        """Close the first shard of each stream that begins here, but had begun on the replicas that were lost."""
        ranges, recovered_ms = self.readers.streams, stream_jumps.recovered_ms(self._store, self.batch)
        begun = {label for label, known in ranges.items() if known.first == position}
        missed = [each for each in schema.open_streams if each.label in begun and each.enabled_ms < recovered_ms]
        stream_jumps.close_shards(missed, position, ranges, self._store, self.batch)

    def _add_block(self, command: BlockCommand, position: int) -> None:
        """Add a block of sorted rows from a bulk load: all at once, unless other rows must be derived from each."""
        save_fence(command, self.batch)
        if self.readers.follows or self.local is not None or self.expiry is not None or self._is_global:
            for key, stored, old_size in zip(command.keys, command.stored, command.old_sizes, strict=True):
                self._write(key, stored, old_size, position)
            return
        self.batch.items.update(zip(command.keys, command.stored, strict=True))
        self.batch.has_blocks = True
        self._items += command.old_sizes.count(0)
        self._size += command.size - sum(command.old_sizes)
        self._stamp = max(self._stamp, command.stamp)

    def _add_clock_command(self, command: RewindCommand | FloorCommand, position: int) -> None:
        """Record the highest stamp of a deleted tombstone (FLOOR), or set back a clock that ran ahead (REWIND)."""
        if isinstance(command, FloorCommand):
            self.history = saved(replace(self.history, floor=max(self.history.floor, command.stamp)), self.batch)
            return
        from_ms = stamp_milliseconds(self._stamp)
        if (seal := self.lineage.seal) is None:
            self._stamp = codec.make_stamp(command.to_ms, 0)
        else:  # replicas derive the children at different times, and each must find the same stamp
            from_ms = max(from_ms, seal.wall_ms)
        self.history = saved(self.history.with_rewind(Rewind(position, from_ms, command.to_ms)), self.batch)

    def _add_ids(self, operation_ids: list[int], position: int) -> None:
        self.ids += operation_ids
        self._positions += [position] * len(operation_ids)

    def _add_transaction_command(
        self, command: PreparesCommand | CommitsCommand | PrepareCommand | FinishCommand, position: int
    ) -> None:
        self._stamp = max(self._stamp, command.stamp)
        match command:
            case PreparesCommand():
                self.marks.prepare(command.marks)
                self._add_ids(command.operation_ids, position)
            case CommitsCommand(keeps_stamps=True):
                self._commit_as_prepared(command, position)
            case CommitsCommand():
                self._finish_attempts(command.attempts, command.stamp, position, commit=True)
            case PrepareCommand():
                self.marks.prepare(command.marks)
            case FinishCommand():
                attempts = dict.fromkeys(command.keys, command.attempt)
                self._finish_attempts(attempts, command.stamp, position, commit=command.commit)

    def _add_region_command(
        self,
        command: RegionalCommand | TombstonesCommand | ClockCommand | CutOffCommand | TermCommand | HorizonCommand,
        position: int,
    ) -> None:
        match command:
            case RegionalCommand():
                self._stamp = max(self._stamp, command.clock)
                for row in command.rows:
                    self._write(row.key, row.stored, row.old_size, position, command.clock)
                if command.position:  # 0 for rows that come from a comparison of regions, not from a source's log
                    self.regional[command.source] = command.position
                    save_taken(self.batch, command.source, command.position)
                if command.attested is not None:
                    save_attestations(command.attested, self._store, self.batch)
                    raise_horizon(command.attested.horizon, self._store, self.batch)
                    if command.attested.floor > self.history.floor:
                        self._add_clock_command(FloorCommand(command.attested.floor), position)
            case HorizonCommand():
                raise_horizon(command.stamp, self._store, self.batch)
            case TermCommand():
                begin_term(command, self._store, self.batch)
            case TombstonesCommand():
                for tombstone in command.tombstones:
                    self._delete_tombstone(tombstone)
            case ClockCommand():
                self._stamp = max(self._stamp, command.stamp)
            case CutOffCommand():
                self.readers = self.readers.without_region(command.number, self.batch)

    def _delete_tombstone(self, tombstone: Tombstone) -> None:
        """Delete a tombstone, unless the item has been written or deleted since."""
        stored = self._current_tombstone(tombstone.key)
        if stored and codec.header_of(stored).stamp == tombstone.stamp:
            self.batch.rows[layout.tombstone_key(tombstone.key)] = None

    def _current_tombstone(self, key: bytes) -> bytes | None:
        row = layout.tombstone_key(key)
        return self.batch.rows[row] if row in self.batch.rows else self._store.row(row)

    def _above_replaced(self, key: bytes, written: bytes) -> bytes:
        """Return this region's write with a stamp that beats what it replaces. Raises StoreBroken."""
        if tombstone := self._current_tombstone(key):
            _check_replaced(key, tombstone)
        return stamped_above(key, written, self._current_item(key), tombstone, self.history.floor)

    def _add_index_command(self, command: IndexWriteCommand | ReadCommand | TouchCommand, position: int) -> None:
        match command:
            case IndexWriteCommand():
                items, size, stamp = add_rows(command, self.batch)
                self._items += items
                self._size += size
                self._stamp = max(self._stamp, stamp)
                self.sources[command.source] = command.position
            case ReadCommand():
                if command.last_expired is not None:
                    stream_expiry.save(command.last_expired, command.positions, self.readers.streams, self.batch)
                self._set_readers(self.readers.read(command, self.batch))
                if not command.positions:  # it only deletes old change rows (`feeds/leftovers.py`)
                    self.batch.passed_changes += LEFTOVER_ROWS
            case TouchCommand():
                self.readers = self.readers.touched(command, position, self.batch)
                if command.keys and self.readers.follows:
                    self._changes.append((position, partial(encode_touch, command.index, command.keys)))

    def _set_readers(self, readers: ChangeReaders) -> None:
        """Replace the readers of change rows, and delete the shards of streams that are gone."""
        for label in self.readers.streams.keys() - readers.streams.keys():
            stream_shards.remove_all(label, self._store, self.batch)
        self.readers = readers

    def _add_change_rows(self) -> None:
        """Encode the change rows that some reader has yet to read, and add them to the batch.

        A follower often applies a change together with the checkpoint that passes it. Such a change needs no row.
        """
        passed, rows = self.readers.passed if self.readers else inf, self.batch.changes
        for position, encode in self._changes:
            if position > passed:
                # Each of `rows` is (position, number within that entry, encoded change).
                number_in_entry = rows[-1][1] + 1 if rows and rows[-1][0] == position else 0
                rows.append((position, number_in_entry, encode()))
        self.batch.passed_changes += len(self._changes) - len(rows)
        self._changes.clear()  # they refer to this builder, and the cycle would keep its items in memory

    def _change_row(self, key: bytes, before: bytes | None, written: bytes, local_stamp: int) -> bytes:
        """Encode one change row. If `before` is None, the old item is read from the store."""
        return encode_change(key, self._item_in_store(key) if before is None else before, written, local_stamp)

    def _current_item(self, key: bytes) -> bytes:
        """Return the item's stored bytes including this batch's writes; empty if it does not exist."""
        return (self.batch.items[key] or b"") if key in self.batch.items else self._item_in_store(key)

    def _item_in_store(self, key: bytes) -> bytes:
        """Return the item's stored bytes from before this batch; empty if it did not exist.

        Raises StoreBroken if they are damaged, since nothing may be derived from them.
        """
        stored = self._store.get(key)
        if stored is None:
            return b""
        _check_replaced(key, stored)
        return stored

    def _write(self, key: bytes, written: bytes, old_size: int, position: int, local_stamp: int = 0) -> None:
        """Add an item's new stored bytes or tombstone, and everything that is derived from them.

        `old_size` is 0 if the item did not exist. `local_stamp` is this partition's clock, and is set if the write has
        a stamp of its own: one from another region, an expiry or a commit.
        """
        flags, size, stamp = codec.summary_of(written)
        # Between regions, the higher stamp wins. `has_stamps_ahead` records that some item may have a stamp above this
        # partition's clock. A local write must then be stamped above the item that it replaces, or it would lose to it.
        if not local_stamp:  # a write with the clock's stamp
            if stamp > self._stamp:
                self._stamp = stamp
            if self._is_global and self.history.has_stamps_ahead:
                written = self._above_replaced(key, written)
                local_stamp = stamp
        elif stamp > local_stamp and not self.history.has_stamps_ahead:
            self.history = saved(replace(self.history, has_stamps_ahead=True), self.batch)
        # Unless it is needed now or this batch has written it, the old item is read only if its change row is kept.
        needs_old = self.expiry is not None or self.local is not None or key in self.batch.items
        before = self._current_item(key) if needs_old else b""
        if self.readers.follows:
            encode = partial(self._change_row, key, before if needs_old else None, written, local_stamp)
            self._changes.append((position, encode))
        if self.expiry is not None:
            self.expiry.moved(self.batch, key, before, written)
        is_delete = bool(flags & codec.TOMBSTONE)
        stored = None if is_delete else written
        if self.local is not None:
            self._indexes = self.local.apply(self.batch, self._store, self._indexes, key, before, stored)
        self.batch.items[key] = stored
        if self._is_global:  # a global table keeps tombstones, to overrule older writes from other regions
            self.batch.rows[layout.tombstone_key(key)] = written if is_delete else None
        self._items += (not is_delete) - (old_size > 0)
        self._size += size - old_size
        if is_delete:
            self.last_delete = position
            self.batch.meta[LAST_DELETE] = _POSITION.pack(position)

    def _finish_attempts(self, attempts: dict[bytes, bytes], stamp: int, position: int, *, commit: bool) -> None:
        """Remove transactions' marks (locks), and on a commit write what they hold. `attempts` is by row key."""
        for key, mark in self.marks.finish(attempts):
            if commit and mark.on_commit is not OnCommit.NOTHING:
                self._write(key, _committed_item(key, mark, stamp, position), mark.old_size, position)

    def _commit_as_prepared(self, command: CommitsCommand, position: int) -> None:
        """Remove a global table's marks, and write what they hold under the stamps of their prepares."""
        for key, mark in self.marks.finish(command.attempts):
            if mark.on_commit is OnCommit.NOTHING:
                continue
            flags, stamp = dated_by_prepare(mark, command.stamp)
            written = _committed_item(key, mark, stamp, position, flags)
            if self.history.has_stamps_ahead:
                written = self._above_replaced(key, written)
            self._write(key, written, mark.old_size, position, command.stamp)
            if flags & codec.COMMITTED_LATE:
                save_late_commit(position, self.batch)

    def finish(self) -> WriteBatch:
        """Complete the batch with marks, change rows, operation ids and the applied position, and return it."""
        self.marks.write()
        if self._changes:
            self._add_change_rows()
        assert not (self._was_sealed and (self.batch.items or self.ids)), "a sealed partition takes a write"
        last = self._last_entry
        if last is not None:
            self.batch.applied = Applied(last.position, last.epoch, self._stamp, self._items, self._size, self._indexes)
        self.batch.set_operation_ids(stamp_milliseconds(self.batch.applied.stamp), self.ids, self._positions)
        return self.batch


def _check_replaced(key: bytes, stored: bytes) -> None:
    try:
        codec.opened(key, stored)
    except codec.CorruptItem as error:
        raise StoreBroken(f"an item that a write replaces is damaged: {error}") from error


def _committed_item(key: bytes, mark: Mark, stamp: int, position: int, flags: int = 0) -> bytes:
    """Return the stored bytes of a marked item once it is committed at this position: a tombstone for a delete."""
    flags |= codec.TOMBSTONE if mark.on_commit is OnCommit.DELETE else 0
    return codec.encode(key, mark.body, (flags, 0, mark.size, stamp, position))
