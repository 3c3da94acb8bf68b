"""The readers of a partition's change rows and their cursors. Only log entries change this applied state.

A *reader* is a global index, another region, the archive or a stream, and its *cursor* is the log position up to which
it needs no more rows. A new index or region also needs the existing items. That backfill, or *fill*, advances by TOUCH
log entries.

`ChangeReaders` is immutable. While entries are applied, its methods return the new state, and add the same change to
the metadata rows of a write batch, where None deletes a row. `load_readers` reads those rows back.

A table without readers has no change rows. A reader starts after the entry that added it. Streams are readers too;
their cursors advance as records expire.

The child of a split inherits each cursor and backfill, but no change row. The cursor lies before the child's first
entry, and stays there until the reader has finished the parent.
"""

import struct
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import Final, NamedTuple

from trizone.dynamo.regions import receiving_regions
from trizone.dynamo.table import Table
from trizone.storagenode.state.changes import stream_ranges
from trizone.storagenode.state.changes.stream_ranges import StreamRanges, load_ranges
from trizone.storagenode.state.commands.indexes import DONE, LOADING, ReadCommand, TouchCommand
from trizone.storagenode.state.lineage import Lineage, load_lineage
from trizone.storagenode.storage.store import StoreRows, WriteBatch

INDEX: Final = "index"
REGION: Final = "region"
STREAM: Final = "stream"
ARCHIVE: Final = "archive"
ARCHIVE_READER: Final = b"archive 0"

_POSITION = struct.Struct("<Q")
_FILL = struct.Struct("<BQ")
_READER: Final = b"reader "
_CUT: Final = b"cut off "
_REGION_FILL: Final = 1 << 63
_FILL_NAME: Final = b"fill "


def index_reader(table: int) -> bytes:
    """The name of the reader that feeds a global index, by the id of the index's table."""
    return b"index %d" % table


def region_reader(number: int) -> bytes:
    """The name of a region's reader, by region number."""
    return b"region %d" % number


def region_fill(number: int) -> int:
    """A region's backfill id. Indexes use their table id, which never collides with it."""
    return _REGION_FILL | number


class TableReader(NamedTuple):
    """A reader as its table's schema names it.

    `id` is the index's table id, the region's number or the stream's label. Only the first two have a backfill.
    """

    kind: str
    id: str
    fill_id: int | None = None

    @property
    def name(self) -> bytes:
        """The reader's name in log entries and stores."""
        return f"{self.kind} {self.id}".encode()


def table_readers(table: Table, cut_off: Collection[int] = ()) -> list[TableReader]:
    """Everything that follows the table's new changes, except the regions with the numbers `cut_off`."""
    regions = [replica.number for replica in receiving_regions(table) if replica.number not in cut_off]
    return [
        *(TableReader(INDEX, str(index.table), index.table) for index in table.derived_indexes),
        *(TableReader(REGION, str(number), region_fill(number)) for number in regions),
        *([TableReader(ARCHIVE, "0")] if table.archived else []),
        *(TableReader(STREAM, stream.label) for stream in table.open_streams),
    ]


class Fill(NamedTuple):
    """The backfill progress of a global index or a region."""

    done: bool
    position: int
    """The position of the last TOUCH entry. After the final one, an index that has read up to here is complete."""
    through: bytes = b""
    """The last row key scanned. For a region, the full store key of the last item or tombstone."""
    is_loading: bool = False
    """Whether that entry began a bulk load of sorted blocks, some of which may still reach the index."""


class ChangeSpan(NamedTuple):
    """The log positions of a partition's own changes.

    They lie above `start`, where it was split from `parent`, and below `end`, where it was sealed at the time `end_ms`.
    Each is 0 if there was no such split.
    """

    parent: int = 0
    start: int = 0
    end: int = 0
    end_ms: int = 0

    @classmethod
    def of(cls, lineage: Lineage) -> ChangeSpan:
        """The span of a partition with this lineage."""
        birth, seal = lineage.birth, lineage.seal
        span = cls() if birth is None else cls(birth.parent, birth.position)
        return span if seal is None else span._replace(end=seal.position, end_ms=seal.wall_ms)


class Reader(NamedTuple):
    """A `TableReader` in one partition. It needs no change row up to `position`."""

    kind: str
    id: str
    position: int
    fill: Fill | None = None

    @property
    def name(self) -> bytes:
        """The reader's name in log entries and stores."""
        return TableReader(self.kind, self.id).name


@dataclass(frozen=True)
class ChangeReaders:
    """The state of all readers of a partition.

    `positions`: each reader's cursor; it needs no change row up to there. `fills`: backfills by index table id or
    `region_fill`. `streams`: by label, including ended ones that are still readable. `cut_off`: the numbers of regions
    that fell too far behind, for which nothing is retained. `listed`: the readers that have `positions`.
    """

    positions: Mapping[bytes, int] = field(default_factory=dict)
    fills: Mapping[int, Fill] = field(default_factory=dict)
    streams: StreamRanges = field(default_factory=dict)
    cut_off: frozenset[int] = frozenset()
    span: ChangeSpan = field(default_factory=ChangeSpan)
    listed: tuple[TableReader, ...] = field(default=(), compare=False)
    follows: bool = field(init=False, compare=False)
    """Whether new writes need change rows."""
    are_urgent: bool = field(init=False, compare=False)
    """Whether the leader should apply each entry at once, because a region, a backfill or a split's children wait.

    A complete index does not count, since a read of it asks for the writes that it needs.
    """

    def __post_init__(self) -> None:
        streamed = any(not stream.end for stream in self.streams.values())  # an open stream's end is 0
        object.__setattr__(self, "follows", bool(self.positions) or streamed)
        is_urgent = any(id_ >= _REGION_FILL or not fill.done for id_, fill in self.fills.items())
        object.__setattr__(self, "are_urgent", is_urgent or bool(self.positions and self.span.end))

    def __bool__(self) -> bool:
        """Return whether there is any reader."""
        return bool(self.positions or self.streams)

    @property
    def all(self) -> list[Reader]:
        """Every reader, including the streams."""
        readers = [Reader(STREAM, label, known.trimmed) for label, known in self.streams.items()]
        for each in self.listed:
            fill = None if each.fill_id is None else self.fills[each.fill_id]
            readers.append(Reader(each.kind, each.id, self.positions[each.name], fill))
        return readers

    @property
    def needs_items(self) -> bool:
        """Whether a backfill step is unconfirmed. It names only keys, so a sealed partition must keep its items."""
        return any(each.fill is not None and each.position < each.fill.position for each in self.all)

    @property
    def drained(self) -> bool:
        """Whether the partition is sealed and no reader needs it any more.

        A region that was cut off counts until its refill begins, because only this partition knows of the gap.
        """
        return bool(self.span.end) and not self.cut_off and (not self or self.passed >= self.span.end)

    @property
    def passed(self) -> int:
        """Change rows up to here have been read by all."""
        kept = (stream.trimmed for stream in self.streams.values())
        return min((*self.positions.values(), *kept), default=0)

    def with_schema(self, table: Table, position: int, batch: WriteBatch, *, first: bool) -> ChangeReaders:
        """The readers after the schema entry at `position`: new ones start there, and unlisted ones are removed.

        `first`: this is the partition's first schema.
        """
        cut_off = self.cut_off & {replica.number for replica in receiving_regions(table)}
        readers = table_readers(table, cut_off)
        listed = _with_cursors(readers)
        positions = {each.name: self.positions.get(each.name, position) for each in listed}
        # An index created with its table needs no backfill. Nor does a region that a comparison refills.
        compared = {region_fill(replica.number) for replica in table.replicas if replica.link.generation}
        fill_ids = [each.fill_id for each in listed if each.fill_id is not None]
        fills = {id_: self.fills.get(id_, Fill(first or id_ in compared, position)) for id_ in fill_ids}
        for name in positions.keys() ^ self.positions.keys():  # the added and the removed readers
            batch.meta[_READER + name] = _POSITION.pack(positions[name]) if name in positions else None
        for fill in fills.keys() ^ self.fills.keys():
            batch.meta[_fill_name(fill)] = _encode_fill(fills[fill]) if fill in fills else None
        for number in self.cut_off - cut_off:
            batch.meta[_CUT + b"%d" % number] = None
        current = [each.id for each in readers if each.kind == STREAM and not self.span.end]
        streams = stream_ranges.without_ended_destinations(self.streams, table, batch)
        streams = stream_ranges.with_current(streams, current, position, batch)
        return ChangeReaders(positions, fills, streams, cut_off, self.span, listed)

    def sealed(self, lineage: Lineage, batch: WriteBatch) -> ChangeReaders:
        """Return the state after the partition was sealed: its streams end there."""
        span = ChangeSpan.of(lineage)
        return replace(self, span=span, streams=stream_ranges.with_current(self.streams, (), span.end, batch))

    def without_region(self, number: int, batch: WriteBatch) -> ChangeReaders:
        """Return the state after a region was cut off, without its cursor and its backfill."""
        name, fill = region_reader(number), region_fill(number)
        if name not in self.positions:
            return self
        batch.meta[_READER + name] = None
        batch.meta[_fill_name(fill)] = None
        batch.meta[_CUT + b"%d" % number] = b""
        return ChangeReaders(
            {reader: position for reader, position in self.positions.items() if reader != name},
            {other: state for other, state in self.fills.items() if other != fill},
            self.streams,
            self.cut_off | {number},
            self.span,
            tuple(each for each in self.listed if each.name != name),
        )

    def read(self, command: ReadCommand, batch: WriteBatch) -> ChangeReaders:
        """The state with advanced cursors. Removed readers are ignored."""
        positions = dict(self.positions)
        for name, position in command.positions.items():
            if name in positions and position > positions[name]:
                positions[name] = position
                batch.meta[_READER + name] = _POSITION.pack(position)
        streams = stream_ranges.trimmed(self.streams, command.positions, batch)
        return replace(self, positions=positions, streams=streams)

    def touched(self, command: TouchCommand, position: int, batch: WriteBatch) -> ChangeReaders:
        """The state after the backfill entry at `position`."""
        if command.index not in self.fills:
            return self
        fill = Fill(command.done, position, command.through, command.is_loading)
        batch.meta[_fill_name(command.index)] = _encode_fill(fill)
        return replace(self, fills={**self.fills, command.index: fill})


def load_readers(store: StoreRows, table: Table | None) -> ChangeReaders:
    """The applied state's readers; `table` is the schema."""
    streams, span = load_ranges(store), ChangeSpan.of(load_lineage(store))
    if table is None or not (table_readers(table) or streams or any(span)):  # a span of zeros means no split
        return NO_READERS
    numbers = [replica.number for replica in receiving_regions(table)]
    cut_off = frozenset(number for number in numbers if store.meta(_CUT + b"%d" % number) is not None)
    listed = _with_cursors(table_readers(table, cut_off))
    positions = {each.name: _POSITION.unpack(_present(store.meta(_READER + each.name)))[0] for each in listed}
    fills = {id_: _decode_fill(_present(store.meta(_fill_name(id_)))) for _, _, id_ in listed if id_ is not None}
    return ChangeReaders(positions, fills, streams, cut_off, span, listed)


def _with_cursors(readers: list[TableReader]) -> tuple[TableReader, ...]:
    """Return the readers other than streams. Those are tracked in `streams`, which also keeps them after they end."""
    return tuple(each for each in readers if each.kind != STREAM)


NO_READERS: Final = ChangeReaders(MappingProxyType({}), MappingProxyType({}), MappingProxyType({}))


def _fill_name(index: int) -> bytes:
    return _FILL_NAME + b"%d" % index


def _encode_fill(fill: Fill) -> bytes:
    return _FILL.pack(LOADING if fill.is_loading else fill.done, fill.position) + fill.through


def _decode_fill(value: bytes) -> Fill:
    stage, position = _FILL.unpack_from(value)
    return Fill(stage == DONE, position, value[_FILL.size :], stage == LOADING)


def _present(value: bytes | None) -> bytes:
    assert value is not None, "a reader's row is written with the schema that names it"
    return value
