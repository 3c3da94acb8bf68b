"""One search of one replica, in rounds over consecutive ranges of keys.

A *block* is a cached matrix of the vectors with keys from `low` up to `high`. Its `stale` keys were written since they
were loaded, and `room` is how many more rows it should take. A *round* scores some consecutive blocks.
`serving/vector_searches.py` repeats `next_round`, the round's `parts`, `take` and `end_round` until `is_done`.

On the event loop, `next_round` brings blocks up to date in short steps. Other threads score them, while writes go on.
`take` then reads the winners as they were when the round began. So each round is exact for one moment.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from itertools import islice
from math import inf
from typing import Final, NamedTuple

from trizone.cluster.key_range import KeyRange
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.table import VectorSpace
from trizone.storagenode.state.stale_reads import RowHistory
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows
from trizone.storagenode.vectors.blocks import BlockView, VectorBlock
from trizone.storagenode.vectors.cache import ReplicaBlocks, RowsBefore
from trizone.storagenode.vectors.results import Ranking
from trizone.storagenode.vectors.scoring import Rank, WantedRows, nearest

STEP_BYTES: Final = 512 << 10
ROW_BYTES_MIN: Final = 2 << 10
"""A step reads that many bytes of rows, and counts each as at least this: about a millisecond."""
COPY_SPEED: Final = 4
"""Copying a block is so many times faster than reading its rows."""
ROUND_BYTES: Final = 512 << 20
"""Other searches get the threads after so many bytes of blocks."""


class SearchRound(NamedTuple):
    """The blocks that are scored together. Only rows with a distance up to `worst` matter."""

    views: Sequence[BlockView]
    wanted: WantedRows
    worst: float
    before: RowsBefore
    """Collects the old values of the rows that are written during the round."""

    def parts(self, count: int) -> list[Callable[[], list[Rank]]]:
        """At most so many functions that score it. They may run in any threads."""
        count = min(count, len(self.views))
        return [partial(nearest, self.views[at::count], self.wanted, self.worst) for at in range(count)]


class VectorSearch:
    """A search's progress through its keys, and its best rows so far. Its methods raise CorruptItem and StoreError."""

    def __init__(self, query: storage_pb2.Query, keys: KeyRange, space: VectorSpace, blocks: ReplicaBlocks) -> None:
        search = query.search
        after = (search.after.distance, search.after.key) if search.HasField("after") else (-inf, b"")
        self.ranking = Ranking(query, space)
        self._wanted = WantedRows(search.vector, space.distance, query.limit, dict(search.filters), after)
        self._position, self._end = query.start or keys.low, query.end or keys.high
        self._space = space
        self._limit = query.limit
        self._blocks = blocks
        self._began = blocks.cache.boottime()
        self._budget = 0  # the bytes that the current step may still read

    @property
    def is_done(self) -> bool:
        """Whether all rounds have begun."""
        return self._position >= self._end

    def next_round(self, rows: StoreRows | RowHistory) -> SearchRound | None:
        """Load rows for one step. Return the next round, or None if its first block needs more steps.

        Each round must be given to `end_round`. `rows` is the store, or its past if an injected fault makes reads lag.
        """
        self._budget = STEP_BYTES
        before = RowsBefore(self._position, self._position)
        if isinstance(rows, RowHistory):  # the cache has the present, and not the past that a fault asks for
            ready = [VectorBlock(self._space, self._position)]
            before.rows.update(self._extend(ready[0], rows, self._end))
        elif not (ready := self._ready_blocks()):
            return None
        views = [block.view(self._position, self._end) for block in ready]
        self._position = before.high = ready[-1].high
        self._blocks.watching.append(before)
        return SearchRound(views, self._wanted, self.ranking.worst, before)

    def expect_round(self, probe: RowProbe) -> None:
        """Tell the probe which rows `next_round` will load: those of the first block that lacks some."""
        blocks, at, rows = self._blocks, self._position, STEP_BYTES // ROW_BYTES_MIN
        while at < self._end and (block := blocks.at(at)) is not None:
            if block.stale:
                probe.expect_rows(layout.ITEM, islice(block.stale, rows))
                return
            at = block.high
        if at < self._end:
            probe.expect_range(RowRange(*layout.row_range(at, self._end), rows + 1, 2 * STEP_BYTES))

    def expect_results(self, parts: Sequence[Sequence[Rank]], probe: RowProbe) -> None:
        """Tell the probe which rows `take` will read."""
        best = sorted(rank for part in parts for rank in part)[: self._limit]
        probe.expect_rows(layout.ITEM, [key for _, key in best])

    def take(self, round_: SearchRound, parts: Sequence[Sequence[Rank]]) -> None:
        """Add the results of a round's parts."""
        rows, store = round_.before.rows, self._blocks.store
        self.ranking.add(
            [rank for part in parts for rank in part], lambda key: rows[key] if key in rows else store.get(key)
        )

    def end_round(self, round_: SearchRound) -> None:
        """Stop saving the rows that writes replace."""
        self._blocks.watching.remove(round_.before)

    def _ready_blocks(self) -> list[VectorBlock]:
        """The consecutive blocks from the position on that need no more work, as far as this step gets."""
        blocks, ready, at, size = self._blocks, list[VectorBlock](), self._position, 0
        while at < self._end and size < ROUND_BYTES and self._budget > 0:
            if (block := blocks.at(at)) is None:
                block = VectorBlock(self._space, at)
                self._extend(block, blocks.store, blocks.free_until(block, self._end))
                blocks.add(block)
            else:
                self._refresh(block)
                self._extend(block, blocks.store, blocks.free_until(block, self._end))
            may_grow = block.room > 0 and block.high < blocks.free_until(block, self._end)
            is_kept = blocks.cache.keep(block, blocks, self._began)
            # An unfinished block waits for the next step. But one that the cache had no room for would be gone by
            # then, so it is scored as far as it is loaded, and ends the round.
            if block.stale or (is_kept and may_grow):
                break
            ready.append(block)
            at, size = block.high, size + block.size
            if not is_kept:
                break
        return ready

    def _refresh(self, block: VectorBlock) -> None:
        """Read the block's stale rows again, as far as the budget allows."""
        found: dict[bytes, bytes | None] = {}  # the new body, or None for a deleted row
        for key in block.stale:
            if self._budget <= 0:
                break
            stored = self._blocks.store.get(key)
            found[key] = None if stored is None else codec.opened(key, stored)[1]
            self._budget -= max(ROW_BYTES_MIN, len(stored or b""))
        for key in found:
            block.discard(key)
        kept = {key: body for key, body in found.items() if body}
        self._budget -= block.add(list(kept), list(kept.values())) // COPY_SPEED
        for key in found:
            del block.stale[key]

    def _extend(self, block: VectorBlock, rows: StoreRows | RowHistory, end: bytes) -> dict[bytes, bytes]:
        """Extend the block towards `end`, as far as its room and the budget allow. Return the rows that were added."""
        found: dict[bytes, bytes] = {}
        if block.high < end and (room := block.room) > 0:
            with closing(rows.scan(block.high, end)) as scanned:
                for key, stored in scanned:
                    if len(found) == room or self._budget <= 0:
                        end = key
                        break
                    found[key] = stored
                    self._budget -= max(ROW_BYTES_MIN, len(stored))
            bodies = [codec.opened(key, stored)[1] for key, stored in found.items()]
            self._budget -= block.add(list(found), bodies) // COPY_SPEED
            block.high = end
        return found
