"""Runs Query and Scan over one partition or one of its local indexes, in slices that keep the event loop responsive.

The caller creates a `PartitionPage`, calls `run_slice` until that returns True, and then builds the reply with
`reply_of`. Writes may be applied between two slices. A `RowHistory` stands in for the store while an injected fault
makes reads stale.

Index entries change atomically with their items, so index reads are as consistent as table reads.
"""

import sys
from contextlib import closing
from dataclasses import dataclass, field
from itertools import islice

import orjson

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.capacity import READ_UNIT_SIZE, read_units
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.expressions.lazy_item import view_of
from trizone.dynamo.expressions.prefilter import prefilter
from trizone.dynamo.expressions.projection import projector_of
from trizone.dynamo.indexes import charged_size
from trizone.dynamo.keys import next_key, row_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, dump, load
from trizone.storagenode.state.stale_reads import RowHistory
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows

SLICE_ROWS = 64
SLICE_BYTES = 64 * 1024
"""Row and byte limits of a slice: about 0.3 ms without a filter. Counting instead of timing keeps runs repeatable."""
STORED_SLICE_BYTES = 4 * SLICE_BYTES
"""What a slice may take in the store, where items are JSON."""


@dataclass(slots=True)
class PartitionPage:
    """One page of results from one partition, accumulated over several slices.

    `scanned_count` and `size` cover all rows that were read, and `count` those that passed the filter. `more` says that
    a limit ended the page, so rows may follow `last_key`. `last_body` is the last row read, from the table or, if
    `index` is not 0, from the local index with that number.

    If an index lacks attributes that the request needs, whole items are *fetched* from the table. They are charged
    separately and excluded from `size`, but count towards the page limit.

    If the page `counts_vectors`, `charged_size` is `size` with each indexed vector counted by its dimensions.
    """

    items: list[bytes] = field(default_factory=list)
    count: int = 0
    scanned_count: int = 0
    size: int = 0
    last_key: bytes = b""
    last_body: bytes = b""
    more: bool = False
    fetched_units: int = 0
    fetched_size: int = 0
    index: int = 0
    counts_vectors: bool = False
    charged_size: int = 0

    @property
    def rows(self) -> bytes:
        """The items as JSON, separated by commas."""
        return b",".join(self.items)


class _RowEvaluator:
    """Applies a request's fetch, filter and projection to each row, and adds the results to the page."""

    def __init__(
        self, store: StoreRows | RowHistory, request: storage_pb2.Query, page: PartitionPage, schema: Table
    ) -> None:
        self._store = store
        self._page = page
        self._schema = schema
        self._fetch = request.fetch
        self._count_only = request.count_only
        self._condition = tree.decode_condition(request.filter) if request.filter else None
        self._project = projector_of(request.projection) if request.projection else None
        self._decodes = self._condition is not None or self._project is not None or page.counts_vectors
        self._values: list[AttributeValue] = orjson.loads(request.values) if request.values else []
        self._may_pass = None
        if self._condition is not None and not page.counts_vectors:
            self._may_pass = prefilter(self._condition, self._values)

    def add(self, body: bytes, size: int) -> int:
        """Add the row to the page if it passes the filter. It is decoded only for a filter, a projection or vectors.

        Returns the size of the item that was fetched for it, or 0. Raises CorruptItem.
        """
        page, fetched = self._page, 0
        if self._fetch:
            size, body = self._fetch_item(body)
            fetched = self._charge_fetch(body, size)
        if self._decodes:
            if self._may_pass is not None and not self._may_pass(body, size):
                return fetched
            item = view_of(body, size)
            if page.counts_vectors:
                page.charged_size += charged_size(self._schema, item, size)
            if self._condition is not None and not holds(self._condition, item, self._values):
                return fetched
            if self._project is not None:
                body = self._project(item)
        page.count += 1
        if not self._count_only:
            page.items.append(body)
        return fetched

    def _fetch_item(self, entry: bytes) -> tuple[int, bytes]:
        """Return the size and JSON of an index entry's whole item."""
        key = row_key(self._schema.keys, self._schema.attribute_types, load(entry))
        stored = self._store.get(key)
        if stored is None:
            raise codec.CorruptItem("an entry of a local index stands for no item")
        return codec.opened(key, stored)

    def _charge_fetch(self, body: bytes, size: int) -> int:
        """Charge the page for a fetched item, and return its size rounded up to 4 KB."""
        if self._schema.vector_indexes:
            size = charged_size(self._schema, view_of(body, size), size)
        units = int(read_units(size, consistent=True))
        self._page.fetched_units += units
        self._page.fetched_size += units * READ_UNIT_SIZE
        return units * READ_UNIT_SIZE


def run_slice(store: StoreRows | RowHistory, request: storage_pb2.Query, page: PartitionPage, schema: Table) -> bool:
    """Evaluate the next rows of `request` into `page`, and return whether the page is finished. Raises CorruptItem.

    Rows are scanned one by one, and `codec.opened` verifies each one's checksum, which covers its key. A
    store has a faster bulk read for unmodified rows, `read_page`, which stops by the same rule as the loop: after
    `rows_max` rows, or with the row that reaches the slice's byte limit.
    """
    start, end = _remaining_range(request, page)
    page.index = request.index
    prefix = layout.index_key(request.index, b"") if request.index else b""  # as an entry's checksum has it
    # Without any of these options, rows go into the page as they are stored.
    is_verbatim = not (
        request.filter or request.projection or request.fetch or request.count_only or page.counts_vectors
    )
    evaluator = None if is_verbatim else _RowEvaluator(store, request, page, schema)
    opened, items = codec.opened, page.items
    used = page.size + page.fetched_size  # the bytes that count towards the page's limit
    page_used_max = request.max_bytes or sys.maxsize  # the row that exceeds it is the last of the page
    slice_used_max = min(used + SLICE_BYTES, page_used_max + 1)  # the slice stops when `used` reaches it
    rows_max = min(request.limit - page.scanned_count, SLICE_ROWS) if request.limit else SLICE_ROWS
    rows, slice_size, finished = 0, 0, True
    last_key, last_body = page.last_key, page.last_body
    if is_verbatim and not isinstance(store, RowHistory):
        low, high = layout.row_range(start, end, request.index)
        key, bodies, slice_size = store.read_page(low, high, rows_max, slice_used_max - used, reverse=request.reverse)
        if rows := len(bodies):
            last_key, last_body = key[len(layout.row_prefix(request.index)) :], bodies[-1]
            items += bodies
            used += slice_size
    else:
        with closing(store.scan(start, end, reverse=request.reverse, index=request.index)) as found:
            for key, stored in found:
                size, body = opened(prefix + key, stored)
                last_key, last_body = key, body
                rows += 1
                slice_size += size
                used += size
                if evaluator is None:
                    items.append(body)
                else:
                    used += evaluator.add(body, size)
                if rows == rows_max or used >= slice_used_max:
                    break
    if rows and (rows == rows_max or used >= slice_used_max):
        # The slice stopped before the range's end. That ends the page only if one of the page's own limits is reached.
        finished = page.more = used > page_used_max or page.scanned_count + rows == request.limit
    if is_verbatim:  # otherwise the evaluator has counted
        page.count += rows
    page.scanned_count += rows
    page.size += slice_size
    page.last_key, page.last_body = last_key, last_body
    return finished


def expect_slice(request: storage_pb2.Query, page: PartitionPage, schema: Table, probe: RowProbe) -> None:
    """Tell the probe which rows the next slice will read."""
    start, end = _remaining_range(request, page)
    rows_left = request.limit - page.scanned_count if request.limit else sys.maxsize
    rows = min(rows_left, SLICE_ROWS)
    if not request.fetch:
        low, high = layout.row_range(start, end, request.index)
        probe.expect_range(RowRange(low, high, rows, STORED_SLICE_BYTES, request.reverse, rows_left > rows))
        return
    with closing(probe.rehearsal.scan(start, end, reverse=request.reverse, index=request.index)) as found:
        entries = [load(codec.body_of(stored)) for _, stored in islice(found, min(rows, SLICE_BYTES // READ_UNIT_SIZE))]
    probe.expect_rows(layout.ITEM, [row_key(schema.keys, schema.attribute_types, entry) for entry in entries])


def _remaining_range(request: storage_pb2.Query, page: PartitionPage) -> tuple[bytes, bytes]:
    """Return the start and the exclusive end of the keys that are left to read. An empty end is unbounded."""
    after = page.last_key or request.after
    if not after:
        return request.start, request.end
    if request.reverse:
        return request.start, min(request.end, after) if request.end else after
    return max(request.start, next_key(after)), request.end


def reply_of(page: PartitionPage, schema: Table) -> storage_pb2.QueryReply:
    """Return the finished page's counts and last evaluated key. Its items are sent separately (`Responder.query`)."""
    reply = storage_pb2.QueryReply(
        count=page.count,
        scanned_count=page.scanned_count,
        size=page.size,
        charged_size=page.charged_size,
        fetched_units=page.fetched_units,
    )
    if page.more:
        item = view_of(page.last_body)
        reply.last_key = page.last_key
        names = schema.paging_attributes  # a tuple, so `+=` leaves the schema alone
        if page.index:
            names += schema.local_indexes[page.index - 1].keys.attributes
        reply.last_key_attributes = dump({name: item[name] for name in names})
    return reply
