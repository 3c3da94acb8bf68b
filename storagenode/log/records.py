"""Records: what a batch of the node's log is made of.

A record is a header of 32 bytes, little-endian, and a payload:

    length u32 | type u8 | entry kind u8 | 0 u16 | partition u64 | a u64 | b u64 | payload

| type             | a          | b        | payload            |
| ENTRY            | epoch      | position | the entry's bytes  |
| HARD_STATE       | epoch      | vote     |                    |
| PARTITION_OPENED | replica    | 0        |                    |
| PARTITION_DROPPED| replica    | 0        |                    |
| SNAPSHOT         | epoch      | position |                    |
| INCARNATION      | number     | 0        |  (partition is 0)  |
| RESTARTED        | epoch      | position |                    |
| MEMBERSHIP_AT    | replica    | position | opaque to the log  |

INCARNATION counts the node's starts.

MEMBERSHIP_AT holds the partition's set of replicas as of a position; 0 stands for the set that it began with. It voids
any membership that was recorded at or after that position. An ENTRY of the kind "membership" has the same effect at its
own position.

SNAPSHOT: a durable checkpoint on this node covers the log up to there. RESTARTED: one was brought from another node,
and the local log diverged from it, so the log restarts after that position.

A sequence of ENTRY records is also how entries travel between nodes (`Append.entries`), so that a follower can put the
bytes that it received into its log as they are. Checksums are the business of what carries records: a batch of the log
(`frames.py`), or the connection. A number here never changes its meaning, and 3 stays unused.
"""

import struct
from collections.abc import Sequence
from typing import Final

from trizone.replication.messages import Entry

ENTRY: Final = 1
HARD_STATE: Final = 2
PARTITION_OPENED: Final = 4
PARTITION_DROPPED: Final = 5
SNAPSHOT: Final = 6
INCARNATION: Final = 7
RESTARTED: Final = 8
MEMBERSHIP_AT: Final = 9

HEADER: Final = struct.Struct("<IBBHQQQ")
HEADER_BYTES: Final = HEADER.size

_pack = HEADER.pack
_unpack_from = HEADER.unpack_from


def frame_record(record_type: int, partition: int, a: int, b: int, payload: bytes = b"") -> bytes:
    """One record of any type but ENTRY; `a` and `b` as in the table above."""
    return _pack(len(payload), record_type, 0, 0, partition, a, b) + payload


def frame_entries(partition: int, entries: Sequence[Entry]) -> bytes:
    """Entries of one partition as a sequence of ENTRY records, for the log and for the wire."""
    parts: list[bytes] = []
    add = parts.append
    for entry in entries:
        payload = entry.payload
        add(_pack(len(payload), ENTRY, entry.kind, 0, partition, entry.epoch, entry.position))
        add(payload)
    return b"".join(parts)


def parse_entries(data: bytes, partition: int | None = None) -> tuple[Entry, ...]:
    """The entries framed in `data`. Raises ValueError unless it is whole ENTRY records, of `partition` if given."""
    entries: list[Entry] = []
    add = entries.append
    offset, end = 0, len(data)
    try:
        while offset < end:
            length, record_type, kind, zero, owner, epoch, position = _unpack_from(data, offset)
            start = offset + HEADER_BYTES
            offset = start + length
            if record_type != ENTRY or offset > end or zero or (partition is not None and owner != partition):
                raise ValueError("not a sequence of entries of the partition")
            add(Entry(epoch, position, data[start:offset], kind))
    except struct.error as error:
        raise ValueError("a record is cut short") from error
    return tuple(entries)
