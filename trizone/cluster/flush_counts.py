"""Stores in a file how often a process has flushed its log, and the flush counts that it has heard from its peers.

Storage nodes and auto-admin's members compare these counts in the *roll call* (`trizone/replication/roll_call.py`), to
detect a log that has lost flushed data. Each is an *attester* for the others: it remembers their counts. A *run* is the
life of a process from one start to its end.

The file is a list of 32-byte records: id u64, run u64, count u64, kind u32, CRC-32. The first is the process's own,
and has 1 in place of the run (releases up to 0.5.0: 0). The kind is 0 for flushes, and 1 for *ticks*, which count
seconds; the own ticks have the id 0.
Records are overwritten in place. None crosses a sector, and a damaged one is ignored.

The own count is written after each flush of the log and before its acknowledgements, but synced only once a second. It
can therefore lag after a power cut, and is never ahead. A log that ends before it has lost its end.
"""

import asyncio
import struct
import threading
from collections.abc import Callable
from contextlib import nullcontext, suppress
from functools import partial
from typing import Final

from trizone.cluster.partner_file import OutVoters, PartnerFile
from trizone.cluster.runtime.disk import Disk, File
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.files import read_file
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.dynamo.checksum import crc32
from trizone.replication.roll_call import Heard, RollCall

FILE_NAME: Final = "flushes"
SAVE_SECONDS: Final = 1.0
FORGOTTEN: Final = (1 << 64) - 1
"""Stored as the own count once a peer has proved that this log lost data. No log reaches it, so later starts fail."""
CONTRADICTED: Final = FORGOTTEN - 1
"""Stored in the same way if it is the peers that have lost entries which this process has committed."""

_OWN: Final = 1
_TICKS: Final = 1
_FIELDS: Final = struct.Struct("<QQQI")
_TICKS_FORGIVEN: Final = 1 << 32
_RECORD_BYTES: Final = _FIELDS.size + 4


class FlushCounts:
    """The file of flush counts. Without a disk, they stay in memory.

    `owner` is the id of the node or member that wrote it, and `heard` has the saved counts of its peers, by id.
    `ticks` has their ticks, and its own under 0. All calls block. `mark` may run during another thread's `save`.
    """

    def __init__(self, disk: Disk | None = None, folder: str = "") -> None:
        """Read the file. Raises OSError."""
        self.heard: dict[int, Heard] = {}
        self.ticks: dict[int, int] = {}
        self.partners = PartnerFile(disk, folder)
        self.owner = 0
        self._flushes = 0
        self._is_of_older_release = False
        self._disk = disk
        self._folder = folder
        self._file: File | None = None
        self._is_listed = False  # whether the file's directory entry is synced
        self._writing = nullcontext() if disk is None else threading.Lock()
        if disk is None:
            return
        content = read_file(disk, f"{folder}/{FILE_NAME}") or b""
        for offset in range(0, len(content) - _RECORD_BYTES + 1, _RECORD_BYTES):
            id_, run, flushes, kind = _FIELDS.unpack_from(content, offset)
            if not content.startswith(_record(id_, run, flushes, kind), offset):  # it fails its checksum
                continue
            if kind == _TICKS:
                self.ticks.setdefault(id_, flushes)
            elif offset:  # every record after the first is a peer's
                self.heard.setdefault(id_, (run, flushes))
            else:
                self.owner = id_
                self._flushes = flushes
                self._is_of_older_release = not run

    def loss(self, owner: int, flushes: int) -> str:
        """Return the evidence that a log with this count has lost its end; empty if there is none."""
        if owner != self.owner or flushes >= self._flushes:
            return ""
        if self._flushes >= CONTRADICTED:
            return "an earlier start has found that other processes know a different log"
        return f"the end of the log is lost: it has {flushes} of {self._flushes} flushes"

    @property
    def is_contradicted(self) -> bool:
        """Whether an earlier start has found that the others have lost what this process has."""
        return self._flushes == CONTRADICTED

    @property
    def may_blame_a_copy(self) -> bool:
        """Whether starts were forbidden by a release that took the nodes of a copied cluster for its own."""
        return self._flushes == FORGOTTEN and self._is_of_older_release

    def lift_verdict(self, flushes: int) -> None:
        """From the next `save` on, let a log with this many flushes start."""
        self._flushes = flushes

    def mark(self, owner: int, flushes: int) -> None:
        """Write a higher own count, without a sync. It is only evidence, so an error stops nothing."""
        with self._writing, suppress(OSError):
            if owner != self.owner or flushes > self._flushes:
                self.owner = owner
                self._flushes = flushes
                self._write(_record(owner, _OWN, flushes))

    def save(self, heard: dict[int, Heard], ticks: dict[int, int]) -> None:
        """Make the own count, the peers' counts in `heard`, and all ticks durable. Raises OSError."""
        # The own ticks come second, so that they never move to another sector.
        records = [_record(id_, 0, count, _TICKS) for id_, count in sorted(ticks.items())]
        records[1:1] = (_record(id_, *each) for id_, each in heard.items())
        with self._writing:
            self._write(_record(self.owner, _OWN, self._flushes) + b"".join(records))
        file = self._file
        if file is not None and self._disk is not None:
            file.sync()
            if not self._is_listed:
                self._disk.sync_directory(self._folder)
                self._is_listed = True
        self.heard, self.ticks = heard, ticks

    def forget_evidence(self) -> None:
        """Let the process start and vote whatever it has lost, once its peers accept its next run. Raises OSError."""
        self.mark(owner=0, flushes=0)
        if self.ticks:
            self.partners.save({})
        self.save(self.heard, self.ticks and self.ticks | {0: self.ticks.get(0, 0) + _TICKS_FORGIVEN})

    def probe(self) -> None:
        """Write the own count again and sync it, to measure the disk. The log's next flush will report any error."""
        with suppress(OSError):
            with self._writing:
                self._write(_record(self.owner, _OWN, self._flushes))
            if (file := self._file) is not None:
                file.sync()

    def close(self) -> None:
        """Close the file."""
        file, self._file = self._file, None
        if file is not None:
            file.close()

    def _write(self, data: bytes) -> None:
        if self._disk is not None:
            self._file = self._file or self._disk.open(f"{self._folder}/{FILE_NAME}", create=True)
            self._file.write_at(0, data)


class Attester:
    """Owns a process's `RollCall`, and saves its counts in the file. `executor` has one thread.

    The `RollCall` has the current counts in memory: the own in `flushes`, and each peer's (run, count) in `heard`. It
    calls `_lost` when a peer proves that this process has lost data. `with_room` runs a write that needs disk space.
    """

    def __init__(
        self,
        owner: int,
        run: int,
        flushes: int,
        counts: FlushCounts,
        executor: BlockingExecutor,
        with_room: Callable[[Callable[[], None]], None] = lambda write: write(),
    ) -> None:
        self.roll_call = RollCall(run, flushes, dict(counts.heard), self._lost)
        self.roll_call.heard_ticks = dict(counts.ticks)
        self.roll_call.ticks = self.roll_call.heard_ticks.pop(0, 0)
        self.out: OutVoters = dict(counts.partners.saved or {})
        """The voters that are out. `record_out` changes it."""
        self.has_lost_partners = counts.partners.saved is None and self.roll_call.ticks > 0
        """Whether the start has found no record of who is out, although one precedes the first tick."""
        self.is_ticking = False
        """Whether to count ticks and store who is out. The host sets it once the cluster's feature level allows."""
        self._with_room = with_room
        self._saving = asyncio.Lock()
        self._has_out_changed = asyncio.Event()
        self.has_heard_votes = False
        """Whether the next flush must save the counts, because it may rest on a vote that its sender could forget."""
        self.mark = partial(counts.mark, owner)
        """Writes the own count. Call it on the log's thread after each flush."""
        self.probe = counts.probe
        self._counts = counts
        self._executor = executor
        self._saved_flushes = flushes
        self._evidence = ""
        self._proved = asyncio.Event()

    def hear(self, peer: int, counts: bytes) -> bool:
        """Process a peer's flush counts and ticks, and return whether its message may be used."""
        if is_accepted := self.roll_call.hear(peer, counts):
            self.roll_call.hear_ticks(peer, counts)
        return is_accepted

    def record_out(self, partition: int, out: frozenset[int]) -> bool:
        """Store soon who is out in this partition, and return whether that is a change."""
        before = self.out.pop(partition, frozenset())
        if out:
            self.out[partition] = out
        if out != before:
            self._has_out_changed.set()
        return out != before

    async def save(self, *, ticks_by: int = 0) -> bool:
        """Save who is out and the counts, if changed. Returns False after an error; the next call tries again."""
        async with self._saving:
            roll_call, counts = self.roll_call, self._counts
            flushes, own_ticks = roll_call.flushes, roll_call.ticks + ticks_by
            if not await self._save_out():  # ticks that hide an old copy must not outlive its distrust
                own_ticks = counts.ticks.get(0, 0)
            ticks = {0: own_ticks, **roll_call.heard_ticks} if own_ticks or roll_call.heard_ticks else {}
            if flushes != self._saved_flushes or roll_call.heard != counts.heard or ticks != counts.ticks:
                try:
                    await self._executor.run(partial(counts.save, dict(roll_call.heard), ticks))
                except OSError:
                    return False
                self._saved_flushes = flushes
                roll_call.ticks = max(roll_call.ticks, own_ticks)
            return True

    async def _save_out(self) -> bool:
        """Store who is out, unless that is done or not allowed yet. Returns False after an error."""
        file = self._counts.partners
        if self.out != file.saved and (self.is_ticking or self.roll_call.ticks):
            try:
                await self._executor.run(partial(self._with_room, partial(file.save, dict(self.out))))
            except OSError:
                return False
        return True

    async def save_votes(self) -> None:
        """Save the counts for a flush. A periodic save does not replace this, because no flush waits for it."""
        self.has_heard_votes = False
        if not await self.save():
            self.has_heard_votes = True

    async def run_saving(self) -> None:
        """Tick and save until cancelled. A change of who is out is saved at once."""
        while True:
            await wait_at_most(self._has_out_changed, SAVE_SECONDS)
            self._has_out_changed.clear()
            await self.save(ticks_by=int(self.is_ticking and bool(self.roll_call.answered)))

    async def loss(self) -> str:
        """Wait until a loss is proved, record that for later starts, and return the evidence."""
        await self._proved.wait()
        await self.forbid_starts()
        return self._evidence

    async def forbid_starts(self, count: int = FORGOTTEN) -> None:
        """Store a count that no log reaches, so that later starts on this disk fail even if no peer is running."""
        await self._executor.run(partial(self.mark, count))
        self._saved_flushes = count  # differs from the real count, so `save` does not skip the sync
        await self.save()

    def _lost(self, evidence: str) -> None:
        self._evidence = evidence
        self._proved.set()


def _record(id_: int, run: int, count: int, kind: int = 0) -> bytes:
    fields = _FIELDS.pack(id_, run, count, kind)
    return fields + crc32(fields).to_bytes(4, "little")
