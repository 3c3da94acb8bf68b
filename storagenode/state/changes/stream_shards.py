"""Where a partition's stream is cut into shards. Part of the applied state, so all leaders and routers agree.

A shard is named by the time at which it opened, in milliseconds; a stream's first shard is 0. A SHARDS entry closes the
open shard at its own position and opens the child there. A stream that never rolled over has no rows here. The
first shard after a split has a time too, and its parent is a shard of the partition that has split.

A stream is identified by its *label*. Its `StreamRange` (`known`) has the log positions at which it began and ended;
`end` is 0 while it is enabled. *Named rows* are the store's metadata, and None in `batch.meta` deletes one. Below,
numbers in brackets are sizes in bytes.

* Named row "shard LABEL " and the shard (8, big endian): its parent (8) and the position at which it opened (8).
* Named row "open shard LABEL": the newest shard (8).
* SHARDS entry, after one byte each of format version and command: the shard to open (8; 0: none), its parent (8), the
  length of the label (1), the label, then the shards that have expired (8 each).
"""

import struct
from collections.abc import Generator
from contextlib import closing
from dataclasses import dataclass
from itertools import chain, islice, pairwise
from typing import Final, NamedTuple

from trizone.storagenode.state.changes.stream_ranges import StreamRange, StreamRanges
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

SHARDS: Final = 50
FIRST: Final = 0
SHARD_ROW: Final = b"shard "
NEWEST_ROW: Final = b"open shard "

_FORMAT_VERSION = 1
_HEAD = struct.Struct("<BBQQB")
_ROW = struct.Struct("<QQ")
_SHARD = struct.Struct("<Q")
_LAST = (1 << 64) - 1


class Shard(NamedTuple):
    """A shard whose records lie above the log position `first` and below `end`; `end` is 0 while it is open."""

    shard: int
    parent: int
    first: int
    end: int


@dataclass(frozen=True, slots=True)
class ShardsCommand:
    """Opens a shard as the child of the open one, unless `opened` is 0, and removes expired shards."""

    label: str
    opened: int
    parent: int
    expired: tuple[int, ...] = ()


def encode_shards(command: ShardsCommand) -> bytes:
    """The payload of a SHARDS entry."""
    label = command.label.encode()
    head = _HEAD.pack(_FORMAT_VERSION, SHARDS, command.opened, command.parent, len(label))
    return b"".join((head, label, *map(_SHARD.pack, command.expired)))


def decode_shards(payload: bytes) -> ShardsCommand:
    """Decode the payload of a SHARDS entry."""
    _, _, opened, parent, length = _HEAD.unpack_from(payload)
    at = _HEAD.size + length
    expired = tuple(shard for (shard,) in _SHARD.iter_unpack(payload[at:]))
    return ShardsCommand(payload[_HEAD.size : at].decode(), opened, parent, expired)


def apply(command: ShardsCommand, position: int, ranges: StreamRanges, store: StoreRows, batch: WriteBatch) -> None:
    """Apply the entry at `position`. It opens nothing if the stream has ended or the parent is closed already."""
    label = command.label
    known = ranges.get(label)
    if known is None:
        return
    # An earlier entry of this batch may have opened a shard that the store does not have yet.
    newest = opened_in(batch, label) or newest_shard(store, label)
    if command.opened > newest == command.parent and not known.end:
        if newest == FIRST:  # the first shard gets its row only now, at the first rollover
            batch.meta[_name(label, FIRST)] = _ROW.pack(FIRST, known.first)
        open_shard(label, command.opened, newest, position, batch)
    for shard in command.expired:
        batch.meta[_name(label, shard)] = None


def open_shard(label: str, shard: int, parent: int, position: int, batch: WriteBatch) -> None:
    """Open a shard at `position`."""
    batch.meta[_name(label, shard)] = _ROW.pack(parent, position)
    batch.meta[_newest_name(label)] = _SHARD.pack(shard)


def opened_in(batch: WriteBatch, label: str) -> int:
    """The newest shard that the batch writes; `FIRST` if there is none."""
    value = batch.meta.get(_newest_name(label))
    return FIRST if value is None else int(_SHARD.unpack(value)[0])


def remove_all(label: str, store: StoreRows, batch: WriteBatch) -> None:
    """Remove the rows of a stream that is gone."""
    if opened_in(batch, label) or newest_shard(store, label):  # a stream with only shard 0 has no rows
        stored = [_name(label, shard) for shard, _, _ in _rows(store, label, FIRST)]
        pending = [name for name in batch.meta if _name(label, FIRST) <= name < _name(label, _LAST)]
        batch.meta.update(dict.fromkeys((*stored, *pending, _newest_name(label))))


def newest_shard(store: StoreRows, label: str) -> int:
    """The shard that is open, or was when the stream ended."""
    value = store.meta(_newest_name(label))
    return FIRST if value is None else int(_SHARD.unpack(value)[0])


def shards_from(store: StoreRows, label: str, known: StreamRange, start: int, limit: int) -> list[Shard]:
    """Up to `limit` shards that opened at `start` or later, oldest first.

    A shard has expired once a change of a later one has, even if its row is still there.
    """
    with closing(stored_shards(store, label, known, start)) as shards:
        return list(islice((each for each in shards if not _has_expired(each, known)), limit))


def find_shard(store: StoreRows, label: str, known: StreamRange, shard: int) -> Shard | None:
    """The shard, unless it has expired or never existed."""
    with closing(stored_shards(store, label, known, shard)) as shards:
        found = next(shards, None)
    return None if found is None or found.shard != shard or _has_expired(found, known) else found


def stored_shards(store: StoreRows, label: str, known: StreamRange, start: int) -> Generator[Shard]:
    """Yield the shards that opened at `start` or later, including expired ones that no entry has removed yet."""
    if newest_shard(store, label) == FIRST:
        if start == FIRST:
            yield Shard(FIRST, FIRST, known.first, known.end)
        return
    with closing(_rows(store, label, start)) as rows:
        # A shard ends where the next one opens, and the last one with the stream.
        for row, (_, _, end) in pairwise(chain(rows, [(_LAST, _LAST, known.end)])):
            yield Shard(*row, end)


def _has_expired(shard: Shard, known: StreamRange) -> bool:
    return 0 < shard.end <= known.trimmed


def _rows(store: StoreRows, label: str, start: int) -> Generator[tuple[int, int, int]]:
    """Yield (shard, parent, opening position) of the stored shards from `start` on."""
    low, high = layout.meta_key(_name(label, start)), layout.meta_key(_name(label, _LAST))
    with closing(store.rows(low, high)) as rows:
        for key, value in rows:
            parent, first = _ROW.unpack(value)
            yield int.from_bytes(key[-8:], "big"), parent, first


def _name(label: str, shard: int) -> bytes:
    return SHARD_ROW + b"%b %b" % (label.encode(), shard.to_bytes(8, "big"))


def _newest_name(label: str) -> bytes:
    return NEWEST_ROW + label.encode()
