"""Garbage-collects the tombstones that deleted items leave in global tables. The replicator calls `round` periodically.

A *stamp* is a write's hybrid logical timestamp. Each region reports its *settled* stamps: up to which stamp each other
region has all its past and future writes. The minimum of these is the *horizon*. Up to it, every delete and every write
that it supersedes has been applied everywhere, so no item can be resurrected. Tombstones stay a little longer: a
comparison of regions (compare.py) may have read an item before its delete, and would otherwise write it back.

A table's `receiving_regions` are its other regions, except those that are leaving or have left.

An idle partition would hold the horizon back. So requests carry a wall time, `settle_ms`, above which the partition
must stamp all later writes. A partition whose wrong clock is set back breaks that promise. So a horizon covers only the
tombstones that existed before it was computed, and only as far as the newest horizon confirms it.

The horizon does not cover *orphans*, the tombstones from removed regions, whose writes may have reached only some
regions. Those are deleted once the table has compared equal with all other regions, or no other region is left.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple, Protocol

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.requests.call import Call
from trizone.cluster.runtime.clock import Clock, may_delete_by_age
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.regions import is_global, receiving_regions, replica_of
from trizone.dynamo.table import Table
from trizone.replicator.apply import NotInRegionError, named_table
from trizone.replicator.peers import PeerError, PeerRegions

ROUND_INTERVAL_MAX_S: Final = 30.0
ROUNDS_PER_RETENTION: Final = 10
SETTLE_DELAY_S: Final = 1.0
"""Enough for a partition to apply an entry and to record what a region has confirmed."""
SLICES_MAX: Final = 1_000
"""Maximum delete requests per partition and round. The next round continues from there."""

_log = logging.getLogger(__name__)


class _Settled(NamedTuple):
    """This region's settled stamp for each other region, and the applied position of each partition."""

    stamps: dict[str, int]
    positions: dict[int, int]
    has_tombstones: bool


class _Recorded(NamedTuple):
    """A horizon, with the boot time and the partitions' log positions before it was computed.

    `positions` is by partition id. Tombstones written after them are not covered, whatever their stamps.
    """

    at: float
    stamp: int
    positions: dict[int, int]


class HorizonCaller(Protocol):
    """The part of the request executor that `Horizon` uses."""

    async def call(self, call: Call) -> storage_pb2.Reply:
        """Send a request to a partition and return its reply, never a refusal. Raises ApiError."""
        ...


class HorizonCatalog(Protocol):
    """The region's own catalog."""

    @property
    def topology(self) -> Topology:
        """The newest view."""
        ...

    def global_tables(self) -> list[Table]: ...


class Horizon:
    """Computes the horizon of this region's tables, and deletes the tombstones behind it.

    `retention_s` is how long a tombstone stays after every region has it. `has_compared_equal(table)` says whether the
    table has compared equal with all regions since its membership last changed.
    """

    def __init__(
        self,
        region: str,
        catalog: HorizonCatalog,
        requests: HorizonCaller,
        peers: PeerRegions,
        clock: Clock,
        retention_s: float,
        has_compared_equal: Callable[[Table], bool],
    ) -> None:
        self._region = region
        self._catalog = catalog
        self._requests = requests
        self._peers = peers
        self._clock = clock
        self._retention_s = retention_s
        self._has_compared_equal = has_compared_equal
        # By table id: the horizons that are still waiting out the retention, oldest first.
        self._horizons: dict[int, deque[_Recorded]] = {}

    @property
    def interval_s(self) -> float:
        """The interval at which `round` should be called."""
        return min(ROUND_INTERVAL_MAX_S, self._retention_s / ROUNDS_PER_RETENTION)

    async def serve(self, request: regions_pb2.HorizonRequest) -> regions_pb2.HorizonReply:
        """Serve `Regions/Horizon`: report this region's settled stamp for each other region."""
        try:
            table = named_table(self._catalog.topology, self._region, request.table)
            settled = (await self._settled_here(table, request.settle_ms)).stamps
        except (NotInRegionError, ApiError) as error:
            return regions_pb2.HorizonReply(error=str(error))
        return regions_pb2.HorizonReply(
            settled=[regions_pb2.Settled(region=region, stamp=stamp) for region, stamp in sorted(settled.items())]
        )

    async def round(self) -> None:
        """Collect the tombstones of every eventually consistent global table. A failed one waits for the next round."""
        if not may_delete_by_age(self._clock):
            return
        for table in filter(is_global, self._catalog.global_tables()):  # false for strongly consistent ones
            try:
                await self._collect(table)
            except (ApiError, PeerError) as error:
                _log.debug("tombstones of table %s stay: %s", table.name, error)

    async def _collect(self, table: Table) -> None:
        """Record the table's horizon, and delete tombstones up to one that was recorded at least `retention_s` ago."""
        now = self._clock.boottime()
        # Promising `settle_ms` costs a partition a log entry, unless it has already applied a write with a later stamp.
        # With a time in the past, only idle partitions need that entry.
        settle_ms = int((self._clock.wall() - self._retention_s / 2) * 1000)
        before = await self._settled_here(table, 0)  # 0 only asks, and advances no partition's clock
        if not before.has_tombstones:
            return
        horizon = await self._settled_everywhere(table, settle_ms)
        horizons = self._horizons.setdefault(table.id, deque())
        horizons.append(_Recorded(now, horizon, before.positions))
        # Take the highest horizon that has waited out the retention. If there is none, the stamp 0 deletes nothing.
        due = _Recorded(now, 0, {})
        while horizons and now - horizons[0].at >= self._retention_s:
            due = max(horizons.popleft(), due, key=lambda each: each.stamp)
        if stamp := min(due.stamp, horizon):  # the new horizon may be lower, if a clock was set back
            orphans = not receiving_regions(table) or self._has_compared_equal(table)
            await self._drop_tombstones(table, stamp, due.positions, orphans=orphans)

    async def delivered(self, table: Table) -> int:
        """Return a recent stamp up to which every region has every write. Raises ApiError or PeerError.

        A comparison of regions calls it to distinguish real differences from writes that are still in flight.
        """
        settle_ms = int(self._clock.wall() * 1000)
        await self._settled_everywhere(table, settle_ms)  # this advances the clocks of idle partitions
        await asyncio.sleep(SETTLE_DELAY_S)
        return await self._settled_everywhere(table, settle_ms)

    async def _settled_everywhere(self, table: Table, settle_ms: int) -> int:
        """Return the horizon: the minimum of all regions' settled stamps."""
        stamps = list((await self._settled_here(table, settle_ms)).stamps.values())
        for replica in receiving_regions(table):
            stamps += await self._settled_there(table, replica.region, settle_ms)
        # Without other regions, no write can arrive. A stamp is a time in milliseconds above a counter of 16 bits.
        return min(stamps, default=0) if receiving_regions(table) else settle_ms << 16

    async def _settled_here(self, table: Table, settle_ms: int) -> _Settled:
        """Ask this region's partitions how far they have settled."""
        settled: dict[str, int] = {}
        positions: dict[int, int] = {}
        has_tombstones = False
        # Partitions know a region by its `number`. If no other region is left, they must still be asked for their
        # positions and tombstones, so the placeholder ("", 0) makes the loop run once.
        regions = [(replica.region, replica.number) for replica in receiving_regions(table)] or [("", 0)]
        for region, number in regions:
            for partition in self._catalog.topology.partitions_of(table.id):
                read = storage_pb2.ReadRegion(number=number, settle_ms=settle_ms)
                reply = await self._requests.call(Call.to(partition, table, read))
                state = reply.region
                positions[partition.id] = state.applied
                has_tombstones = has_tombstones or state.tombstones
                if region:
                    settled[region] = min(settled.get(region, state.settled), state.settled)
        return _Settled(settled, positions, has_tombstones)

    async def _settled_there(self, table: Table, region: str, settle_ms: int) -> list[int]:
        """Fetch another region's settled stamps. If it reports none, return [0], which keeps all tombstones."""
        theirs, own = replica_of(table, region), replica_of(table, self._region)
        assert theirs is not None
        assert own is not None
        # `since` and `life` say when the other region and this one joined the table, so that a region that left and
        # rejoined is not taken for its earlier replica.
        request = regions_pb2.HorizonRequest(
            table=regions_pb2.TableName(
                region=self._region,
                to_region=region,
                table=table.name,
                since=theirs.since,
                life=own.since,
            ),
            settle_ms=settle_ms,
        )
        reply = await self._peers.call(region, "Horizon", request, regions_pb2.HorizonReply)
        if reply.error:
            raise PeerError(reply.error)
        return [each.stamp for each in reply.settled] or [0]

    async def _drop_tombstones(self, table: Table, stamp: int, positions: dict[int, int], *, orphans: bool) -> None:
        """Delete the tombstones up to `stamp` and `positions`; with `orphans`, also those of removed regions."""
        for partition in self._catalog.topology.partitions_of(table.id):
            if partition.id not in positions:  # the child of a later split waits for a later horizon
                continue
            for _ in range(SLICES_MAX):
                drop = storage_pb2.DropTombstones(stamp=stamp, orphans=orphans, position=positions[partition.id])
                reply = await self._requests.call(Call.to(partition, table, drop))
                if not reply.write.more:
                    break
