"""The queue of unflushed records, and the batch that one flush writes.

`NodeLog` queues each append to the write-ahead log in two forms: the encoded bytes, a *chunk*, and a tuple with the
same content, a *put*. After the flush, the puts update the log's in-memory index without any decoding.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from trizone.replication.messages import Entry
from trizone.storagenode.log.records import frame_record

type EntryPut = tuple[int, Sequence[Entry]]
type RecordPut = tuple[int, int, int, int, bytes]
type Put = EntryPut | RecordPut
"""(partition, entries) for Raft entries, or (type, partition, a, b, payload) for any other record.

`a` and `b` are two numbers whose meaning depends on the type, such as epoch and vote (`records.py`).
"""

NOT_WRITTEN: Final = (0, 0)


class Batch(msgspec.Struct):
    """The data of one flush. The flusher only passes it from `NodeLog.take` to `write` to `written`."""

    chunks: list[bytes] = msgspec.field(default_factory=list)
    puts: list[Put] = msgspec.field(default_factory=list)
    """One for each chunk."""
    size: int = 0
    number: int = 0
    """Counts the batches of one `NodeLog` from 1, in the order in which they were taken."""
    place: tuple[int, int] = NOT_WRITTEN
    """(segment, offset of the frame), once written."""


class FlushQueue:
    """Records in order, as they arrive between flushes."""

    def __init__(self) -> None:
        self._batch = Batch()

    def __bool__(self) -> bool:
        return bool(self._batch.chunks)

    @property
    def size(self) -> int:
        """Queued bytes."""
        return self._batch.size

    def add(self, chunk: bytes, put: Put) -> None:
        """Queue a chunk of whole records."""
        batch = self._batch
        batch.chunks.append(chunk)
        batch.puts.append(put)
        batch.size += len(chunk)

    def add_record(self, record_type: int, partition: int, a: int, b: int, payload: bytes = b"") -> None:
        """Queue one record that is not an entry."""
        self.add(frame_record(record_type, partition, a, b, payload), (record_type, partition, a, b, payload))

    def take(self, size_max: int) -> Batch:
        """Dequeue the longest prefix of at most `size_max` bytes, or a single larger chunk.

        Adjacent records of one partition, other than entries, stay together even beyond that size. Opening a replica
        takes several, and a crash must never leave it half opened.
        """
        batch = self._batch
        if batch.size <= size_max:
            self._batch = Batch()
            return batch
        size, count = len(batch.chunks[0]), 1
        while count < len(batch.chunks) and (
            size + len(batch.chunks[count]) <= size_max or _belong_together(*batch.puts[count - 1 : count + 1])
        ):
            size += len(batch.chunks[count])
            count += 1
        self._batch = Batch(batch.chunks[count:], batch.puts[count:], batch.size - size)
        return Batch(batch.chunks[:count], batch.puts[:count], size)


def _belong_together(first: Put, second: Put) -> bool:
    """Return whether both are a `RecordPut`, the longer tuple, and are of the same partition."""
    return len(first) > 2 and len(second) > 2 and first[1] == second[1]
