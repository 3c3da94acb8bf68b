"""The state machine of a replica that lacks its table's encryption keys, and so cannot read its log entries.

It keeps committed entries as they are, in `layout.DEFERRED` rows, and advances the store's position. Checkpoints cover
them, the node's log is trimmed, and replicas are rebuilt, all without keys. Once the keys are there, the rows are
applied and deleted in the same writes. A row's value is a CRC-32, the epoch (u64), the kind (u8), a running total of
the payloads' bytes including its own (u64), the position of the first deferred SEAL entry so far or 0 (u64), and the
payload. So the first and the last row describe all of them.

A SEAL entry splits the partition. It is never encrypted, so a locked replica still learns of the split. When the keys
arrive, `upkeep/locking.py` calls `replay_some` until nothing is left, and then has this machine replaced.

A replica that an unforeseen error has halted keeps its entries in the same way (`upkeep/halts.py`).
"""

import dataclasses
import struct
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Final

from msgspec.structs import replace

from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state.in_flight import InFlightMaps
from trizone.storagenode.state.lineage import SealCommand, decode_seal, is_seal, load_lineage
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.writes.deduplication import Deduplication, IdReader
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import Applied, StoreBroken, StoreRows, WriteBatch

STEP_ENTRIES: Final = 256
STEP_BYTES: Final = 512 << 10

_HEAD: Final = struct.Struct("<QBQQ")
_ALL_DEFERRED: Final = (layout.DEFERRED, layout.prefix_end(layout.DEFERRED))


def has_deferred(store: LmdbStore) -> bool:
    """Whether the store's rows lag behind its position."""
    with closing(store.rows(*_ALL_DEFERRED)) as rows:
        return next(rows, None) is not None


def committed_seal(machine: PartitionMachine) -> SealCommand | None:
    """The partition's seal, whether it is applied or deferred."""
    return machine.lineage.seal or (machine.deferred_seal if isinstance(machine, LockedMachine) else None)


class LockedMachine(PartitionMachine):
    """A machine that only defers entries. Its base class gets an empty store, so nothing can be served from it.

    It keeps the ids of recent writes, by which retries are recognised. Loading them is slow, so they are taken from
    `before`, a machine of the same state, or from `ids`, which has already read them.
    """

    def __init__(self, store: LmdbStore, before: PartitionMachine | None = None, ids: IdReader | None = None) -> None:
        super().__init__(memory_store())
        self._locked_store = store
        self._replaying: PartitionMachine | None = None
        self.deduplication = Deduplication(store, InFlightMaps(), ids if before is None else before.deduplication)
        self._follow_lineage()
        self.deferred_seal: SealCommand | None = None
        self._total = self._replayed = 0  # the running total after the last deferred entry, and before the first
        with suppress(StoreBroken):  # the replay reports it
            self._recall()

    def _recall(self) -> None:
        """Restore the running totals and the deferred seal from the first and the last deferred row."""
        store = self._locked_store
        with closing(store.rows(*_ALL_DEFERRED)) as rows:
            first = next(rows, None)
        if first is None or (last := store.row(layout.deferred_key(self.applied.position))) is None:
            return
        oldest = layout.unchecked(first[1])
        _, _, self._total, sealed_at = _HEAD.unpack_from(layout.unchecked(last))
        # The first row's running total, less its own payload.
        self._replayed = _HEAD.unpack_from(oldest)[2] - (len(oldest) - _HEAD.size)
        if sealed_at and (seal := store.row(layout.deferred_key(sealed_at))) is not None:
            self.deferred_seal = decode_seal(layout.unchecked(seal)[_HEAD.size :])

    @property
    def deferred_bytes(self) -> int:
        """The size of the payloads of all deferred entries in the store."""
        return max(self._total - self._replayed, 0)

    @property
    def applied(self) -> Applied:
        """The store's applied state. Its position includes deferred entries; the counts do not."""
        return self._locked_store.applied()

    def apply(self, entries: Sequence[Entry]) -> None:
        """Defer committed entries."""
        last = entries[-1]
        assert last.position == self.applied.position + len(entries), "an entry is skipped or applied twice"
        batch = WriteBatch(replace(self.applied, position=last.position, epoch=last.epoch))
        total, seal = self._total, self.deferred_seal
        for entry in entries:
            total += len(entry.payload)
            if (seal or self.lineage.seal) is None and entry.kind == NORMAL and is_seal(entry.payload):
                seal = decode_seal(entry.payload)
            head = _HEAD.pack(entry.epoch, entry.kind, total, 0 if seal is None else seal.position)
            batch.rows[layout.deferred_key(entry.position)] = layout.checked(head + entry.payload)
        self._locked_store.write(batch)
        self._total, self.deferred_seal = total, seal

    def rehearse(self, entries: Sequence[Entry], probe: RowProbe) -> WriteBatch:  # noqa: ARG002
        """Expect no rows, since deferred entries are appended to pages that were just written."""
        return WriteBatch()

    def expect_replay(self, probe: RowProbe) -> None:
        """Tell the probe which rows `replay_some` will touch."""
        entries = self._oldest(probe.rehearsal)
        if self._replaying is not None:
            self._replaying.rehearse(entries, probe)

    def replay_some(self) -> bool:
        """Apply the oldest deferred entries. Returns whether none is left. Raises StoreError, also StoreLocked."""
        if entries := self._oldest(self._locked_store):
            self.applying_at = entries[0].position
            if self._replaying is None:
                # An ordinary machine replays them. Its ids are shared, so this one learns those of replayed writes.
                view = _Rewound(self._locked_store, entries[0].position - 1)
                self._replaying = PartitionMachine(view, parent=self)
                self.deduplication.applied = self._replaying.deduplication.applied
            first = self._replaying.applied.position + 1
            if [entry.position for entry in entries] != list(range(first, first + len(entries))):
                raise StoreBroken("a deferred entry is missing")
            try:
                self._replaying.apply(entries)
            finally:
                self.applying_at = max(first, self._replaying.applying_at)
            self._replayed += sum(len(entry.payload) for entry in entries)
            self._follow_lineage()
        if has_deferred(self._locked_store):
            return False
        if self._replaying is not None and self._replaying.applied.position != self.applied.position:
            raise StoreBroken("a deferred entry is missing")
        return True

    def _follow_lineage(self) -> None:
        self.lineage = load_lineage(self._locked_store)
        self.split = None if self.lineage.seal is None else self.lineage.seal.split

    def _oldest(self, store: StoreRows) -> list[Entry]:
        entries: list[Entry] = []
        size = 0
        with closing(store.rows(*_ALL_DEFERRED)) as rows:
            for key, value in rows:
                data = layout.unchecked(value)
                epoch, kind, _, _ = _HEAD.unpack_from(data)
                entries.append(Entry(epoch, layout.position_of(key), data[_HEAD.size :], kind))
                size += len(data)
                if len(entries) >= STEP_ENTRIES or size >= STEP_BYTES:
                    break
        return entries


def halted_machine(store: LmdbStore) -> LockedMachine:
    """Return a machine that is never unlocked. It neither loads nor inherits operation ids, which may be at fault."""
    return LockedMachine(store, PartitionMachine(memory_store()))


class _Rewound:
    """A view of the store that reports the position before its deferred entries, so that a machine can apply them.

    A write deletes the deferred entries that it applies, and leaves the real store's position as it is.
    """

    def __init__(self, store: LmdbStore, position: int) -> None:
        self._store = store
        self._position = position
        self.get, self.scan, self.read_page, self.row, self.rows = (
            store.get,
            store.scan,
            store.read_page,
            store.row,
            store.rows,
        )
        self.meta, self.collection_size, self.row_sum = store.meta, store.collection_size, store.row_sum
        self.operation_ids, self.item_size = store.operation_ids, store.item_size

    @property
    def keys(self) -> ReplicaKeys:
        return self._store.keys

    @property
    def encrypted(self) -> bool:
        return self._store.encrypted

    def applied(self) -> Applied:
        return replace(self._store.applied(), position=self._position)

    def write(self, batch: WriteBatch) -> None:
        held, reached = self._store.applied(), batch.applied.position
        done = dict.fromkeys(map(layout.deferred_key, range(self._position + 1, reached + 1)))
        applied = replace(batch.applied, position=held.position, epoch=held.epoch)
        self._store.write(dataclasses.replace(batch, applied=applied, rows=batch.rows | done))
        self._position = reached
