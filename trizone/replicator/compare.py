"""Anti-entropy: compares a table with another region's copy and repairs differences by last writer wins.

Regions compare checksums of ranges of key hashes and subdivide those that differ. For the smallest ranges they exchange
rows, and each keeps the winners; this is called *mending*. A differing range is first rechecked after a pause, because
changes in flight also cause differences. Under steady writes some remain, so only a repair of a write that replication
had delivered is logged as an error.

Checksums cover the items, but not the *tombstones* that deletes leave. A row's *stamp* is the hybrid logical timestamp
of its last write.

The replicator compares periodically, after a region has left, and for `trizone regions compare`.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from typing import Final

from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.key_range import KeyRange
from trizone.cluster.requests.call import Call, PartitionSplitError
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import HASH_SIZE
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import Table
from trizone.replicator.apply import ApplyCaller, NotInRegionError, mend, named_table
from trizone.replicator.peers import CALL_TIMEOUT_S, PeerError, PeerRegions

FIRST_RANGES: Final = 16
"""A comparison begins with this many ranges."""
CUT: Final = 16
"""A differing range is split into this many parts."""
SMALL_ITEMS: Final = 200
"""A range with at most this many items is repaired as a whole."""
RECHECK_DELAY_S: Final = 1.0
PEER_SLOWDOWN_MAX: Final = 4
"""The other region may take this many times as long for its checksums, on top of the usual timeout."""
_ALL_STAMPS: Final = 1 << 64
_HASH_COUNT: Final = 1 << 8 * HASH_SIZE
_MODULUS: Final = 1 << 128
"""Checksums are 16 bytes long, and add up modulo this."""

_Rows = Sequence[storage_pb2.RegionalRow]

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class HashRange:
    """The partition key hashes from `low` to `high`, both included, as integers."""

    low: int
    high: int

    def cut(self, parts: int) -> list[HashRange]:
        """Split the range into parts of nearly equal length."""
        size = self.high - self.low + 1
        bounds = [self.low + size * part // parts for part in range(parts + 1)]
        return [HashRange(low, high - 1) for low, high in pairwise(bounds) if low < high]

    def to_wire(self) -> regions_pb2.Range:
        return regions_pb2.Range(low=self.low.to_bytes(HASH_SIZE, "big"), high=self.high.to_bytes(HASH_SIZE, "big"))


WHOLE: Final = HashRange(0, _HASH_COUNT - 1)


@dataclass(frozen=True, slots=True)
class RangeSum:
    """The checksum of a range: the sum of its items' hashes, and the number of items."""

    sum: bytes
    items: int


@dataclass(slots=True)
class _Repair:
    """Separates real divergence from writes in flight, during one comparison.

    Replication has delivered all writes up to the stamp `delivered`. `diverged` counts those that a region lacked
    anyway.
    """

    delivered: int = _ALL_STAMPS
    diverged: int = 0

    async def mend(self, rows: _Rows, write: Callable[[_Rows], Awaitable[int]]) -> int:
        """Write the rows with `write`, which returns how many won, and return the total.

        Delivered and recent rows are written separately, since only the winners among the former count as `diverged`.
        """
        delivered_rows = [row for row in rows if row.stamp <= self.delivered]
        recent_rows = [row for row in rows if row.stamp > self.delivered]
        won = await write(delivered_rows) if delivered_rows else 0
        self.diverged += won
        return won + (await write(recent_rows) if recent_rows else 0)


class Comparer:
    """Compares this region's tables with other regions' copies, and serves the comparisons that those run."""

    def __init__(
        self,
        region: str,
        topology: Callable[[], Topology],
        requests: ApplyCaller,
        peers: PeerRegions,
        sleep: Callable[[float], Awaitable[None]],
        delivered: Callable[[Table], Awaitable[int]],
    ) -> None:
        """`delivered(table)` returns a stamp up to which every region has every write: see `Horizon.delivered`."""
        self._delivered_stamp = delivered
        self._region = region
        self._topology = topology
        self._requests = requests
        self._peers = peers
        self._sleep = sleep

    # --- requests from other regions ---

    async def serve_digest(self, request: regions_pb2.DigestRequest) -> regions_pb2.DigestReply:
        """Serve `Regions/Digest`: return the checksum of each requested range."""
        reply = regions_pb2.DigestReply()
        try:
            table = named_table(self._topology(), self._region, request.table)
            for each in request.ranges:
                found = await self._sum_here(table, each)
                reply.sums.append(found.sum)
                reply.items.append(found.items)
        except (NotInRegionError, ApiError) as error:
            return regions_pb2.DigestReply(error=str(error))
        return reply

    async def serve_rows(self, request: regions_pb2.RowsRequest) -> regions_pb2.RowsReply:
        """Serve `Regions/Rows`: return a page of a range's items or tombstones."""
        try:
            table = named_table(self._topology(), self._region, request.table)
            return await self._rows_here(table, request.range, request.after, tombstones=request.tombstones)
        except (NotInRegionError, ApiError) as error:
            return regions_pb2.RowsReply(error=str(error))

    # --- comparing ---

    async def compare(self, table: Table, region: str) -> regions_pb2.Comparison:
        """Compare with one region and repair the differences in both. Failures are reported in the result's `error`."""
        result = regions_pb2.Comparison(region=region)
        theirs, own = replica_of(table, region), replica_of(table, self._region)
        if theirs is None or own is None:
            result.error = f"Region {region} has no replica of the table"
            return result
        # `since` and `life` say when the other region and this one joined the table, so that a region that left and
        # rejoined is not taken for its earlier replica.
        name = regions_pb2.TableName(
            region=self._region, to_region=region, table=table.name, since=theirs.since, life=own.since
        )
        repair = _Repair()
        try:
            await self._compare(table, name, result, repair)
        except (PeerError, NotInRegionError, ApiError) as error:
            result.error = str(error)
        if repair.diverged:
            _log.error(
                "table %s differed from region %s's in %d ranges: %d items mended here, %d there",
                table.name,
                region,
                result.differing,
                result.mended_here,
                result.mended_there,
            )
        elif result.differing:
            _log.debug("table %s differed from region %s's only by writes in flight", table.name, region)
        return result

    async def _compare(
        self, table: Table, name: regions_pb2.TableName, result: regions_pb2.Comparison, repair: _Repair
    ) -> None:
        """Narrow the differences down to small ranges, check those again after a pause, and mend what still differs."""
        to_split = await self._differing_ranges(table, name, WHOLE.cut(FIRST_RANGES), result, count=True)
        small: list[HashRange] = []
        while to_split:
            range_, items = to_split.pop(0)
            parts = range_.cut(CUT) if items > SMALL_ITEMS else []
            if len(parts) > 1:
                to_split += await self._differing_ranges(table, name, parts, result)
            else:
                small.append(range_)
        if not small:
            return
        await self._sleep(RECHECK_DELAY_S)
        if differing := await self._differing_ranges(table, name, small, result):
            with contextlib.suppress(ApiError, PeerError):  # on failure, every repair counts as divergence
                repair.delivered = await self._delivered_stamp(table)
        for range_, _ in differing:
            result.differing += 1
            await self._mend(table, name, range_, result, repair)

    async def _differing_ranges(
        self,
        table: Table,
        name: regions_pb2.TableName,
        ranges: list[HashRange],
        result: regions_pb2.Comparison,
        *,
        count: bool = False,
    ) -> list[tuple[HashRange, int]]:
        """Return the ranges whose checksums differ, each with the larger of the two regions' item counts.

        With `count`, the ranges cover the whole table, and their items are added to the totals in `result`.
        """
        wire = [range_.to_wire() for range_ in ranges]
        request = regions_pb2.DigestRequest(table=name, ranges=wire)
        now = asyncio.get_running_loop().time
        began, own = now(), [await self._sum_here(table, each) for each in wire]
        timeout_s = CALL_TIMEOUT_S + PEER_SLOWDOWN_MAX * (now() - began)
        reply = await self._peers.call(name.to_region, "Digest", request, regions_pb2.DigestReply, timeout_s)
        if reply.error or len(reply.sums) != len(ranges):
            raise PeerError(reply.error or f"Region {name.to_region} left ranges out")
        differing = []
        for range_, here, sum_, items in zip(ranges, own, reply.sums, reply.items, strict=True):
            result.ranges += 1
            if count:
                result.items_here += here.items
                result.items_there += items
            if here != RangeSum(sum_, items):
                differing.append((range_, max(items, here.items)))
        return differing

    async def _sum_here(self, table: Table, range_: regions_pb2.Range) -> RangeSum:
        """Compute the local checksum of a range, over all partitions that overlap it."""

        async def sum_of(partition: Partition) -> tuple[int, int]:
            total, items, after = 0, 0, b""
            while True:
                digest = storage_pb2.Digest(low=range_.low, high=range_.high, after=after)
                reply = (await self._requests.call(Call.to(partition, table, digest))).digest
                total, items, after = total + int.from_bytes(reply.sum, "big"), items + reply.items, reply.after
                if not after:  # that was the last page
                    return total, items

        sums = await fan_out(self._requests, table.id, sum_of, KeyRange.of_hashes(range_.low, range_.high))
        total = sum(total for total, _ in sums) % _MODULUS
        return RangeSum(total.to_bytes(16, "big"), sum(items for _, items in sums))

    # --- repair ---

    async def _mend(
        self,
        table: Table,
        name: regions_pb2.TableName,
        range_: HashRange,
        result: regions_pb2.Comparison,
        repair: _Repair,
    ) -> None:
        """Exchange the range's rows in both directions.

        Tombstones go first, so an item that one of them supersedes is gone before the items are sent. Each page carries
        `read_ms`, the time at which it was read. Storage nodes refuse old pages, because a tombstone that superseded
        one of their rows may have been collected since.
        """
        wire = range_.to_wire()
        for tombstones in (True, False):
            after, more = b"", True
            while more:
                request = regions_pb2.RowsRequest(table=name, range=wire, after=after, tombstones=tombstones)
                theirs = await self._peers.call(name.to_region, "Rows", request, regions_pb2.RowsReply)
                if theirs.error:
                    raise PeerError(theirs.error)
                result.mended_here += await repair.mend(theirs.rows, partial(self._mend_here, table, theirs.read_ms))
                after, more = theirs.after, bool(theirs.after)
            after, more = b"", True
            while more:
                mine = await self._rows_here(table, wire, after, tombstones=tombstones)
                result.mended_there += await repair.mend(mine.rows, partial(self._mend_there, name, mine.read_ms))
                after, more = mine.after, bool(mine.after)

    async def _mend_here(self, table: Table, read_ms: int, rows: _Rows) -> int:
        return (await mend(self._requests, self._topology(), table, rows, read_ms)).won

    async def _mend_there(self, name: regions_pb2.TableName, read_ms: int, rows: _Rows) -> int:
        request = regions_pb2.MendRequest(table=name, rows=rows, read_ms=read_ms)
        reply = await self._peers.call(name.to_region, "Mend", request, regions_pb2.MendReply)
        if reply.error:
            raise PeerError(reply.error)
        return reply.won

    async def _rows_here(
        self, table: Table, range_: regions_pb2.Range, after: bytes, *, tombstones: bool
    ) -> regions_pb2.RowsReply:
        """Read the next page of a range after the row key `after`, from the first partition that has any rows.

        An empty `after` asks for the first page, and in the reply marks the last. A row key begins with its hash, so it
        can be compared with the bounds of ranges and partitions.
        """
        end = KeyRange.of_hashes(range_.low, range_.high).high
        read = storage_pb2.ReadRange(low=range_.low, high=range_.high, after=after, tombstones=tombstones)
        for partition in self._requests.topology.partitions_of(table.id):
            if partition.high <= max(range_.low, after) or end <= partition.low:
                continue
            try:
                reply = (await self._requests.call(Call.to(partition, table, read))).range
            except PartitionSplitError:  # start over: the executor's topology includes the splits that it has met
                return await self._rows_here(table, range_, after, tombstones=tombstones)
            if reply.rows:
                # If the range goes on in the next partition, the caller must ask again even when this one has no more.
                last = reply.rows[-1].key if partition.high < end else reply.after
                return regions_pb2.RowsReply(rows=reply.rows, after=last, read_ms=reply.read_ms)
        return regions_pb2.RowsReply()
