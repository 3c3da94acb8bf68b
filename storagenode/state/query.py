"""Runs Query and Scan over one partition or one of its local indexes, in slices that keep the event loop responsive.

The caller creates a `PartitionPage`, calls `run_slice` until that returns True, and then builds the reply with
`reply_of`. Writes may be applied between two slices. A `RowHistory` stands in for the store while an injected fault
makes reads stale.

A slice's rows are read, filtered and projected in bulk. A costly filter takes further calls of `run_slice`, which
work on the rows that were read and do not use the store.

Index entries change atomically with their items, so index reads are as consistent as table reads.
"""

import sys
from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass, field
from itertools import islice

import orjson

from trizone.cluster.runtime.steps import Steps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.capacity import READ_UNIT_SIZE, read_units
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.lazy_item import view_of
from trizone.dynamo.expressions.projection import Projector, projector_of
from trizone.dynamo.indexes import charged_size
from trizone.dynamo.keys import next_key, row_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import dump, load
from trizone.storagenode.state.filters import ItemFilter
from trizone.storagenode.state.stale_reads import RowHistory
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows

SLICE_ROWS = 128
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
    is_read: bool = False
    """No further slice belongs to the page."""
    selection: _Selection | None = field(default=None, compare=False)

    @property
    def rows(self) -> bytes:
        """The items as JSON, separated by commas."""
        return b",".join(self.items)

    @property
    def held_bytes(self) -> int:
        """The JSON that the page keeps in memory."""
        return sum(map(len, self.items)) + len(self.last_body) + (self.selection.held_bytes if self.selection else 0)


class _Selection:
    """Applies a request's filter and projection to one slice after another. `steps` is the unfinished work on one."""

    def __init__(self, request: storage_pb2.Query) -> None:
        self._filter = None
        if request.filter:
            self._filter = ItemFilter(tree.decode_condition(request.filter), orjson.loads(request.values or b"[]"))
        self._project = projector_of(request.projection) if request.projection and not request.count_only else None
        self.steps: Steps[list[bytes]] | None = None
        self.held_bytes = 0

    def begin(self, bodies: list[bytes], size: int) -> None:
        """Take a slice's items, and the sum of their sizes."""
        self.steps = _selected(bodies, size, self._filter, self._project)  # a method would make a reference cycle
        self.held_bytes = sum(map(len, bodies))

    def step(self) -> list[bytes] | None:
        """Do one step of the work, and return the slice's results if that was the last."""
        assert self.steps is not None
        try:
            next(self.steps)
        except StopIteration as end:
            self.steps, self.held_bytes = None, 0
            selected: list[bytes] = end.value
            return selected
        return None


def _selected(
    bodies: list[bytes], size: int, item_filter: ItemFilter | None, project: Projector | None
) -> Steps[list[bytes]]:
    if item_filter is not None:
        bodies = yield from item_filter.passing(bodies, size)
    if project is None:
        return bodies
    if sum(map(len, bodies)) > STORED_SLICE_BYTES:  # one item of very many values, which was enough work to read
        yield
    return project(bodies)


def run_slice(store: StoreRows | RowHistory, request: storage_pb2.Query, page: PartitionPage, schema: Table) -> bool:
    """Evaluate the next rows of `request` into `page`, and return whether the page is finished. Raises CorruptItem."""
    if page.selection is None and (request.filter or request.projection):
        page.selection = _Selection(request)
    selection = page.selection
    bodies: list[bytes] | None
    if selection is None:
        bodies, _ = _read_slice(store, request, page, schema)
    else:
        if selection.steps is None:
            selection.begin(*_read_slice(store, request, page, schema))
        if (bodies := selection.step()) is None:
            return False
    page.count += len(bodies)
    if not request.count_only:
        page.items += bodies
    return page.is_read


def _read_slice(
    store: StoreRows | RowHistory, request: storage_pb2.Query, page: PartitionPage, schema: Table
) -> tuple[list[bytes], int]:
    """Read the next rows, and charge the page for them. Return their items' JSON and the sum of their sizes.

    A slice ends after `rows_max` rows, or with the row that reaches its byte limit.
    """
    start, end = _remaining_range(request, page)
    index = page.index = request.index
    used = page.size + page.fetched_size  # the bytes that count towards the page's limit
    page_used_max = request.max_bytes or sys.maxsize  # the row that exceeds it is the last of the page
    room = min(SLICE_BYTES, page_used_max + 1 - used)
    rows_max = min(request.limit - page.scanned_count, SLICE_ROWS) if request.limit else SLICE_ROWS
    if request.fetch:
        with closing(store.scan(start, end, reverse=request.reverse, index=index)) as entries:
            bodies, size = _fetch_items(store, islice(entries, rows_max), room, page, schema)
    else:
        low, high = layout.row_range(start, end, index)
        key, bodies, size = store.read_page(low, high, rows_max, room, reverse=request.reverse)
        if bodies:
            page.last_key, page.last_body = key[len(layout.row_prefix(index)) :], bodies[-1]
            page.size += size
        if page.counts_vectors:
            page.charged_size += size + _vectors_surcharge(bodies, schema)
    page.scanned_count += len(bodies)
    now_used = page.size + page.fetched_size
    if len(bodies) == rows_max or now_used - used >= room:
        # The slice stopped before the range's end. That ends the page only if one of the page's own limits is reached.
        page.is_read = page.more = now_used > page_used_max or page.scanned_count == request.limit
    else:
        page.is_read = True
    return bodies, size


def _fetch_items(
    store: StoreRows | RowHistory, entries: Iterable[tuple[bytes, bytes]], room: int, page: PartitionPage, schema: Table
) -> tuple[list[bytes], int]:
    """Return the JSON and total size of the whole items of index entries, until they have used up the room.

    The page is charged for each entry, and for its item rounded up to 4 KB.
    """
    prefix = layout.index_key(page.index, b"")  # as an entry's checksum has it
    bodies, total = [], 0
    for entry_key, stored_entry in entries:
        entry_size, entry = codec.opened(prefix + entry_key, stored_entry)
        key = row_key(schema.keys, schema.attribute_types, view_of(entry, entry_size))
        if (stored := store.get(key)) is None:
            raise codec.CorruptItem("an entry of a local index stands for no item")
        size, body = codec.opened(key, stored)
        bodies.append(body)
        total += size
        if schema.vector_indexes:
            size += _vectors_surcharge([body], schema)
        units = int(read_units(size, consistent=True))
        page.last_key, page.last_body = entry_key, entry
        page.size += entry_size
        page.fetched_units += units
        page.fetched_size += units * READ_UNIT_SIZE
        room -= entry_size + units * READ_UNIT_SIZE
        if room <= 0:
            break
    return bodies, total


def _vectors_surcharge(bodies: list[bytes], schema: Table) -> int:
    """Return the bytes that the items' indexed vectors count beyond their size. It may be negative."""
    return sum([charged_size(schema, view_of(body), 0) for body in bodies])


def expect_slice(request: storage_pb2.Query, page: PartitionPage, schema: Table, probe: RowProbe) -> None:
    """Tell the probe which rows the next slice will read."""
    if page.selection is not None and page.selection.steps is not None:
        return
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
