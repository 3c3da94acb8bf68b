"""Applies changes from other regions to this region's partitions.

This is the receiving end of `link.py` and of the repairs of `compare.py`. Regions split their tables independently, so
the rows of one request are regrouped by local partition. Each partition's leader then decides by last writer wins
whether a row *won* and is written, or *lost*.

A link's rows carry their *positions* in the log of the sending partition. Each local partition remembers up to which
position it has *taken* that partition's changes, and ignores earlier ones, so a request may be repeated. The repairs of
a comparison, called *mending*, have no positions.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final, Protocol, TypeVar

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.requests.call import Call, PartitionSplitError, StalePlanError
from trizone.cluster.requests.partition_map import RoutingView
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.regions import PRESENT, replica_of
from trizone.dynamo.table import Table

ATTEMPTS_MAX: Final = 5
"""Maximum attempts at a request while the table keeps changing."""

R = TypeVar("R")


class NotInRegionError(Exception):
    """The request names something that this region does not have. The message is one plain sentence."""


class ApplyCaller(RoutingView, Protocol):
    """The part of the request executor that applying and comparing use."""

    async def call(self, call: Call) -> storage_pb2.Reply:
        """Send a request to a partition and return its reply, never a refusal. Raises ApiError."""
        ...

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        """Send all calls, and return the reply or error of each, in order."""
        ...


class ApplyCatalog(Protocol):
    """The region's own catalog."""

    @property
    def topology(self) -> Topology:
        """The newest view."""
        ...

    async def refresh(self) -> None:
        """Fetch a newer view, if there is one."""
        ...


def named_table(topology: Topology, own_region: str, name: regions_pb2.TableName) -> Table:
    """Return the local table that another region's request names. Raises NotInRegionError.

    Both regions must be current replicas (`PRESENT`), and must have joined at the times that the sender states:
    `name.since` for this region, and `name.life` for the sender, `name.region`. So a region that left and rejoined is
    not confused with its earlier replica.
    """
    if name.to_region != own_region:
        raise NotInRegionError(f"This is region {own_region}, not {name.to_region}")
    table = topology.table_named(name.table)
    # Only a global table has a `region`.
    if table is None or not table.region or table.status in ("CREATING", "DELETING"):
        raise NotInRegionError(f"Region {own_region} has no global table {name.table} yet")
    mine, theirs = replica_of(table, own_region), replica_of(table, name.region)
    if mine is None or mine.since != name.since or mine.state not in PRESENT:
        raise NotInRegionError(f"Table {name.table} in region {own_region} is not the replica that {name.region} means")
    if theirs is None or theirs.since != name.life or theirs.state not in PRESENT:
        raise NotInRegionError(f"Region {name.region} is no replica of table {name.table} that {own_region} knows of")
    return table


class RegionApplier:
    """Serves `Regions/Apply` and `Regions/Mend`."""

    def __init__(self, region: str, catalog: ApplyCatalog, requests: ApplyCaller) -> None:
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

    async def _with_retries(self, work: Callable[[], Awaitable[R]], error_reply: Callable[[str], R]) -> R:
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
        table = named_table(self._catalog.topology, self._region, request.table)
        calls = [
            Call(
                table,
                rows[0].key,  # routes the call to the partition of all these rows
                storage_pb2.RegionalWrite(
                    life=request.table.life,
                    source=request.source,
                    position=request.position,
                    rows=rows,
                    read_ms=request.read_ms,
                ),
            )
            for rows in by_partition(self._requests.topology, table, request.rows)
        ]
        reply = regions_pb2.ApplyReply(taken=request.position)
        for result in await self._requests.call_all(calls):
            if isinstance(result, ApiError):
                raise result
            if result.HasField("failure"):
                return regions_pb2.ApplyReply(error_type=result.failure.type, error=result.failure.message)
            reply.taken = min(reply.taken, result.write.taken)  # the sender resends what any partition has not taken
            reply.won += result.write.won
            reply.lost += result.write.lost
        return reply

    async def _mend(self, request: regions_pb2.MendRequest) -> regions_pb2.MendReply:
        table = named_table(self._catalog.topology, self._region, request.table)
        return await mend(self._requests, self._requests.topology, table, request.rows, request.read_ms)


async def mend(
    requests: ApplyCaller, topology: Topology, table: Table, rows: Iterable[storage_pb2.RegionalRow], read_ms: int
) -> regions_pb2.MendReply:
    """Write those of a comparison's rows that win, and count them. Raises ApiError.

    `read_ms` is when the rows were read. Storage nodes refuse old reads, which could bring a deleted item back.
    """
    calls = [
        Call(table, group[0].key, storage_pb2.RegionalWrite(rows=group, read_ms=read_ms))
        for group in by_partition(topology, table, rows)
    ]
    reply = regions_pb2.MendReply()
    for result in await requests.call_all(calls):
        if isinstance(result, ApiError):
            raise result
        if result.HasField("failure"):
            raise ApiError(result.failure.type, result.failure.message)
        reply.won += result.write.won
        reply.lost += result.write.lost
    return reply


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
