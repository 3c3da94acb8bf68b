"""Replicates the changes of one partition to one region. The replicator runs one such *link* per pair.

The partition's leader keeps a *cursor* for the region, the log position up to which the region has all changes, and
returns the changes after it in order. The link sends one request at a time, waits until it is durable there, and
confirms it to the leader with its next read. The cursor therefore never runs ahead. A replicator that takes over
resumes at the cursor, and the region ignores the duplicates.

The link reports these conditions in its `state`:

- *standby*: the leader lets another replicator read for this region.
- *cut off*: the region fell so far behind that the leader no longer keeps changes for it.
- *parked*: the region rejects the changes, because their timestamps are too far ahead of its clock. The link keeps
  reading and sending them again.
- *filled*: the region has received the items that existed before it joined.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple, Protocol

from trizone.cluster.catalog.topology import Partition, PartitionState, Topology
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import RegionReplica, Table
from trizone.replicator.peers import PeerError, PeerRegions
from trizone.replicator.status import LinkState

LONG_POLL_MS: Final = 1_000
"""How long the leader holds a read while there are no changes."""
STANDBY_INTERVAL_S: Final = 1.0
"""How often a link that stands by, or whose region is cut off, asks the leader again."""
BACKOFF_STEP_S: Final = 0.2
BACKOFF_MAX_S: Final = 2.0
"""Upper limit of the backoff after failures."""
PARKED_INTERVAL_S: Final = 1.0
"""How often a parked link resends its changes."""
STALE_RETRY_INTERVAL_S: Final = 0.1
BLOCKED_RETRY_INTERVAL_S: Final = 0.02
"""Delay before resending changes that a transaction blocked."""
BACKLOG_POLL_INTERVAL_S: Final = 1.0
"""How often the leader is polled for the backlog."""
AHEAD: Final = "RegionalChangeAhead"
"""The error type with which a region rejects a change whose stamp is too far ahead of its clock."""

_log = logging.getLogger(__name__)


class LinkError(Exception):
    """The changes could not be delivered. The message is one plain sentence."""


class LinkCaller(Protocol):
    """The part of the request executor that a link uses."""

    async def call(self, call: Call) -> storage_pb2.Reply:
        """Send a request to a partition and return its reply, never a refusal. Raises ApiError."""
        ...


class LinkKey(NamedTuple):
    """Identifies a link.

    `number` is the id by which storage nodes know the receiving region, and `since` is when that region joined the
    table. Both change if it leaves and rejoins, so it then gets new links.
    """

    table: int
    partition: int
    region: str
    number: int
    since: int


class RegionLinkHost(Protocol):
    """What a link needs of its replicator."""

    clock: Clock
    region: str
    reader: int
    """A random id of this process, by which a partition's leader tells the replicators apart."""
    peers: PeerRegions

    @property
    def requests(self) -> LinkCaller:
        """The executor of requests to this region's storage nodes."""
        ...

    @property
    def topology(self) -> Topology:
        """The newest view of the region's own catalog."""
        ...

    def update_links(self) -> None:
        """Start and stop links to match `topology`."""
        ...


class Link:
    """Replicates one partition to one region."""

    def __init__(self, key: LinkKey, host: RegionLinkHost, sleep: Callable[[float], Awaitable[None]]) -> None:
        self.key = key
        self.state = LinkState()
        self._host = host
        self._sleep = sleep
        self._delivered_position = 0  # the region durably has all changes up to here; 0 before the first read
        self._failures = 0
        self._has_seen_seal = False
        self._backlog_polled_at = 0.0

    async def run(self) -> None:
        """Replicate until cancelled, backing off after failures."""
        while True:
            try:
                await self._sleep(await self._step())
                self._failures = 0
            except StalePlanError:  # the table changed or the partition split: a newer view comes by itself
                await self._sleep(STALE_RETRY_INTERVAL_S)
            except (ApiError, PeerError, LinkError) as error:
                self._record_failure(str(error))
                await self._sleep(min(BACKOFF_MAX_S, BACKOFF_STEP_S * self._failures))

    def _record_failure(self, reason: str) -> None:
        self._failures += 1
        if reason != self.state.last_error:
            _log.info("partition %d to %s: %s", self.key.partition, self.key.region, reason)
        self.state.failed(reason, self._host.clock.wall())

    async def _step(self) -> float:
        """Read and send one batch, and return the delay before the next. Raises ApiError, PeerError, LinkError."""
        table, partition = self._table_and_partition()
        if partition.state is PartitionState.SEALED and not self._has_seen_seal:
            self._has_seen_seal = True
            self._host.update_links()  # the partition has split, and its children need links
        read = storage_pb2.ReadChanges(
            number=self.key.number,
            after=self._delivered_position,
            confirmed=self._delivered_position,
            wait_ms=LONG_POLL_MS,
            reader=self._host.reader,
            expect_active=partition.state is PartitionState.ACTIVE,
        )
        reply = await self._host.requests.call(Call.to(partition, table, read))
        if not reply.HasField("changes"):
            raise LinkError(reply.failure.message or "The leader does not tell its changes")
        changes = reply.changes
        self.state.cut_off, self.state.standby = changes.cut_off, changes.busy
        if not changes.rows:  # another replicator may have delivered what was refused
            self.state.parked = False
        if changes.cut_off or changes.busy:  # busy: another replicator reads for this region
            self.state.filled = self.state.filled or changes.filled
            self.state.waiting = self.state.waiting_since_ms = 0
            return STANDBY_INTERVAL_S
        await self._poll_backlog(table, partition)
        if changes.rows:
            await self._send(table, changes)
        if self.state.parked:  # keep the position, so that the next step reads the rejected changes again
            return PARKED_INTERVAL_S
        self._delivered_position = max(self._delivered_position, changes.next)
        self.state.filled = self.state.filled or changes.filled
        return 0.0

    def _table_and_partition(self) -> tuple[Table, Partition]:
        """Return both from the newest topology. Raises LinkError if either is gone."""
        topology = self._host.topology
        table, partition = topology.live_table(self.key.table), topology.partition(self.key.partition)
        if table is None or partition is None:
            raise LinkError("The table is gone")
        return table, partition

    async def _poll_backlog(self, table: Table, partition: Partition) -> None:
        """Ask the leader how many changes the region lacks, for the status, unless that was done recently."""
        now = self._host.clock.boottime()
        if now - self._backlog_polled_at < BACKLOG_POLL_INTERVAL_S:
            return
        self._backlog_polled_at = now
        read = storage_pb2.ReadRegion(number=self.key.number, taken=self._delivered_position)
        reply = await self._host.requests.call(Call.to(partition, table, read))
        if reply.HasField("region"):
            self.state.waiting = reply.region.waiting
            self.state.waiting_since_ms = reply.region.waiting_since_ms

    async def _send(self, table: Table, changes: storage_pb2.ChangesReply) -> None:
        """Send the rows to the region, and return once they are durable there or the link is parked."""
        rows, position = list(changes.rows), changes.rows[-1].position
        own = replica_of(table, self._host.region)
        request = regions_pb2.ApplyRequest(
            table=regions_pb2.TableName(
                region=self._host.region,
                to_region=self.key.region,
                table=table.name,
                since=self.key.since,
                life=0 if own is None else own.since,  # when this region joined; the receiver checks both times
            ),
            source=self.key.partition,
            position=position,
            read_ms=changes.read_ms,
        )
        while rows:
            del request.rows[:]
            request.rows.extend(rows)
            reply = await self._host.peers.call(self.key.region, "Apply", request, regions_pb2.ApplyReply)
            if reply.error:
                self._park_or_raise(reply)
                return
            self.state.parked = False
            self.state.won += reply.won
            self.state.conflicts += reply.lost
            # The region may have taken only the first rows, as when a transaction locks an item.
            remaining = [row for row in rows if row.position > reply.taken]
            self.state.sent += len(rows) - len(remaining)
            rows = remaining
            if rows:
                await self._sleep(BLOCKED_RETRY_INTERVAL_S)

    def _park_or_raise(self, reply: regions_pb2.ApplyReply) -> None:
        """Handle a rejected batch: *park*, that is, wait until the regions' times agree, or raise LinkError."""
        if reply.error_type != AHEAD:
            raise LinkError(reply.error)
        if not self.state.parked:
            _log.error("partition %d to %s is parked: %s", self.key.partition, self.key.region, reply.error)
        self.state.parked = True
        self.state.failed(reply.error, self._host.clock.wall())


def wanted_links(
    tables: list[Table], topology: Topology, readers: Callable[[Table], tuple[RegionReplica, ...]]
) -> set[LinkKey]:
    """Return the keys of the links that should run, given the regions that `readers(table)` sends changes to.

    A partition that is sealed by a split still holds changes, so it keeps its links until it is dropped.
    """
    return {
        LinkKey(table.id, partition.id, replica.region, replica.number, replica.since)
        for table in tables
        if table.status not in ("CREATING", "DELETING")
        for replica in readers(table)
        if replica.state != "CREATING"
        for partition in (*topology.sealed_partitions_of(table.id), *topology.partitions_of(table.id))
    }
