"""Reads the checksums and rows of ranges of key hashes in this region, for its own comparisons and those of others."""

from dataclasses import dataclass
from itertools import pairwise
from math import inf
from typing import Final

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.key_range import KeyRange
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.requests.pages import pages
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import HASH_SIZE, next_key
from trizone.dynamo.link_states import restored_regions
from trizone.dynamo.table import Table
from trizone.replicator.naming import (
    NotInRegionError,
    PartitionCaller,
    named_link,
    succeeded,
)

_HASH_COUNT: Final = 1 << 8 * HASH_SIZE
_MODULUS: Final = 1 << 128
"""Checksums are 16 bytes long, and add up modulo this."""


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


class RangeReader:
    """Serves `Regions/Digest` and `Regions/Rows`."""

    def __init__(self, region: str, requests: PartitionCaller) -> None:
        self._region = region
        self._requests = requests

    async def digest(self, request: regions_pb2.DigestRequest) -> regions_pb2.DigestReply:
        """Return the checksum of each requested range."""
        reply = regions_pb2.DigestReply()
        try:
            for index, each in enumerate(request.ranges):
                items_max = request.items_max[index] if request.items_max else inf
                found = await self._sum_here(*self._named(request.table), each, request.tombstones, items_max)
                reply.sums.append(found.sum)
                reply.items.append(found.items)
        except (NotInRegionError, ApiError) as error:
            return regions_pb2.DigestReply(error=str(error))
        return reply

    async def rows(self, request: regions_pb2.RowsRequest) -> regions_pb2.RowsReply:
        """Return a page of a range's items or tombstones."""
        try:
            return await self._rows_here(request)
        except (NotInRegionError, ApiError) as error:
            return regions_pb2.RowsReply(error=str(error))

    def _named(self, name: regions_pb2.TableName) -> tuple[Table, int]:
        table, entry = named_link(self._requests.topology, self._region, name)
        return table, entry.number

    async def _sum_here(
        self, table: Table, number: int, range_: regions_pb2.Range, tombstones: bool, items_max: float
    ) -> RangeSum:
        """Compute the local checksum of a range, over all partitions that overlap it.

        A partition stops once it has passed `items_max`, since the range differs in any case.
        """

        async def sum_of(partition: Partition) -> tuple[int, int]:
            total, items, after = 0, 0, b""
            while True:
                digest = storage_pb2.Digest(
                    low=range_.low, high=range_.high, after=after, tombstones=tombstones, number=number
                )
                reply = succeeded(await self._requests.call(Call.to(partition, table, digest))).digest
                total, items, after = total + int.from_bytes(reply.sum, "big"), items + reply.items, reply.after
                if not after or items > items_max:
                    return total, items

        sums = await fan_out(self._requests, table.id, sum_of, KeyRange.of_hashes(range_.low, range_.high))
        total = sum(total for total, _ in sums) % _MODULUS
        return RangeSum(total.to_bytes(16, "big"), sum(items for _, items in sums))

    async def _rows_here(self, request: regions_pb2.RowsRequest) -> regions_pb2.RowsReply:
        """Read the next page of a range after the row key `after`, from the first partition that has any rows.

        An empty `after` asks for the first page, and in the reply marks the last. A row key begins with its hash, so it
        can be compared with the bounds of ranges and partitions.
        """
        whole, (_, number) = KeyRange.of_hashes(request.range.low, request.range.high), self._named(request.table)

        def read(keys: KeyRange) -> storage_pb2.ReadRange:
            return storage_pb2.ReadRange(
                low=keys.low, high=keys.last_hash, tombstones=request.tombstones, number=number
            )

        keys = KeyRange(next_key(request.after), whole.high) if request.after else whole
        async for page in pages(self._requests, lambda: self._named(request.table)[0], keys, read):
            if (found := page.reply.range).rows:
                last = b"" if page.rest is None else found.rows[-1].key
                restored = restored_regions(self._named(request.table)[0])
                return regions_pb2.RowsReply(rows=found.rows, after=last, read_ms=found.read_ms, restored=restored)
        return regions_pb2.RowsReply()
