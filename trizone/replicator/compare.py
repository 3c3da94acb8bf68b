"""Anti-entropy: compares a table with another region's copy and repairs differences by last writer wins.

Regions compare checksums of ranges of key hashes and subdivide those that differ. For the smallest ranges they exchange
rows, and each keeps the winners; this is called *mending*. A row is an item, or the *tombstone* that a delete leaves.
Its *stamp* is the hybrid logical timestamp of its last write.

A partition's *floor* is the highest stamp of a tombstone that it has deleted. An item below the floor that only one
region has may be lost or deleted in the other. What happens to it depends on the comparison's `Purpose`.
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from trizone.cluster.runtime.tasks import start, stop, unwrap
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.link_states import explanation, is_paused, restored_regions
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import Table
from trizone.replicator.apply import RegionApplier, tombstones_for
from trizone.replicator.naming import (
    name_for,
    reversed_name,
)
from trizone.replicator.peers import CALL_TIMEOUT_S, PeerError, PeerRegions
from trizone.replicator.ranges import WHOLE, HashRange, RangeReader

FIRST_RANGES: Final = 16
"""A comparison begins with this many ranges."""
CUT: Final = 16
"""A differing range is split into this many parts."""
SMALL_ITEMS: Final = 200
"""A range with at most this many items is repaired as a whole."""
RECHECK_DELAY_S: Final = 1.0
PEER_SLOWDOWN_MAX: Final = 4
"""The other region may take this many times as long for its checksums, on top of the usual timeout."""
RANGES_AT_ONCE: Final = 8
"""How many small ranges are mended at the same time, so that a far region's round trips overlap."""
RETRY_DELAYS_S: Final = (0.1, 0.2, 0.5, 1.0, 2.0, 4.0)
"""A comparison outlasts an election or a transaction's lock, since it would have to start over."""

type _Rows = Sequence[storage_pb2.RegionalRow]
_Mend = regions_pb2.MendRequest

_log = logging.getLogger(__name__)


class Purpose(Enum):
    """Why a table is compared."""

    SCRUB = auto()
    """Periodically, after a region has left, and for `trizone regions compare`. Changes in flight also cause
    differences, so these are rechecked after a pause, and only the repair of a delivered write is logged as an error.
    An item below the floor is copied only if every region has received all deletes up to the floor."""
    REFILL = auto()
    """A link had a gap, or a region went back. `missing_rows.py` decides about the items below the floor."""
    PASS_ON = auto()
    """Another link was refilled. Items below the floor are left alone."""


class _Side(NamedTuple):
    """One of the two regions, and the name by which requests address its table."""

    name: regions_pb2.TableName
    is_here: bool


@dataclass(slots=True)
class _Run:
    """One comparison. `diverged` counts the writes up to the stamp `delivered` that a region lacked."""

    here: _Side
    there: _Side
    mode: regions_pb2.MendRequest.Mode
    result: regions_pb2.Comparison
    restored: set[str]
    """The regions whose rows may have been built on stale items, as far as either side knows."""
    delivered: int = 0
    diverged: int = 0


class Comparer:
    """Compares this region's tables with other regions' copies."""

    def __init__(
        self,
        reader: RangeReader,
        applier: RegionApplier,
        peers: PeerRegions,
        sleep: Callable[[float], Awaitable[None]],
        delivered: Callable[[Table], Awaitable[int]],
    ) -> None:
        """`delivered(table)` returns a stamp up to which every region has every write: see `Horizon.delivered`."""
        self._delivered_stamp = delivered
        self._local: dict[str, Callable[[Any], Awaitable[Any]]] = {
            "Digest": reader.digest,
            "Rows": reader.rows,
            "Mend": applier.mend,
        }
        self._peers = peers
        self._sleep = sleep

    async def compare(self, table: Table, region: str, purpose: Purpose = Purpose.SCRUB) -> regions_pb2.Comparison:
        """Compare with one region and repair the differences in both. Failures are reported in the result's `error`."""
        result = regions_pb2.Comparison(region=region)
        entry = replica_of(table, region)
        if entry is None:
            result.error = f"Region {region} has no replica of the table"
            return result
        if purpose is Purpose.SCRUB and (is_paused(entry.link) or entry.link.state == "REFILLING"):
            result.error = explanation(table, entry)
            return result
        name = name_for(table, entry)
        mode = _Mend.JUDGE if purpose is Purpose.REFILL else _Mend.SKIP
        here, there = _Side(reversed_name(name), is_here=True), _Side(name, is_here=False)
        run = _Run(here, there, mode, result, set(restored_regions(table)))
        try:
            if purpose is Purpose.SCRUB:
                await self._scrub(table, run)
            else:
                # Tombstones are compared too, since a third region's late write must meet them on both sides.
                for tombstones in (True, False):
                    async for small in self._small_differences(run, tombstones=tombstones):
                        await self._mend_ranges(run, small, (tombstones,))
        except PeerError as error:
            result.error = str(error)
        if run.diverged:
            _log.error(
                "table %s differed from region %s's in %d ranges: %d items mended here, %d there",
                table.name,
                region,
                result.differing,
                result.mended_here,
                result.mended_there,
            )
        elif result.differing and purpose is Purpose.SCRUB:
            _log.debug("table %s differed from region %s's only by writes in flight", table.name, region)
        return result

    async def _scrub(self, table: Table, run: _Run) -> None:
        """Find the small ranges that differ, check them again after a pause, and mend what still differs."""
        small = [each async for ranges in self._small_differences(run, tombstones=False) for each in ranges]
        if not small:
            return
        await self._sleep(RECHECK_DELAY_S)
        if differing := await self._differing_ranges(run, small, tombstones=False):
            with contextlib.suppress(ApiError):
                run.delivered = await self._delivered_stamp(table)
            # Tombstones go first, so an item that one of them supersedes is gone before the items are sent.
            await self._mend_ranges(run, [range_ for range_, _ in differing], (True, False))

    async def _small_differences(self, run: _Run, *, tombstones: bool) -> AsyncIterator[list[HashRange]]:
        """Narrow the differences down, and yield the small ranges that each step finds."""
        pending, is_whole_table = [WHOLE.cut(FIRST_RANGES)], not tombstones
        while pending:
            small = []
            found = await self._differing_ranges(run, pending.pop(), tombstones=tombstones, count=is_whole_table)
            is_whole_table = False
            for range_, items in found:
                parts = range_.cut(min(CUT, 2 * items // SMALL_ITEMS)) if items > SMALL_ITEMS else []
                if len(parts) > 1:
                    pending.append(parts)
                else:
                    small.append(range_)
            yield small

    async def _differing_ranges(
        self, run: _Run, ranges: list[HashRange], *, tombstones: bool, count: bool = False
    ) -> list[tuple[HashRange, int]]:
        """Return the ranges whose checksums differ, each with the larger of the two regions' row counts.

        With `count`, the ranges cover the whole table, and their items are added to the result's totals.
        """
        request = regions_pb2.DigestRequest(ranges=[range_.to_wire() for range_ in ranges], tombstones=tombstones)
        now = asyncio.get_running_loop().time
        began, here = now(), await self._call(run.here, "Digest", request, regions_pb2.DigestReply)
        timeout_s = CALL_TIMEOUT_S + PEER_SLOWDOWN_MAX * (now() - began)
        if run.mode == _Mend.JUDGE:  # the other region may have any number of rows more
            request.items_max.extend(items + CUT * SMALL_ITEMS for items in here.items)
        there = await self._call(run.there, "Digest", request, regions_pb2.DigestReply, timeout_s)
        if len(there.sums) != len(ranges):
            raise PeerError(f"Region {run.result.region} left ranges out")
        run.result.ranges += len(ranges)
        if count:
            run.result.items_here, run.result.items_there = sum(here.items), sum(there.items)
        return [
            (range_, max(here.items[index], there.items[index]))
            for index, range_ in enumerate(ranges)
            if (here.sums[index], here.items[index]) != (there.sums[index], there.items[index])
        ]

    # --- repair ---

    async def _mend_ranges(self, run: _Run, ranges: list[HashRange], kinds: tuple[bool, ...]) -> None:
        """Exchange the rows of each range in both directions. `kinds` has True for tombstones and False for items."""
        run.result.differing += len(ranges)
        remaining = iter(ranges)

        async def work() -> None:
            for range_ in remaining:
                for tombstones in kinds:
                    await self._copy(run, run.there, run.here, range_, tombstones=tombstones)
                    await self._copy(run, run.here, run.there, range_, tombstones=tombstones)

        workers = [start(work) for _ in ranges[:RANGES_AT_ONCE]]
        try:
            for worker in workers:
                unwrap(await worker)
        finally:
            await stop(*workers)

    async def _copy(self, run: _Run, source: _Side, target: _Side, range_: HashRange, *, tombstones: bool) -> None:
        """Offer one region's rows to the other, and remove those that count as deleted there.

        Each page carries `read_ms`, the time at which it was read. Storage nodes refuse old pages, because a tombstone
        that superseded one of their rows may have been collected since.
        """
        request = regions_pb2.RowsRequest(range=range_.to_wire(), tombstones=tombstones)
        while True:
            page = await self._call(source, "Rows", request, regions_pb2.RowsReply)
            run.restored.update(page.restored)
            delivered = [row for row in page.rows if row.stamp <= run.delivered]
            recent = [row for row in page.rows if row.stamp > run.delivered]
            won, _ = await self._mend(run, target, delivered, page.read_ms, run.mode)
            run.diverged += won
            _, deleted = await self._mend(run, target, recent, page.read_ms, run.mode)
            await self._mend(run, source, deleted, page.read_ms, _Mend.REMOVE)
            # A third region may have the same stale items, so both sides keep tombstones.
            await self._mend(run, target, tombstones_for(deleted), page.read_ms, _Mend.COPY)
            if not page.after:
                return
            request.after = page.after

    async def _mend(
        self, run: _Run, side: _Side, rows: _Rows, read_ms: int, mode: regions_pb2.MendRequest.Mode
    ) -> tuple[int, _Rows]:
        """Write rows in one region. Return how many won, and those that count as deleted there. Raises PeerError."""
        won, deleted, delays = 0, [], iter(RETRY_DELAYS_S)
        while rows:
            restored = sorted(run.restored)
            request = _Mend(rows=rows, read_ms=read_ms, mode=mode, delivered=run.delivered, restored=restored)
            reply = await self._call(side, "Mend", request, regions_pb2.MendReply)
            won += reply.won
            if reply.undecided:
                run.result.undecided[side.name.region] += reply.undecided
            deleted += _with_keys(rows, reply.deleted)
            if rows := _with_keys(rows, reply.locked):
                await self._wait(delays, f"A transaction in {side.name.to_region} keeps an item locked")
        if side.is_here:
            run.result.mended_here += won
        else:
            run.result.mended_there += won
        return won, deleted

    async def _call[Reply: (regions_pb2.DigestReply, regions_pb2.RowsReply, regions_pb2.MendReply)](
        self, side: _Side, method: str, request: Any, reply_type: type[Reply], timeout_s: float = CALL_TIMEOUT_S
    ) -> Reply:
        """Send a request to either region, and repeat it for a while if it is refused. Raises PeerError."""
        request.table.CopyFrom(side.name)
        delays = iter(RETRY_DELAYS_S)
        while True:
            reply: Reply
            if side.is_here:
                reply = await self._local[method](request)
            else:
                reply = await self._peers.call(side.name.to_region, method, request, reply_type, timeout_s)
            if not reply.error:
                return reply
            await self._wait(delays, reply.error)

    async def _wait(self, delays: Iterator[float], reason: str) -> None:
        """Sleep for the next delay. Raises PeerError if none is left."""
        if (delay := next(delays, None)) is None:
            raise PeerError(reason)
        await self._sleep(delay)


def _with_keys(rows: _Rows, keys: Sequence[bytes]) -> list[storage_pb2.RegionalRow]:
    wanted = set(keys)
    return [row for row in rows if row.key in wanted]
