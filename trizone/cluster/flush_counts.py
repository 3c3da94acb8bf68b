"""Stores in a file how often a process has flushed its log, and the flush counts that it has heard from its peers.

Storage nodes and auto-admin's members compare these counts in the *roll call* (`trizone/replication/roll_call.py`), to
detect a log that has lost flushed data. Each is an *attester* for the others: it remembers their counts. A *run* is the
life of a process from one start to its end.

The file is a list of 32-byte records: id u64, run u64, count u64, 4 zero bytes, CRC-32. The first is the process's own,
and has 1 in place of the run (releases up to 0.5.0: 0).
Records are overwritten in place. None crosses a sector, and a damaged one is ignored.

The own count is written after each flush of the log and before its acknowledgements, but synced only once a second. It
can therefore lag after a power cut, and is never ahead. A log that ends before it has lost its end.
"""

import asyncio
import struct
import threading
from contextlib import nullcontext, suppress
from functools import partial
from typing import Final

from trizone.cluster.runtime.disk import Disk, File
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.files import read_file
from trizone.dynamo.checksum import crc32
from trizone.replication.roll_call import Heard, RollCall

FILE_NAME: Final = "flushes"
SAVE_SECONDS: Final = 1.0
FORGOTTEN: Final = (1 << 64) - 1
"""Stored as the own count once a peer has proved that this log lost data. No log reaches it, so later starts fail."""
CONTRADICTED: Final = FORGOTTEN - 1
"""Stored in the same way if it is the peers that have lost entries which this process has committed."""

_OWN: Final = 1
_FIELDS: Final = struct.Struct("<QQQ4x")
_RECORD_BYTES: Final = _FIELDS.size + 4


class FlushCounts:
    """The file of flush counts. Without a disk, they stay in memory.

    `owner` is the id of the node or member that wrote it, and `heard` has the saved counts of its peers, by id. All
    calls block. `mark` may run during another thread's `save`.
    """

    def __init__(self, disk: Disk | None = None, folder: str = "") -> None:
        """Read the file. Raises OSError."""
        self.heard: dict[int, Heard] = {}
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
            id_, run, flushes = _FIELDS.unpack_from(content, offset)
            if not content.startswith(_record(id_, run, flushes), offset):  # it fails its checksum
                continue
            if offset:  # every record after the first is a peer's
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

    def save(self, heard: dict[int, Heard]) -> None:
        """Make the own count and the peers' counts in `heard` durable. Raises OSError."""
        others = b"".join(_record(id_, *each) for id_, each in heard.items())
        with self._writing:
            self._write(_record(self.owner, _OWN, self._flushes) + others)
        file = self._file
        if file is not None and self._disk is not None:
            file.sync()
            if not self._is_listed:
                self._disk.sync_directory(self._folder)
                self._is_listed = True
        self.heard = heard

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
    calls `_lost` when a peer proves that this process has lost data.
    """

    def __init__(self, owner: int, run: int, flushes: int, counts: FlushCounts, executor: BlockingExecutor) -> None:
        self.roll_call = RollCall(run, flushes, dict(counts.heard), self._lost)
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

    async def save(self) -> bool:
        """Save the counts, if any has changed. Returns False after an error; the next call tries again."""
        flushes = self.roll_call.flushes
        heard = self.roll_call.heard
        if flushes != self._saved_flushes or heard != self._counts.heard:
            try:
                await self._executor.run(partial(self._counts.save, dict(heard)))
            except OSError:
                return False
            self._saved_flushes = flushes
        return True

    async def save_votes(self) -> None:
        """Save the counts for a flush. A periodic save does not replace this, because no flush waits for it."""
        self.has_heard_votes = False
        if not await self.save():
            self.has_heard_votes = True

    async def run_saving(self) -> None:
        """Save the counts until cancelled."""
        while True:
            await asyncio.sleep(SAVE_SECONDS)
            await self.save()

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


def _record(id_: int, run: int, flushes: int) -> bytes:
    fields = _FIELDS.pack(id_, run, flushes)
    return fields + crc32(fields).to_bytes(4, "little")
