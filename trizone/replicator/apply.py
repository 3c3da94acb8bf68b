"""Applies changes from other regions to this region's partitions.

This is the receiving end of `link.py` and of the repairs of `compare.py`. Regions split their tables independently, so
the rows of one request are regrouped by local partition. Each partition's leader then decides by last writer wins
whether a row *won* and is written, or *lost*.

A link's rows carry their *positions* in the log of the sending partition. Each local partition remembers up to which
position it has *taken* that partition's changes, and ignores earlier ones, so a request may be repeated. The repairs of
a comparison, called *mending*, have no positions.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from typing import Final, Protocol

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.requests.call import Call, PartitionSplitError, StalePlanError
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.link_states import explanation, is_paused, restored_regions
from trizone.dynamo.regions import NOT_READY
from trizone.dynamo.table import RegionReplica, Table
from trizone.replicator.missing_rows import MissingRow, judge
from trizone.replicator.naming import NotInRegionError, PartitionCaller, named_link, succeeded

ATTEMPTS_MAX: Final = 5
"""Maximum attempts at a request while the table keeps changing."""

TURN_ROWS: Final = 128
TURN_BYTES: Final = 512 << 10
"""A partition gets a large request in turns of this size, between which it serves its clients."""

type _Rows = Sequence[storage_pb2.RegionalRow]
_Mend = regions_pb2.MendRequest


class ApplyCatalog(Protocol):
    """The region's own catalog."""

    @property
    def topology(self) -> Topology:
        """The newest view."""
        ...

    async def refresh(self) -> None:
        """Fetch a newer view, if there is one."""
        ...


class ItemSaver(Protocol):
    """Keeps items in other tables. Both methods return once the rows are durable, and raise ApiError."""

    async def save(self, table: Table, entry: RegionReplica, rows: _Rows) -> None:
        """Save items that the refill of the entry's link removes."""
        ...

    async def save_overwritten(self, table: Table, entry: RegionReplica, rows: _Rows) -> None:
        """Save items that lose to the writes of a restored region."""
        ...


class RegionApplier:
    """Serves `Regions/Apply` and `Regions/Mend`. `saver` keeps the items that a refill removes or overwrites."""

    def __init__(self, region: str, catalog: ApplyCatalog, requests: PartitionCaller, saver: ItemSaver) -> None:
        self._saver = saver
        self._region = region
        self._catalog = catalog
        self._requests = requests

    async def apply(self, request: regions_pb2.ApplyRequest) -> regions_pb2.ApplyReply:
        """Apply the changes of one remote partition. The reply's `taken` says up to where they are durable.

        The error type "Passing" stands for a transient failure, after which the sender tries again.
        """
        return await self._with_retries(
            lambda: self._apply(request), lambda text: regions_pb2.ApplyReply(error_type="Passing", error=text)
        )

    async def mend(self, request: regions_pb2.MendRequest) -> regions_pb2.MendReply:
        """Apply repair rows from a comparison."""
        return await self._with_retries(lambda: self._mend(request), lambda text: regions_pb2.MendReply(error=text))

    async def _with_retries[R](self, work: Callable[[], Awaitable[R]], error_reply: Callable[[str], R]) -> R:
        """Run `work`, again after a split or schema change, and turn failures into a reply with `error_reply`."""
        for _ in range(ATTEMPTS_MAX):
            try:
                return await work()
            except PartitionSplitError:
                continue  # the children inherit the accepted positions, so they ignore what the parent has applied
            except StalePlanError:
                await self._catalog.refresh()
            except NotInRegionError as error:
                await self._catalog.refresh()  # it may be out of date, in which case the sender's retry succeeds
                return error_reply(str(error))
            except ApiError as error:
                return error_reply(error.message)
        return error_reply("The table's partitions or schema changed during every attempt")

    async def _apply(self, request: regions_pb2.ApplyRequest) -> regions_pb2.ApplyReply:
        table, entry = named_link(self._catalog.topology, self._region, request.table)
        if is_paused(entry.link):
            return regions_pb2.ApplyReply(error_type=NOT_READY, error=explanation(table, entry))
        groups = by_partition(self._requests.topology, table, request.rows)
        queues = [self._writes(request, entry, rows) for rows in groups]
        reply = regions_pb2.ApplyReply(taken=request.position)
        while queues := [queue for queue in queues if queue]:
            results = await self._requests.call_all([Call(table, queue[0].rows[0].key, queue[0]) for queue in queues])
            for queue, result in zip(queues, results, strict=True):
                if isinstance(result, ApiError):
                    raise result
                if result.HasField("failure"):
                    return regions_pb2.ApplyReply(error_type=result.failure.type, error=result.failure.message)
                reply.won += result.write.won
                reply.lost += result.write.lost
                reply.attestations.extend(result.write.attestations)
                if result.write.taken < queue.pop(0).position:  # a later turn would pass over the rest of this one
                    reply.taken = min(reply.taken, result.write.taken)
                    queue.clear()
        return reply

    def _writes(
        self, request: regions_pb2.ApplyRequest, entry: RegionReplica, rows: _Rows
    ) -> list[storage_pb2.RegionalWrite]:
        """Return the turns in which one partition takes its rows."""
        number = entry.number
        writes = [
            storage_pb2.RegionalWrite(
                # A restored sender uses its positions again, so each refill counts them under a life of its own.
                life=entry.number if entry.link.generation else entry.since,
                source=request.source,
                position=turn[-1].position,
                rows=turn,
                read_ms=request.read_ms,
                refilled_ms=entry.link.generation,
                number=number,
                attestations=request.attestations if number else (),
            )
            for turn in turns(rows)
        ]
        writes[-1].position = request.position
        return writes

    async def _mend(self, request: regions_pb2.MendRequest) -> regions_pb2.MendReply:
        table, entry = named_link(self._catalog.topology, self._region, request.table)
        reply = regions_pb2.MendReply()
        rows: _Rows = request.rows
        if request.mode == _Mend.REMOVE:
            await self._saver.save(table, entry, rows)
            rows = tombstones_for(rows)
        # The link may have broken since the other region began its comparison.
        checks_floor = request.mode != _Mend.COPY or entry.link.state != "INTACT"
        doubted = await self._write(table, entry, rows, request, reply, checks_floor=checks_floor)
        kept = []
        for row, horizon in doubted:
            match judge(row, table, entry, horizon) if request.mode == _Mend.JUDGE else MissingRow.UNDECIDED:
                case MissingRow.KEPT:
                    kept.append(row)
                case MissingRow.DELETED:
                    reply.deleted.append(row.key)
                case MissingRow.UNDECIDED:
                    reply.undecided += 1
        await self._write(table, entry, kept, request, reply, checks_floor=False)
        return reply

    async def _write(
        self,
        table: Table,
        entry: RegionReplica,
        rows: _Rows,
        request: regions_pb2.MendRequest,
        reply: regions_pb2.MendReply,
        *,
        checks_floor: bool,
    ) -> list[tuple[storage_pb2.RegionalRow, int]]:
        """Write those of a comparison's rows that win, and count them in `reply`.

        Returns the rows below their partition's floor, each with its horizon. A partition holds back a restored
        region's row until the item that it overwrites is saved, and then gets it again.
        """
        shared = storage_pb2.RegionalWrite(
            read_ms=request.read_ms,
            delivered=request.delivered,
            number=entry.number,
            checks_floor=checks_floor,
            restored=sorted({*request.restored, *restored_regions(table)} - {self._region}),
        )
        horizons: dict[bytes, int] = {}
        remaining = {row.key: row for row in rows}
        while remaining:
            results = await self._send(table, shared, remaining.values())
            for written in results:
                reply.won += written.won
                reply.lost += written.lost
                reply.locked.extend(written.locked)
                horizons |= dict.fromkeys(written.below_floor, written.horizon)
            remaining = {key: remaining[key] for written in results for key in written.held_back}
            if overwritten := [item for written in results for item in written.overwritten]:
                await self._saver.save_overwritten(table, entry, overwritten)
            for item in overwritten:
                remaining[item.key].saved = item.stamp
        return [(row, horizons[row.key]) for row in rows if row.key in horizons]

    async def _send(
        self, table: Table, shared: storage_pb2.RegionalWrite, rows: Iterable[storage_pb2.RegionalRow]
    ) -> list[storage_pb2.WriteReply]:
        """Send each partition its rows, with the other fields of `shared`. Raises ApiError."""
        calls = []
        for group in by_partition(self._requests.topology, table, rows):
            write = storage_pb2.RegionalWrite(rows=group)
            write.MergeFrom(shared)
            calls.append(Call(table, group[0].key, write))
        return [succeeded(result).write for result in await self._requests.call_all(calls)]


def tombstones_for(rows: _Rows) -> _Rows:
    """Return the tombstones that remove exactly these versions, and no later write."""
    return [storage_pb2.RegionalRow(key=row.key, deleted=True, stamp=row.stamp, region=row.region) for row in rows]


def turns(rows: _Rows) -> Iterator[_Rows]:
    """Cut ordered rows into turns. The rows of one position stay together."""
    first = size = 0
    for index, row in enumerate(rows):
        if (index - first >= TURN_ROWS or size >= TURN_BYTES) and row.position != rows[index - 1].position:
            yield rows[first:index]
            first, size = index, 0
        size += len(row.body)
    yield rows[first:]


def by_partition(
    topology: Topology, table: Table, rows: Iterable[storage_pb2.RegionalRow]
) -> list[list[storage_pb2.RegionalRow]]:
    """Group rows by the local partition that owns their key, keeping their order. Raises NotInRegionError."""
    groups: dict[int, list[storage_pb2.RegionalRow]] = {}
    for row in rows:
        try:
            partition = topology.partition_for(table.id, row.key)
        except LookupError as error:
            raise NotInRegionError(str(error)) from error
        groups.setdefault(partition.id, []).append(row)
    return list(groups.values())
