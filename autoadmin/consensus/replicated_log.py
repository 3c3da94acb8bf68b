"""A member's copy of the log, and the only code in auto-admin that writes durable state.

This is the Raft log of catalog changes, which member.py drives. An *epoch* is Raft's term, and a *position* its index.
In `record`, the entries begin after `base_position`, and the stored catalog is as of the position `applied`.

All writes queued between two flushes share one synced transaction. To keep the log small, the catalog is checkpointed
periodically and the log before it is trimmed, except for a tail for lagging followers.

A caller that starts waiting during a flush waits for the next one.

Invariants:
- `record` and `entries` show the state after all queued writes;
- a failed write leaves the disk unchanged, and the member reloads from it (`failed`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

import msgspec

from trizone.autoadmin.catalog.changes import CatalogChange
from trizone.autoadmin.consensus.records import MemberRecord, StateWrite, StoredState
from trizone.autoadmin.consensus.state import StateError, StateStore
from trizone.cluster.flush_counts import Attester
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.replication.effects import Covered, HardState
from trizone.replication.log import LogSummary
from trizone.replication.membership import Membership
from trizone.replication.messages import MEMBERSHIP, Entry

SAVE_ENTRIES = 64
"""Applied entries between two checkpoints of the catalog. Each checkpoint trims the log."""
KEPT_ENTRIES = 256
KEPT_BYTES = 4 << 20
"""How much of the log stays for followers that are a little behind."""


class ReplicatedLog:
    """The log, initially as stored on disk. Writes are queued without blocking, and `run` flushes them."""

    def __init__(self, store: StateStore, executor: BlockingExecutor) -> None:
        self._store = store
        self._executor = executor
        self.record = MemberRecord("", 0)
        self.entries: list[Entry] = []
        self._pending: list[Entry] = []  # the entries for the next flush
        self._unsaved: list[tuple[int, CatalogChange]] = []  # (position, change) applied since the last checkpoint
        self._applied = 0  # the position of the catalog in memory
        self._covered: CatalogChange | None = None  # a leader's snapshot for the next flush
        self._restarts = False  # whether that snapshot discards the whole stored log
        self._dirty = False
        self.writing = False
        self.flushes = 0  # since this start; it shows whether the disk makes progress
        self.attester: Attester | None = None
        """Detects lost writes by sharing `record.flushes` with the peers. That count rises only once this is set."""
        self._callbacks: list[Callable[[bool], None]] = []
        self._wanted = asyncio.Event()

    # --- reading ---

    async def load(self) -> StoredState:
        """Load the durable state, discarding queued writes."""
        stored = await self._executor.run(self._store.load)
        if stored.member is not None:
            self.record = stored.member
        self.entries = list(stored.entries)
        self._pending.clear()
        self._covered, self._restarts, self._dirty = None, False, False
        callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            callback(False)
        # The catalog in memory survives a reload, so the changes since the stored checkpoint must still be saved.
        self._unsaved = [(at, change) for at, change in self._unsaved if at > self.record.applied]
        self._applied = max(self._applied, self.record.applied)
        return stored

    @property
    def last_position(self) -> int:
        """Where the log ends."""
        return self.entries[-1].position if self.entries else self.record.base_position

    @property
    def first_position(self) -> int:
        """The first position that is still there."""
        return self.record.base_position + 1

    def summary(self) -> LogSummary:
        """Return the log in the form that Raft starts from. `spans` has (epoch, first position) for each epoch."""
        base, epoch = self.record.base_position, self.record.base_epoch
        spans = [(epoch, base)] if base else []
        for entry in self.entries:
            if not spans or spans[-1][0] != entry.epoch:
                spans.append((entry.epoch, entry.position))
        memberships = [(e.position, Membership.decode(e.payload)) for e in self.entries if e.kind == MEMBERSHIP]
        return LogSummary(self.last_position, tuple(spans), base + 1, tuple(self.entries), tuple(memberships))

    @property
    def hard_state(self) -> HardState:
        """Epoch and vote."""
        return HardState(self.record.epoch, self.record.vote)

    def membership(self, position: int | None = None) -> Membership | None:
        """The membership as of `position`, or of the log's end; None while this member has no group."""
        for entry in reversed(self.entries):
            if entry.kind == MEMBERSHIP and (position is None or entry.position <= position):
                return Membership.decode(entry.payload)
        return Membership.decode(self.record.membership) if self.record.membership else None

    def epoch_at(self, position: int) -> int:
        """The epoch of the entry at `position`, which the log holds or follows."""
        if position == self.record.base_position:
            return self.record.base_epoch
        return self.entries[position - self.first_position].epoch

    def read(self, first: int, max_bytes: int) -> tuple[Entry, ...]:
        """Entries from `first` on, at least one; none where the log was trimmed."""
        if first < self.first_position:
            return ()
        found: list[Entry] = []
        for entry in self.entries[first - self.first_position :]:
            max_bytes -= len(entry.payload)
            if found and max_bytes < 0:
                break
            found.append(entry)
        return tuple(found)

    # --- queueing writes ---

    def identify(self, record: MemberRecord) -> None:
        """Record this member's identity or its new group."""
        self.record = record
        self._applied = max(self._applied, record.applied)
        self._want()

    def save(self, state: HardState) -> None:
        """Queue a new epoch and vote."""
        self.record = msgspec.structs.replace(self.record, epoch=state.epoch, vote=state.vote)
        self._want()

    def append(self, entries: Sequence[Entry]) -> None:
        """Queue entries, which replace those at their positions and all after."""
        first = entries[0].position
        del self.entries[first - self.first_position :]
        self.entries.extend(entries)
        self._pending = [entry for entry in self._pending if entry.position < first]
        self._pending.extend(entries)
        self._want()

    def cover(self, covered: Covered, catalog: CatalogChange) -> None:
        """Install a catalog snapshot from the leader. It replaces the local log up to its position."""
        position = covered.position
        if covered.restarts:
            self.entries.clear()
            self._pending.clear()
            self._restarts = True
        else:
            del self.entries[: position + 1 - self.first_position]
            self._pending = [entry for entry in self._pending if entry.position > position]
        self.record = msgspec.structs.replace(
            self.record,
            base_position=position,
            base_epoch=covered.epoch,
            applied=position,
            membership=covered.membership.encode(),
        )
        self._covered, self._applied = catalog, position
        self._want()

    def applied(self, position: int, change: CatalogChange | None) -> None:
        """The entry at `position` was applied, and was this change of the catalog, if any."""
        self._applied = position
        if change is not None:
            if not change.update.from_version:  # a checkpoint would keep earlier records that a whole catalog lacks
                self._unsaved.clear()
            self._unsaved.append((position, change))

    def after_flush(self, callback: Callable[[bool], None]) -> None:
        """Call back once all queued writes are durable, immediately if there are none. Passes False on failure."""
        if not self.writing and not self._dirty:
            callback(True)
            return
        self._callbacks.append(callback)
        self._wanted.set()

    async def flushed(self) -> bool:
        """Wait until all queued writes are durable. Returns False on failure."""
        done: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self.after_flush(lambda durable: None if done.done() else done.set_result(durable))
        return await done

    def _want(self) -> None:
        self._dirty = True
        self._wanted.set()

    # --- writing ---

    async def run(self, flushed: Callable[[int, int], None], failed: Callable[[Exception], Awaitable[None]]) -> None:
        """Flush queued writes until cancelled.

        `flushed` receives the position and epoch of the last entry. `failed` must call `load` before it returns.
        """
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            callbacks, self._callbacks = self._callbacks, []
            try:
                if self._dirty:
                    await self._flush(flushed)
            except (OSError, StateError) as error:
                for callback in callbacks:
                    callback(False)
                await failed(error)
            else:
                for callback in callbacks:
                    callback(True)

    async def write(self) -> None:
        """Flush the writes queued before `run` starts. Raises OSError."""
        await self._flush(lambda _position, _epoch: None)

    async def _flush(self, flushed: Callable[[int, int], None]) -> None:
        if self.attester is not None:
            self.record = msgspec.structs.replace(self.record, flushes=self.record.flushes + 1)
        write, last = self._next_write(), self.last_position
        epoch = self.epoch_at(last)
        self._pending, self._covered = [], None
        self._restarts = self._dirty = False
        self.writing = True
        try:
            # The peers' flush counts are saved only periodically, but those that came with votes go with this flush.
            if self.attester is not None and self.attester.has_heard_votes:
                await self.attester.save_votes()
            await self._executor.run(partial(self._write_and_count, write))
        finally:
            self.writing = False
        self.flushes += 1
        self._unsaved = [(at, change) for at, change in self._unsaved if at > write.member.applied]
        if last:  # 0: the log has never had an entry
            flushed(last, epoch)

    def _write_and_count(self, write: StateWrite) -> None:
        """Write the transaction, and only then publish its flush count, to the peers and in a separate file."""
        self._store.write(write)
        if self.attester is not None:
            self.attester.roll_call.flushes = write.member.flushes
            self.attester.mark(write.member.flushes)

    def _next_write(self) -> StateWrite:
        """Build the next transaction. If a checkpoint is due, this also trims the log in memory."""
        if self._covered is not None:
            return StateWrite(self.record, tuple(self._pending), self._restarts, (self._covered,))
        if self._applied - self.record.applied < SAVE_ENTRIES:
            return StateWrite(self.record, tuple(self._pending))
        self._trim()
        return StateWrite(self.record, tuple(self._pending), changes=tuple(change for _, change in self._unsaved))

    def _trim(self) -> None:
        """Checkpoint the catalog at the applied position and trim the log."""
        base = max(self.record.base_position, self._applied - KEPT_ENTRIES)
        room = KEPT_BYTES
        for entry in reversed(self.entries[: self._applied + 1 - self.first_position]):
            room -= len(entry.payload)
            if room < 0:
                base = max(base, entry.position)
                break
        membership = self.membership(base)
        epoch = self.epoch_at(base)
        del self.entries[: base + 1 - self.first_position]
        self.record = msgspec.structs.replace(
            self.record,
            base_position=base,
            base_epoch=epoch,
            applied=self._applied,
            membership=b"" if membership is None else membership.encode(),
        )
