"""Decides blocks of sorted rows on the leader of a partition that is being filled.

A bulk load sends many rows in one request, a *block*. Its *source* is the base table's partition that backfills a
global index, or 0 for the job that fills a table. `PartitionMachine.decide` passes each block on to `BlockWrites`.

A block may arrive twice, or long after its sender was replaced. So each source has a *fence* here, the highest number
that a block of it has carried, and a block with a lower one is refused. Blocks with the same fence have distinct keys,
so their order does not matter. Fences are named rows, which the children of a split inherit.
"""

import struct
from bisect import bisect
from contextlib import closing
from typing import Final

from trizone.cluster.blocks.rows import decode_rows
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.capacity import write_units
from trizone.dynamo.keys import next_key
from trizone.storagenode.state.commands.blocks import BlockCommand, encode_block
from trizone.storagenode.state.in_flight import InFlight
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.writes.decisions import Answer, Propose
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows, WriteBatch

RANGE_ROWS_PER_KEY, RANGE_ROWS_SPARE, RANGE_BYTES = 2, 16, 1 << 20
"""The limits of reading a range instead of looking up each key."""

_NUMBER = struct.Struct("<Q")
_FENCE: Final = b"fence %d"
_STORED: Final = storage_pb2.WriteReply()
_FENCED: Final = storage_pb2.WriteReply(is_fenced=True)


class BlockWrites:
    """Turns blocks into log entries. Tracks each source's fence, also in entries that are *in flight* (not applied)."""

    def __init__(self, store: StoreRows, items: Items) -> None:
        self._store = store
        self._items = items
        self._in_flight: InFlight[int, int] = items.in_flight.new_map()

    def decide(self, block: storage_pb2.Block, wall_ms: int, position: int) -> Propose | Answer:
        """Evaluate a block for the entry at `position`. Raises CorruptItem and StoreBroken."""
        raised_at, fence = self._in_flight.get(block.source) or (0, self._applied_fence(block.source))
        if block.fence < fence:
            return Answer(_FENCED, raised_at)  # sent once the entry that raised the fence is committed; 0: at once
        # A block without a first key has no rows, and only raises the fence.
        command = self._stage(block, wall_ms, position) if block.first_key else BlockCommand(block.source, block.fence)
        self._in_flight.put(block.source, position, block.fence)
        return Propose(encode_block(command), _STORED)

    def _stage(self, block: storage_pb2.Block, wall_ms: int, position: int) -> BlockCommand:
        """Put the block's rows in flight, and return its command."""
        items, rows = self._items, decode_rows(block.rows)  # each is (key, size, JSON body)
        keys, sizes = [row[0] for row in rows], [row[1] for row in rows]
        old_sizes = self._old_sizes(keys)
        stamp = items.clock.next_stamp(wall_ms)
        # An item's header is (flags, origin region, size, stamp, position).
        stored = [codec.encode(key, body, (0, 0, size, stamp, position)) for key, size, body in rows]
        items.put_rows_in_flight(keys, stored, position)
        if block.source:  # a backfill consumes the index's capacity, and a table's job consumes none
            for key, units in zip(keys, map(write_units, old_sizes, sizes), strict=True):
                items.meter.count_index_row(key, units)
        return BlockCommand(block.source, block.fence, keys, stored, old_sizes, stamp, sum(sizes))

    def _old_sizes(self, keys: list[bytes]) -> list[int]:
        """Return the size of the row that each of these sorted keys has, or 0.

        Proving that a key is absent costs as much as reading several rows. So it reads the keys' whole range instead,
        unless that has many other rows.
        """
        if not self._items.has_any_in_flight(keys):
            sizes = self._sizes_in_range(keys)
            if sizes is not None:
                return [sizes.get(key, 0) for key in keys]
        return [self._items.current(key)[0].size for key in keys]

    def _sizes_in_range(self, keys: list[bytes]) -> dict[bytes, int] | None:
        """Return the sizes of the rows from the first key to the last, or None as soon as they outnumber the keys."""
        sizes: dict[bytes, int] = {}
        read_bytes = 0
        with closing(self._store.scan(keys[0], next_key(keys[-1]))) as found:
            for key, stored in found:
                sizes[key] = codec.opened(key, stored)[0]  # verifies the row, and returns (size, body)
                read_bytes += len(stored)
                # `bisect` counts the wanted keys that the scan has passed so far.
                if len(sizes) > RANGE_ROWS_PER_KEY * bisect(keys, key) + RANGE_ROWS_SPARE or read_bytes > RANGE_BYTES:
                    return None
        return sizes

    def _applied_fence(self, source: int) -> int:
        value = self._store.meta(_FENCE % source)
        return 0 if value is None else int(_NUMBER.unpack(value)[0])


def save_fence(command: BlockCommand, batch: WriteBatch) -> None:
    """Add the fence of an entry to `batch`."""
    batch.meta[_FENCE % command.source] = _NUMBER.pack(command.fence)


def expect_block(block: storage_pb2.Block, probe: RowProbe) -> None:
    """Tell the probe which rows deciding a block reads. Most blocks have none in their range."""
    start, end = block.first_key, next_key(block.last_key)
    with closing(probe.rehearsal.scan(start, end)) as found:
        if next(found, None) is not None:
            # Rehearsing `_sizes_in_range` would repeat its scan after each fetch, so this expects the longest one.
            keys = [row[0] for row in decode_rows(block.rows)]
            rows_max = RANGE_ROWS_PER_KEY * len(keys) + RANGE_ROWS_SPARE + 1
            probe.expect_range(RowRange(*layout.row_range(start, end), rows_max, RANGE_BYTES + RANGE_BYTES // 4))
            probe.expect_rows(layout.ITEM, keys)
