"""How ranges of hashes are cut, compared and mended, over regions that are dicts."""

from collections.abc import Sequence
from itertools import pairwise
from random import Random
from typing import Any, cast
from unittest.mock import patch

import pytest
from google.protobuf.message import Message

from tests.support.samples.partition import NOW_MS, Leader, item, key
from tests.support.samples.regional import EAST, WEST, global_table
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, Partition, ReplicaPlace, Topology
from trizone.cluster.key_range import KeyRange
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import split_hashes
from trizone.dynamo.link_states import with_link
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import LinkRecord
from trizone.replicator.apply import RegionApplier
from trizone.replicator.compare import CUT, FIRST_RANGES, SMALL_ITEMS, Comparer
from trizone.replicator.naming import name_for
from trizone.replicator.peers import PeerRegions
from trizone.replicator.ranges import WHOLE, HashRange, RangeReader
from trizone.storagenode.state.changes import regional_reads as reads
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.writes.decisions import Answer, Propose

TABLES = global_table(EAST, WEST)
FROM_WEST = name_for(TABLES[WEST], replica_of(TABLES[WEST], EAST))


def test_ranges_are_cut_without_gaps() -> None:
    random = Random(1)
    for _ in range(50):
        low = random.randrange(1 << 128)
        range_ = HashRange(low, random.randrange(low, 1 << 128))
        parts = range_.cut(random.randrange(1, 20))
        assert parts[0].low == range_.low
        assert parts[-1].high == range_.high
        assert all(one.high + 1 == other.low for one, other in pairwise(parts))
    assert HashRange(5, 5).cut(16) == [HashRange(5, 5)]
    assert len(WHOLE.cut(FIRST_RANGES)) == FIRST_RANGES


class Region:
    """A region of several partitions in memory, that answers what its leaders would."""

    def __init__(self, name: str, partitions: int) -> None:
        self.name, self.table = name, TABLES[name]
        self.leaders = {number: Leader(table=self.table) for number in range(1, partitions + 1)}
        for leader in self.leaders.values():
            leader.partition.roll_call.has_passed = lambda _number: True
        places = [
            Partition(number, self.table.id, low, KeyRange.of_hashes(low, high).high, (ReplicaPlace(1, 1, "a"),))
            for number, (low, high) in enumerate(split_hashes(partitions), 1)
        ]
        update = CatalogUpdate("c", 1, 0, 1, tables=(CatalogTable(self.table, 1),), partitions=tuple(places))
        self.topology = Topology().with_update(update)

    async def refresh(self) -> None:
        """There is nothing newer."""

    def leader(self, row_key: bytes) -> Leader:
        return self.leaders[self.topology.partition_for(self.table.id, row_key).id]

    def put(self, pk: str, n: int = 0) -> None:
        leader = self.leader(key(pk, 1))
        leader.put(item(pk, 1, n={"N": str(n)}))
        leader.apply()

    def delete(self, pk: str) -> None:
        leader = self.leader(key(pk, 1))
        leader.delete(pk, 1)
        leader.apply()

    def rows(self) -> dict[bytes, bytes]:
        """Items by key, without what differs by region."""
        return {
            row_key: codec.body_of(stored)
            for leader in self.leaders.values()
            for row_key, stored in leader.store.scan(b"", b"")
        }

    async def call(self, call: Call) -> storage_pb2.Reply:
        leader = self.leader(call.key)
        match call.operation:
            case storage_pb2.Digest() as digest:
                return storage_pb2.Reply(digest=reads.digest_of(leader.store, self.table, digest))
            case storage_pb2.ReadRange() as read:
                return storage_pb2.Reply(range=reads.range_of(leader.store, self.table, read, NOW_MS))
            case storage_pb2.RegionalWrite() as write:
                decision = leader.decide(storage_pb2.Request(regional_write=write))
                leader.apply()
                assert isinstance(decision, Propose | Answer)
                return storage_pb2.Reply(write=cast(storage_pb2.WriteReply, decision.reply))
        raise AssertionError(f"nobody asks for {call.operation}")

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        return [await self.call(call) for call in calls]


class OneOther:
    """The way from one region to another."""

    def __init__(self, to: Region) -> None:
        self.reader = RangeReader(to.name, to)
        self.applier = RegionApplier(to.name, to, to, saver=None)
        self.digests = 0

    async def call(self, _region: str, method: str, request: Any, _kind: type[Message], _seconds: float = 0) -> Message:
        match method:
            case "Digest":
                self.digests += len(request.ranges)
                return await self.reader.digest(request)
            case "Rows":
                return await self.reader.rows(request)
            case _:
                return await self.applier.mend(request)


async def nothing(_seconds: float) -> None:
    """Time passes."""


async def all_delivered(_table) -> int:
    return 1 << 63


async def compare(here: Region, there: Region) -> tuple[regions_pb2.Comparison, int]:
    """One comparison, and how many ranges were asked about."""
    way = OneOther(there)
    own = OneOther(here)
    comparer = Comparer(own.reader, own.applier, cast(PeerRegions, way), nothing, all_delivered)
    result = await comparer.compare(here.table, there.name)
    assert not result.error
    return result, way.digests


@pytest.mark.parametrize("partitions", [(1, 1), (3, 3), (2, 5)])
async def test_regions_that_hold_the_same_are_equal_however_they_are_cut(partitions: tuple[int, int]) -> None:
    east, west = Region(EAST, partitions[0]), Region(WEST, partitions[1])
    for n in range(60):
        east.put(f"k{n}", n)
    result, _ = await compare(east, west)
    assert result.mended_there == 60
    assert east.rows() == west.rows()
    for here, there in ((east, west), (west, east)):
        result, asked = await compare(here, there)
        assert (result.items_here, result.items_there, result.differing) == (60, 60, 0)
        assert asked == FIRST_RANGES


@pytest.mark.parametrize("partitions", [(1, 1), (2, 5)])
async def test_differences_are_found_and_repaired_in_both_regions(partitions: tuple[int, int]) -> None:
    east, west = Region(EAST, partitions[0]), Region(WEST, partitions[1])
    for n in range(CUT * SMALL_ITEMS // 8):
        east.put(f"k{n}", n)
    await compare(east, west)
    east.put("only-east")
    west.put("only-west")
    west.delete("k3")
    east.put("k4", 44)
    west.put("k5", 55)
    result, _ = await compare(west, east)
    assert (result.mended_here, result.mended_there) == (2, 3)
    assert east.rows() == west.rows()
    assert key("k3", 1) not in east.rows()
    assert {key("only-east", 1), key("only-west", 1)} <= set(east.rows())
    assert b'"44"' in west.rows()[key("k4", 1)]
    assert b'"55"' in east.rows()[key("k5", 1)]
    assert (await compare(east, west))[0].differing == 0


async def test_a_region_that_is_no_replica_is_not_compared() -> None:
    east = Region(EAST, 1)
    comparer = Comparer(
        RangeReader(EAST, east), OneOther(east).applier, cast(PeerRegions, None), nothing, all_delivered
    )
    result = await comparer.compare(east.table, "mars-1")
    assert result.error == "Region mars-1 has no replica of the table"


async def test_a_write_that_replication_should_have_delivered_is_logged_as_an_error(caplog) -> None:
    east, west = Region(EAST, 1), Region(WEST, 1)
    east.put("lost")
    await compare(east, west)
    assert [record.levelname for record in caplog.records if "differed" in record.message] == ["ERROR"]


async def test_a_large_request_stops_at_the_turn_that_a_transaction_blocks() -> None:
    east = Region(EAST, 1)
    rows = [
        storage_pb2.RegionalRow(key=key(f"k{n}", 1), body=b"{}", size=2, stamp=n, region=WEST, position=n)
        for n in range(1, 401)
    ]
    request = regions_pb2.ApplyRequest(table=FROM_WEST, source=1, position=400, rows=rows)
    applier = OneOther(east).applier
    with patch.object(Items, "is_marked", lambda _, row_key: row_key == key("k200", 1)):
        assert (await applier.apply(request)).taken == len(east.rows()) == 199
    assert (await applier.apply(request)).taken == len(east.rows()) == 400


async def test_a_late_comparison_revives_nothing_over_a_broken_link() -> None:
    east = Region(EAST, 1)
    broken = with_link(east.table, replica_of(east.table, WEST), LinkRecord("BROKEN", lacks_tombstones=True))
    east.topology = east.topology.with_update(CatalogUpdate("c", 1, 1, 2, tables=(CatalogTable(broken, 2),)))
    east.leaders[1].partition.items.clock.raise_floor(5)
    rows = [storage_pb2.RegionalRow(key=key(f"k{n}", 1), body=b"{}", size=2, stamp=n, region=WEST) for n in (5, 6)]
    await OneOther(east).applier.mend(regions_pb2.MendRequest(table=FROM_WEST, rows=rows, read_ms=NOW_MS))
    assert list(east.rows()) == [key("k6", 1)]


@pytest.mark.parametrize(("floor", "copied"), [(1 << 63, 1), ((1 << 63) + 1, 0)])
async def test_a_scrub_copies_below_the_floor_only_if_all_regions_have_its_deletes(floor, copied) -> None:
    east, west = Region(EAST, 1), Region(WEST, 1)
    west.put("a")
    east.leaders[1].partition.items.clock.raise_floor(floor)
    await compare(east, west)
    assert len(east.rows()) == copied
