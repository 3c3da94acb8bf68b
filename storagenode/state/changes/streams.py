"""Records of a table's stream, read from the change rows of one partition.

A record is one change row. It is identified by the log position and its number within that entry, which are the same
under any leader. Writes that change nothing have no record, and neither has a `Touch` row, which drives a backfill.

A stream (`StreamRange`) and each of its shards cover the log positions between `first` and `end`, where an `end` of 0
means still open. Records up to `trimmed` have expired.

`serving/reads.py` calls `begin`, and then `read_slice` until the reply is complete. A request asks for one of these:
- With `list_shards`: up to that many shards, and the last record of each closed one if `with_last_records`.
- With `since_ms`: only the position of the first record written at or after that time.
- Otherwise: up to `limit` records, or with a limit of 0 only the shard's bounds.
"""

from collections.abc import Iterator
from contextlib import closing
from itertools import islice
from typing import Final

import orjson

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.change import Change, ChangeRow, Touch, decode_change
from trizone.dynamo.codec import stamp_milliseconds
from trizone.dynamo.expressions.stored_values import AttributePicker, dump_encoded, json_list
from trizone.dynamo.item import item_size
from trizone.dynamo.table import Table, TableStream
from trizone.storagenode.state.changes.stream_expiry import last_expired
from trizone.storagenode.state.changes.stream_ranges import StreamRange, StreamRanges
from trizone.storagenode.state.changes.stream_shards import find_shard, newest_shard, shards_from
from trizone.storagenode.state.clock_history import load_history
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows

SLICE_ROWS: Final = 128
SLICE_BYTES: Final = 512 << 10
"""Limits on the change rows read in one go: about a millisecond."""
SLICE_SHARDS: Final = 2
"""Shards whose last record is searched in one go."""
UNCHANGED_ENTRIES_MAX: Final = 256
"""How many entries that changed nothing the search for a shard's last record passes, which bounds its time."""

_OLD: Final = ("OLD_IMAGE", "NEW_AND_OLD_IMAGES")
_NEW: Final = ("NEW_IMAGE", "NEW_AND_OLD_IMAGES")

_INSERT: Final = storage_pb2.StreamRecord.INSERT
_MODIFY: Final = storage_pb2.StreamRecord.MODIFY
_REMOVE: Final = storage_pb2.StreamRecord.REMOVE

type _Recorded = tuple[bytes, Change, bytes, bytes]
"""A row's key, its change, and the JSON of the old and the new item."""


def begin(
    store: StoreRows, request: storage_pb2.ReadStream, table: Table, ranges: StreamRanges
) -> storage_pb2.StreamReply:
    """Return the shard's bounds and where reading begins, or the list of shards. Raises CorruptItem."""
    applied = store.applied().position
    known = ranges.get(request.label)
    reply = storage_pb2.StreamReply(applied=applied)
    reply.expired_position, reply.expired_number = last_expired(store, request.label, known)
    if known is None or stream_of(table, request.label) is None:
        reply.next_position = applied + 1
        return reply
    reply.known, reply.first, reply.end, reply.trimmed = True, known.first, known.end, known.trimmed
    if request.list_shards:
        reply.rolled_over = bool(newest_shard(store, request.label))
        for each in shards_from(store, request.label, known, request.shard, request.list_shards):
            reply.shards.add(**each._asdict())
        return reply
    shard = find_shard(store, request.label, known, request.shard)
    if shard is None:
        reply.no_shard = True
        return reply
    reply.first, reply.end = shard.first, shard.end
    low, high = max(known.trimmed, shard.first) + 1, shard.end or applied + 1
    if request.since_ms:
        now_ms = max(request.since_ms, stamp_milliseconds(store.applied().stamp))
        reply.next_position = place_of_time(store, low, high, request.since_ms, now_ms)
    elif request.position < low:
        reply.next_position = low
    else:
        reply.next_position, reply.next_number = request.position, request.number
    return reply


def read_slice(
    store: StoreRows,
    request: storage_pb2.ReadStream,
    table: Table,
    ranges: StreamRanges,
    reply: storage_pb2.StreamReply,
) -> bool:
    """Add a slice of records to the result of `begin`. Returns whether it is complete. Raises CorruptItem."""
    known, stream = ranges.get(request.label), stream_of(table, request.label)
    if request.with_last_records and known is not None:
        waiting = [each for each in reply.shards if each.end and not each.HasField("last_position")]
        for each in waiting[:SLICE_SHARDS]:
            each.last_position, each.last_number = last_record(store, each.first, each.end, known.trimmed)
        return len(waiting) <= SLICE_SHARDS
    if not request.limit or request.since_ms or known is None or stream is None:
        return True
    shard = find_shard(store, request.label, known, request.shard)  # it may have closed since the last slice
    # A trim since the last slice may have taken the next rows. The reader learns of that with its next request.
    if shard is None or reply.next_position <= known.trimmed:
        return True
    high = shard.end or store.applied().position + 1
    if (start := layout.change_key(reply.next_position, reply.next_number)) >= layout.change_key(high):
        return True
    with closing(store.rows(start, layout.change_key(high))) as rows:
        changes, last_key = _take_changes(rows, request.limit - len(reply.records))
        is_last = next(rows, None) is None
    if not _add_records(changes, table, stream, request.max_bytes, reply):
        return True
    is_full = len(reply.records) >= request.limit
    if is_last and not is_full:
        reply.next_position, reply.next_number = high, 0
    else:
        position, number = layout.change_place(last_key)
        reply.next_position, reply.next_number = position, number + 1
    return is_last or is_full


def _take_changes(rows: Iterator[tuple[bytes, bytes]], count_max: int) -> tuple[list[_Recorded], bytes]:
    """Read a slice of rows. Return up to `count_max` changes that have a record, and the key of the last row read."""
    changes: list[_Recorded] = []
    key, room = b"", SLICE_BYTES
    for key, row in islice(rows, SLICE_ROWS):
        change = decode_change(row)
        if images := _images(change):
            changes.append((key, change, *images))  # type: ignore[arg-type]
        room -= len(row)
        if room <= 0 or len(changes) == count_max:
            break
    return changes, key


def _add_records(
    changes: list[_Recorded], table: Table, stream: TableStream, max_bytes: int, reply: storage_pb2.StreamReply
) -> bool:
    """Add the changes' records to the reply. Returns False if `max_bytes` ends it, and then sets where to go on."""
    all_keys = _keys_of([new or old for _, _, old, new in changes], table)
    shows_old, shows_new = stream.view in _OLD, stream.view in _NEW
    add, total = reply.records.add, reply.records_bytes
    for (key, change, old, new), (keys, keys_size) in zip(changes, all_keys, strict=True):
        position, number = layout.change_place(key)
        old_image, new_image = old if shows_old else b"", new if shows_new else b""
        total += len(keys) + len(old_image) + len(new_image)
        if total > max_bytes and reply.records:
            reply.next_position, reply.next_number = position, number
            return False
        flags, new_size, stamp = codec.summary_of(change.after)
        add(
            position=position,
            number=number,
            event=_REMOVE if not new else _MODIFY if old else _INSERT,
            keys=keys,
            old_image=old_image,
            new_image=new_image,
            time_ms=stamp_milliseconds(change.taken or stamp),
            by_service=bool(flags & codec.WRITTEN_BY_SERVICE),
            size=keys_size + (new_size if new_image else 0) + (codec.size_of(change.before) if old_image else 0),
        )
        if total >= max_bytes:
            reply.next_position, reply.next_number = position, number + 1
            return False
    reply.records_bytes = total
    return True


def _keys_of(bodies: list[bytes], table: Table) -> Iterator[tuple[bytes, int]]:
    """Return the JSON and the size of each item's key attributes."""
    keys = list(map(dump_encoded, AttributePicker(table.keys.attributes).pick(bodies)))
    return zip(keys, map(item_size, orjson.loads(json_list(keys))), strict=True)


def expect_slice(request: storage_pb2.ReadStream, reply: storage_pb2.StreamReply, probe: RowProbe) -> None:
    """Tell the probe which change rows `read_slice` will read. Each has both images, and a record may have one."""
    low, high = layout.change_key(reply.next_position, reply.next_number), layout.prefix_end(layout.CHANGE)
    probe.expect_range(RowRange(low, high, min(request.limit, SLICE_ROWS) + 1, 4 * request.max_bytes))


def place_of_time(store: StoreRows, low: int, high: int, time_ms: int, now_ms: int) -> int:
    """The first position from `low` that is past all changes made before `time_ms`; at most `high`.

    This is a binary search: `ages_from` corrects a change's time for clocks that were set back, so that times rise with
    positions. If any change precedes the result, one is directly before it. Raises CorruptItem.
    """
    history = load_history(store)
    while low < high:
        middle = (low + high) // 2
        found = _first_change(store, middle, high)
        if found is None or history.ages_from(*found, now_ms) >= time_ms:
            high = middle
        else:
            low = found[0] + 1
    return low


def last_record(store: StoreRows, first: int, end: int, trimmed: int) -> tuple[int, int]:
    """Return the position and number of the last record above `first` and below `end`. Raises CorruptItem.

    The position is `first` if there never was one, and `end` if it is trimmed or too far back.
    """
    low = max(first, trimmed) + 1
    place, unsearched_below = search_last_record(store, low, end, UNCHANGED_ENTRIES_MAX)
    return place or (first if unsearched_below <= low and trimmed <= first else end, 0)


def search_last_record(store: StoreRows, low: int, high: int, entries: int) -> tuple[tuple[int, int] | None, int]:
    """Search back for the last record from `low` and below `high`, through the rows of so many `entries`.

    Return its position and number or None, and the `high` with which the search goes on. That is `low` once it is over.
    Raises CorruptItem.
    """
    for _ in range(entries):
        if (position := _last_position_with_rows(store, low, high)) is None:
            return None, low
        with closing(store.rows(layout.change_key(position), layout.change_key(position + 1))) as rows:
            if keys := [key for key, row in rows if _images(decode_change(row))]:
                return layout.change_place(keys[-1]), low
        high = position
    return None, high


def _last_position_with_rows(store: StoreRows, low: int, high: int) -> int | None:
    """Return the last position with a change row, from `low` and below `high`, or None.

    Change rows can only be read forward. So this searches back from `high` in growing steps, and then by halves.
    """
    found, step = None, 1
    while low < high:
        middle = max(high - step, (low + high) // 2)
        with closing(store.rows(layout.change_key(middle), layout.change_key(high))) as rows:
            row = next(rows, None)
        if row is None:
            high, step = middle, 2 * step
        else:
            found = layout.change_place(row[0])[0]
            low = found + 1
    return found


def _images(change: ChangeRow) -> tuple[bytes, bytes] | None:
    """Return the old and the new JSON, or None if the row has no record. Equal items have equal canonical bytes."""
    if not isinstance(change, Change):
        return None
    old, new = change.before[codec.HEADER_SIZE :], change.after[codec.HEADER_SIZE :]
    return None if old == new else (old, new)


def trimmed_before(store: StoreRows, known: StreamRange, time_ms: int, now_ms: int, *, keep: bool = False) -> int:
    """The trim position that removes records written before `time_ms`; 0 if there are none.

    An ended stream that would have no record left is trimmed to its very end, which makes the partition forget it.
    `keep` prevents that. Raises CorruptItem.
    """
    low, high = known.trimmed + 1, known.end or store.applied().position + 1
    place = place_of_time(store, low, high, time_ms, now_ms)
    if known.end and not keep and _first_change(store, place, known.end) is None:
        return known.end
    return place - 1 if place > low else 0


def has_changes(store: StoreRows, low: int, high: int) -> bool:
    """Whether a change stands at `low` or above, and below `high`. Raises CorruptItem."""
    return low < high and _first_change(store, low, high) is not None


def stream_of(table: Table, label: str) -> TableStream | None:
    """The table's stream of this label."""
    return next((stream for stream in table.stored_streams if stream.label == label), None)


def _first_change(store: StoreRows, low: int, high: int) -> tuple[int, int] | None:
    """Position and time, in milliseconds, of the first change in this range."""
    with closing(store.rows(layout.change_key(low), layout.change_key(high))) as rows:
        for key, row in rows:
            change = decode_change(row)
            if not isinstance(change, Touch):
                return layout.change_place(key)[0], stamp_milliseconds(change.clock)
    return None
