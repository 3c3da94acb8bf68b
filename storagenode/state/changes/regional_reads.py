"""Reads for outbound replication: ordered changes, a region's progress, and the checksums and rows of a range.

A global table's replicator asks for these through `feeds/regions.py` and `feeds/region_feed.py`. All are pure functions
of the applied state. A region is given by its `number` within the table.

A *change row* is either a `Change`, an item before and after a write, or a `Touch`, which lists existing items to
backfill a new region or index. A *store key* is one byte for the kind of row, followed by the item's row key.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing
from hashlib import blake2b
from itertools import islice
from typing import Final, NamedTuple

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.change import Change, Touch, decode_change
from trizone.dynamo.codec import stamp_milliseconds
from trizone.dynamo.keys import next_key, prefix_end
from trizone.dynamo.regions import OWN, region_of
from trizone.dynamo.table import Table
from trizone.storagenode.state.changes.readers import ChangeReaders, region_fill, region_reader
from trizone.storagenode.state.changes.slices import ChangeSlice
from trizone.storagenode.state.clock_history import load_history
from trizone.storagenode.state.commands.indexes import encode_touch
from trizone.storagenode.state.commands.regions import Tombstone
from trizone.storagenode.state.commands.transactions import Mark
from trizone.storagenode.state.region_roll_call import RegionRollCall
from trizone.storagenode.state.transactions.prepare_stamps import LATE_MS, last_late_commit
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows

SLICE_ITEMS: Final = 128
SLICE_BYTES: Final = 512 << 10
"""Item and byte limits of a slice. The changes of one position are never split."""
FILL_ITEMS: Final = 128
FILL_BYTES: Final = 512 << 10
"""Limits of one backfill entry for a region. A larger item gets its own entry."""
DIGEST_ITEMS: Final = 512
LOOK_ROWS: Final = 1_000
"""Maximum change rows scanned to measure a region's backlog."""
TOMBSTONE_ROWS: Final = 1_000
"""Tombstones scanned per slice: a few milliseconds."""
TOMBSTONES_GONE: Final = 256
"""Maximum tombstones deleted by one entry."""
_MODULUS: Final = 1 << 128
_COMMIT_LAG: Final = codec.make_stamp(LATE_MS, 0)

Row = storage_pb2.RegionalRow


class Slice(NamedTuple):
    """Ordered changes for a region. With earlier slices, they cover everything up to `next`."""

    rows: list[Row]
    next: int
    more: bool


def rows_for(store: StoreRows, table: Table, number: int, changes: ChangeSlice) -> Slice:
    """A slice's local changes and backfilled items for the region with this number. Raises CorruptItem."""
    found: list[Row] = []
    size = last = 0
    for position, change in changes.rows:
        if size >= SLICE_BYTES and position != last:
            return Slice(found, last, True)
        if isinstance(change, Change):
            rows = [_changed_row(table, change, position)] if _is_own(change.after) else []
        else:
            rows = list(_touched(store, table, number, change, position))
        found += rows
        size += sum(len(row.body) for row in rows)
        last = position
    return Slice(found, changes.through, changes.more)


def _is_own(stored: bytes) -> bool:
    """Return whether this region made the write, rather than received it. An expiry has the origin of its item."""
    header = codec.header_of(stored)
    return header.origin == OWN or bool(header.flags & codec.WRITTEN_BY_SERVICE)


def _changed_row(table: Table, change: Change, position: int) -> Row:
    row = _wire_row(table, change.key, change.after, position)
    if change.taken > row.stamp:
        row.clock = change.taken
    return row


def _touched(store: StoreRows, table: Table, number: int, touch: Touch, position: int) -> Iterator[Row]:
    """The current state of a backfill entry's items, whichever region wrote them."""
    if touch.index_table != region_fill(number):  # it backfills an index or another region
        return
    for key in touch.keys:
        stored = store.get(key) or store.row(layout.tombstone_key(key))
        if stored is not None:
            yield _wire_row(table, key, stored, position)


def _wire_row(table: Table, key: bytes, stored: bytes, position: int) -> Row:
    codec.verify(key, stored)
    header = codec.header_of(stored)
    return Row(
        key=key,
        body=codec.body_of(stored),
        deleted=bool(header.flags & codec.TOMBSTONE),
        size=header.size,
        stamp=header.stamp,
        region=region_of(table, header.origin),
        position=position,
    )


def next_fill(store: StoreRows, number: int, through: bytes) -> bytes:
    """A region's next backfill entry after `through`: items first, then tombstones."""
    keys: list[bytes] = []
    size, last, done = 0, through, True
    start = through + b"\0" if through else layout.ITEM
    with closing(store.rows(start, layout.prefix_end(layout.TOMBSTONE))) as rows:
        for key, value in rows:
            if keys and (len(keys) >= FILL_ITEMS or size + len(value) > FILL_BYTES):
                done = False
                break
            keys.append(key[1:])
            size += len(value)
            last = key
    return encode_touch(region_fill(number), keys, last, done=done)


def is_filled(readers: ChangeReaders, number: int, taken: int) -> bool:
    """Whether the backfill is complete for a region that has acknowledged this position."""
    fill = readers.fills.get(region_fill(number))
    return fill is not None and fill.done and taken >= fill.position


def state_of(
    store: StoreRows, readers: ChangeReaders, marks: Iterable[Mark], number: int, taken: int = 0
) -> storage_pb2.RegionReply:
    """Return the progress of a region that has acknowledged the log position `taken`. Raises CorruptItem.

    The reply's `waiting` counts the changes that the region may lack. `settled` is the stamp up to which it has
    everything that was or will be written here, or 0 if this partition cannot tell. A transaction counts from its
    prepare on. An expiry counts from when it is made, because its tombstone overrules only the item that it removes.
    """
    applied, cursor = store.applied(), max(taken, readers.positions.get(region_reader(number), 0))
    reply = storage_pb2.RegionReply(
        cursor=cursor,
        applied=applied.position,
        clock=applied.stamp,
        filled=is_filled(readers, number, cursor),
        cut_off=number in readers.cut_off,
        tombstones=_has_tombstones(store),
    )
    if region_reader(number) not in readers.positions:
        return reply
    settled = min((applied.stamp, *(mark.stamp - 1 for mark in marks)))
    highest = 0
    with closing(store.rows(layout.change_key(cursor + 1), layout.prefix_end(layout.CHANGE))) as rows:
        for _, value in islice(rows, LOOK_ROWS):
            change = decode_change(value)
            if isinstance(change, Touch):
                reply.waiting += change.index_table == region_fill(number)
                continue
            header = codec.header_of(change.after)
            dated = change.clock if header.flags & codec.WRITTEN_BY_SERVICE else min(header.stamp, change.clock)
            if _is_own(change.after):
                reply.waiting_since_ms = reply.waiting_since_ms or stamp_milliseconds(change.clock)
                reply.waiting += 1
                settled = min(settled, dated - 1)
            highest = max(highest, dated)
        if next(rows, None) is not None:  # too many to scan: estimate the count, and vouch only for stamps seen
            reply.waiting = max(reply.waiting, applied.position - cursor)
            # A commit among the others may have an earlier stamp, but only a late one by much.
            settled = 0 if last_late_commit(store) > cursor else max(0, min(settled, highest) - _COMMIT_LAG)
    # A rewind is a log entry that has set the partition's clock back.
    for rewind in load_history(store).rewinds if reply.waiting else ():
        if rewind.position > cursor:  # the first change that waits no longer has the lowest stamp
            settled = min(settled, codec.make_stamp(rewind.to_ms, 0))
    # `span.start` and `span.end` are the positions of the splits that created and sealed this partition, or 0.
    # A child does not know the parent's backlog, and a sealed parent does not know its children's.
    speaks_for_range = readers.positions[region_reader(number)] >= readers.span.start and not readers.span.end
    reply.settled = settled if reply.filled and speaks_for_range else 0
    return reply


def expect_state(readers: ChangeReaders, number: int, taken: int, probe: RowProbe) -> None:
    """Tell the probe which rows `state_of` will read."""
    _has_tombstones(probe.rehearsal)
    if (position := readers.positions.get(region_reader(number))) is not None:
        low, high = layout.change_key(max(taken, position) + 1), layout.prefix_end(layout.CHANGE)
        probe.expect_range(RowRange(low, high, LOOK_ROWS + 1, 32 * SLICE_BYTES))


def _has_tombstones(store: StoreRows) -> bool:
    with closing(store.rows(layout.TOMBSTONE, layout.prefix_end(layout.TOMBSTONE))) as rows:
        return next(rows, None) is not None


def oldest_change_ms(store: StoreRows, after: int, now_ms: int) -> int:
    """Return when the first change above a position was made here or received from another region.

    The time is in milliseconds since the epoch, and 0 if there is no such change. Raises CorruptItem.
    """
    with closing(store.rows(layout.change_key(after + 1), layout.prefix_end(layout.CHANGE))) as rows:
        for key, value in rows:
            change = decode_change(value)
            if isinstance(change, Change):
                position, _ = layout.change_place(key)
                return load_history(store).ages_from(position, stamp_milliseconds(change.clock), now_ms)
    return 0


def old_tombstones(
    store: StoreRows, through: bytes, stamp: int, numbers: frozenset[int] | None, position: int = 0
) -> tuple[list[Tombstone], bytes]:
    """Scan the tombstones after a store key for those up to a stamp.

    Also returns the key to resume after, which is empty at the end. `numbers` restricts the originating regions; None
    allows all. An expiry reaches every region whatever its origin, so it is exempt. Tombstones that were written after
    `position` stay, unless that is 0.
    """
    found: list[Tombstone] = []
    start, looked, last = through + b"\0" if through else layout.TOMBSTONE, 0, b""
    with closing(store.rows(start, layout.prefix_end(layout.TOMBSTONE))) as rows:
        for key, stored in rows:
            if looked >= TOMBSTONE_ROWS or len(found) >= TOMBSTONES_GONE:
                return found, last
            header = codec.header_of(stored)
            is_covered = header.stamp <= stamp and not 0 < position < header.position
            is_expiry = header.flags & (codec.WRITTEN_BY_SERVICE | codec.EXPIRED_ELSEWHERE)
            if is_covered and (numbers is None or header.origin in numbers or is_expiry):
                found.append(Tombstone(key[1:], header.stamp))
            looked, last = looked + 1, key
    return found, b""


# --- comparing ---


def digest_of(store: StoreRows, table: Table, request: storage_pb2.Digest) -> storage_pb2.DigestReply:
    """The sum of the hashes of the next items, or tombstones, of a range. Raises CorruptItem."""
    total = items = size = 0
    after = b""
    with closing(store.rows(*_bounds(request))) as rows:
        for key, stored in rows:
            if items >= DIGEST_ITEMS:
                break
            after = key[1:]
            codec.verify(after, stored)
            total += _hash_of(table, after, stored)
            items, size = items + 1, size + len(key) + len(stored)
        else:
            after = b""  # the range is finished, so there is no key to resume after
    return storage_pb2.DigestReply(sum=(total % _MODULUS).to_bytes(16, "big"), items=items, after=after, size=size)


def _hash_of(table: Table, key: bytes, stored: bytes) -> int:
    """Hash the parts of an item that are equal in all regions: its key, last write's version and attributes."""
    header = codec.header_of(stored)
    region = region_of(table, header.origin).encode()
    digest = blake2b(len(key).to_bytes(2, "big") + key + header.stamp.to_bytes(8, "big"), digest_size=16)
    digest.update(len(region).to_bytes(2, "big") + region)
    digest.update(codec.body_of(stored))
    return int.from_bytes(digest.digest(), "big")


def range_of(
    store: StoreRows, table: Table, request: storage_pb2.ReadRange, now_ms: int, roll_call: RegionRollCall | None = None
) -> storage_pb2.RangeReply:
    """The next items, or tombstones, of a range, with the receipts that `roll_call` knows. Raises CorruptItem."""
    reply = storage_pb2.RangeReply(read_ms=now_ms)
    size = 0
    with closing(store.rows(*_bounds(request))) as rows:
        for key, stored in rows:
            if len(reply.rows) >= SLICE_ITEMS or size >= SLICE_BYTES:
                reply.after = reply.rows[-1].key
                break
            row = _wire_row(table, key[1:], stored, 0)
            header = codec.header_of(stored)
            # A restored region repeats a commit at a new position, although the first one may have been received.
            has_receipt = header.origin == OWN and not header.flags & codec.COMMITTED_LATE
            if roll_call is not None and request.number and has_receipt:
                row.receipt = roll_call.receipt(request.number, row.key, header.position)
            reply.rows.append(row)
            size += len(stored)
    return reply


def expect_compared(request: storage_pb2.Digest | storage_pb2.ReadRange, probe: RowProbe) -> None:
    """Tell the probe which rows `digest_of` or `range_of` will read."""
    if isinstance(request, storage_pb2.Digest):
        probe.expect_range(RowRange(*_bounds(request), DIGEST_ITEMS + 1, 32 * SLICE_BYTES))
    else:
        probe.expect_range(RowRange(*_bounds(request), SLICE_ITEMS + 1, 2 * SLICE_BYTES))


def _bounds(request: storage_pb2.Digest | storage_pb2.ReadRange) -> tuple[bytes, bytes]:
    """Return the first store key to read, and the first beyond the range."""
    prefix = layout.TOMBSTONE if request.tombstones else layout.ITEM
    start = next_key(request.after) if request.after else request.low
    end = _end(request.high)
    return prefix + start, prefix + end if end else layout.prefix_end(prefix)


def _end(high: bytes) -> bytes:
    """The first row key beyond all those whose hash is at most `high`; empty: there is none."""
    return b"" if high == b"\xff" * len(high) else prefix_end(high)
