"""Replicates the changes of one partition to one region. The replicator runs one such *link* per pair.

The partition's leader keeps a *cursor* for the region, the log position up to which the region has all changes, and
returns the changes after it in order. The link sends one request at a time, waits until it is durable there, and
confirms it to the leader with its next read. The cursor therefore never runs ahead. A replicator that takes over
resumes at the cursor, and the region ignores the duplicates.

With each new leader, and from time to time, the link holds a roll call (`attesting.py`). It also stores the
attestations with which the region acknowledges changes, before it confirms those changes.

The link reports these conditions in its `state`:

- *standby*: the leader lets another replicator read for this region.
- *cut off*: the region fell so far behind that the leader no longer keeps changes for it.
- *went back*: the partition has failed its roll call. In both cases, `refills.py` replaces the link.
- *parked*: the region rejects the changes, because their timestamps are too far ahead of its clock. The link keeps
  reading and sending them again.
- *filled*: the region has received the items that existed before it joined.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple, Protocol

from trizone.cluster.catalog.topology import Partition, PartitionState, Topology
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.link_states import is_paused
from trizone.dynamo.regions import NOT_READY, replica_of
from trizone.dynamo.table import RegionReplica, Table
from trizone.replicator.attesting import Attestations, RegionAttester, without_floors
from trizone.replicator.naming import name_for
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
ROLL_CALL_INTERVAL_S: Final = 30.0
"""The roll call is repeated, because an attestation may reach the other region's disks only after the first."""
SIBLINGS_WAIT_S: Final = 5.0
"""How long a new term's first changes wait for the roll calls of the table's other partitions."""
QUIET_RETRIES: Final = 20
"""How often a region that is not ready is asked again soon, before that counts as a failure."""
CONFIRM_INTERVAL_S: Final = 0.25
"""Attestations cost a log entry, so they are stored at most this often while changes keep coming."""
FOLLOW_UP_WAIT_MS: Final = 20
"""How long a read waits for more changes while something else remains to be done."""
REQUEST_SLICES: Final = 32
REQUEST_BYTES: Final = 2 << 20
"""A link that is behind joins slices of about 128 rows up to these limits, so that they share a round trip."""
LARGE_REQUESTS_MAX: Final = 16
"""How many links to one region may do so at once, which bounds the replicator's memory."""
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
    table. Both change if it leaves and rejoins, and the number with each refill, so it then gets new links.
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
    attester: RegionAttester
    large_requests: defaultdict[str, asyncio.Semaphore]
    """By region, each with `LARGE_REQUESTS_MAX` slots."""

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
        self.siblings: Sequence[LinkState] = ()
        """The states of all the table's links to this region."""
        self._awaits_siblings_until = 0.0
        self._host = host
        self._sleep = sleep
        self._delivered_position = 0  # the region durably has all changes up to here; 0 before the first read
        self._confirmed_position = 0  # and this region has stored the attestations of that
        self._acknowledged: dict[tuple[int, int], storage_pb2.Attestation] = {}  # not stored yet, by partition and term
        self._confirm_at = 0.0
        self._term: int | None = None  # the leader's term, to which both positions belong
        self._roll_call_at = 0.0
        self._has_announced = False
        self._failures = self._quiet_retries = 0
        self._has_seen_seal = False
        self._backlog_polled_at = 0.0

    async def run(self) -> None:
        """Replicate until cancelled, backing off after failures."""
        while True:
            try:
                delay_s = await self._step()
                self.state.is_failing = self.state.parked
                await self._sleep(delay_s)
                self._failures = self._quiet_retries = 0
            except StalePlanError:  # the table changed or the partition split: a newer view comes by itself
                await self._sleep(STALE_RETRY_INTERVAL_S)
            except (ApiError, PeerError, LinkError) as error:
                await self._sleep(self._delay_after(error))

    def _delay_after(self, error: Exception) -> float:
        if isinstance(error, ApiError) and error.type == NOT_READY and self._quiet_retries < QUIET_RETRIES:
            self._quiet_retries += 1
            return STALE_RETRY_INTERVAL_S
        self._record_failure(str(error))
        return min(BACKOFF_MAX_S, BACKOFF_STEP_S * self._failures)

    def _record_failure(self, reason: str) -> None:
        self._failures += 1
        if reason != self.state.last_error:
            _log.info("partition %d to %s: %s", self.key.partition, self.key.region, reason)
        self.state.failed(reason, self._host.clock.wall())

    async def _step(self) -> float:
        """Read and send one batch, and return the delay before the next. Raises ApiError, PeerError, LinkError."""
        table, entry, partition = self._current()
        if partition.state is PartitionState.SEALED and not self._has_seen_seal:
            self._has_seen_seal = True
            self._host.update_links()  # the partition has split, and its children need links
        await self._confirm(table, entry, partition)
        if self._host.clock.boottime() >= self._roll_call_at:
            await self._roll_call(table, entry, partition)
        if self.state.went_back:
            return STANDBY_INTERVAL_S
        if self._awaits_siblings():
            return STALE_RETRY_INTERVAL_S
        wait_ms = FOLLOW_UP_WAIT_MS if self._acknowledged else LONG_POLL_MS
        changes = await self._read(table, partition, self._delivered_position, wait_ms)
        if changes.needs_roll_call:
            self._roll_call_at = 0.0
            return 0.0
        self.state.cut_off, self.state.standby = changes.cut_off, changes.busy
        if not changes.rows:  # another replicator may have delivered what was refused
            self.state.parked = False
            self._confirm_at = 0.0
        if changes.filled:
            await self._announce(table, entry, partition)
            self.state.filled = True
        if changes.busy:  # another replicator reads for this region
            self.state.waiting = self.state.waiting_since_ms = 0
        if changes.cut_off or changes.busy:
            return STANDBY_INTERVAL_S
        if self._host.clock.boottime() - self._backlog_polled_at >= BACKLOG_POLL_INTERVAL_S:
            await self._poll_backlog(table, partition)
        if is_paused(entry.link):
            return STANDBY_INTERVAL_S
        if changes.rows:
            await self._deliver(table, entry, partition, changes)
        if self.state.parked:  # keep the position, so that the next step reads the rejected changes again
            return PARKED_INTERVAL_S
        self._delivered_position = max(self._delivered_position, changes.next)
        return 0.0

    def _current(self) -> tuple[Table, RegionReplica, Partition]:
        """Return the newest table, its entry for the region, and the partition. Raises LinkError, StalePlanError."""
        topology = self._host.topology
        table, partition = topology.live_table(self.key.table), topology.partition(self.key.partition)
        if table is None or partition is None:
            raise LinkError("The table is gone")
        entry = replica_of(table, self.key.region)
        if entry is None or (entry.number, entry.since) != (self.key.number, self.key.since):
            raise StalePlanError  # this link is about to be replaced
        return table, entry, partition

    async def _read(self, table: Table, partition: Partition, after: int, wait_ms: int) -> storage_pb2.ChangesReply:
        read = storage_pb2.ReadChanges(
            number=self.key.number,
            after=after,
            confirmed=self._confirmed_position,
            wait_ms=wait_ms,
            reader=self._host.reader,
            expect_active=partition.state is PartitionState.ACTIVE,
            term=self._term,
        )
        reply = await self._host.requests.call(Call.to(partition, table, read))
        if not reply.HasField("changes"):
            raise LinkError(reply.failure.message or "The leader does not tell its changes")
        return reply.changes

    async def _poll_backlog(self, table: Table, partition: Partition) -> storage_pb2.RegionReply:
        """Ask the leader how many changes the region lacks, for the status. After a gap, the last figures stay."""
        self._backlog_polled_at = self._host.clock.boottime()
        read = storage_pb2.ReadRegion(number=self.key.number, taken=self._delivered_position)
        state = (await self._host.requests.call(Call.to(partition, table, read))).region
        self.state.cut_off = state.cut_off
        self.state.went_back |= state.went_back  # the replicator that held that roll call may have died
        if not state.cut_off:
            self.state.waiting, self.state.waiting_since_ms = state.waiting, state.waiting_since_ms
        return state

    # --- attestations ---

    async def _roll_call(self, table: Table, entry: RegionReplica, partition: Partition) -> None:
        """Have the leader check its history. In a new term, resume at its cursor: positions may have been reused."""
        self.state.is_unconfirmed |= self._term is None
        epoch = (await self._poll_backlog(table, partition)).epoch
        state = await self._host.attester.roll_call(table, entry, partition, epoch)
        self._roll_call_at = self._host.clock.boottime() + ROLL_CALL_INTERVAL_S
        self.state.went_back = self.state.is_unconfirmed = state.went_back
        if state.term != self._term:
            self._term, self._delivered_position, self._confirmed_position = state.term, 0, 0
            self._awaits_siblings_until = self._host.clock.boottime() + SIBLINGS_WAIT_S

    def _awaits_siblings(self) -> bool:
        """Return whether another partition may yet show that the region went back.

        This one passes if it was idle after the copy. Its changes are then left to the refill, which saves the items
        that they overwrite.
        """
        if not self._awaits_siblings_until:
            return False
        is_early = self._host.clock.boottime() < self._awaits_siblings_until
        if any(each.went_back or (is_early and each.is_unconfirmed) for each in self.siblings):
            return True
        self._awaits_siblings_until = 0.0
        return False

    async def _confirm(self, table: Table, entry: RegionReplica, partition: Partition) -> None:
        """Let the next read confirm what was delivered, once the region's attestations of that are stored."""
        now = self._host.clock.boottime()
        if self._acknowledged and now >= self._confirm_at:
            await self._host.attester.keep(table, entry, list(self._acknowledged.values()), partition.keys)
            self._acknowledged, self._confirm_at = {}, now + CONFIRM_INTERVAL_S
        if not self._acknowledged:
            self._confirmed_position = self._delivered_position

    async def _announce(self, table: Table, entry: RegionReplica, partition: Partition) -> None:
        """Tell the region once that it has everything up to the cursor."""
        if self._has_announced or entry.link.state != "INTACT":
            return
        state = await self._poll_backlog(table, partition)
        if not state.HasField("term") or state.term != self._term:
            raise ApiError(NOT_READY, "The partition has a new leader")
        attestations = without_floors(state.attestations)
        _mark_delivered(attestations, state.cursor)
        await self._host.attester.send(table, entry, attestations)
        self._has_announced = True

    # --- sending ---

    async def _deliver(
        self, table: Table, entry: RegionReplica, partition: Partition, changes: storage_pb2.ChangesReply
    ) -> None:
        """Send the changes, after adding those that follow them if the link is behind.

        Requests stay small after a failure, which may have been a timeout.
        """
        slots = self._host.large_requests[entry.region]
        is_wanted = _has_more(changes) and not self._failures and not self.state.parked
        if not is_wanted or slots.locked():
            await self._send(table, entry, changes)
            return
        async with slots:
            last, size = changes, changes.ByteSize()
            for _ in range(REQUEST_SLICES - 1):
                if not _has_more(last) or size >= REQUEST_BYTES:
                    break
                last = await self._read(table, partition, changes.next, FOLLOW_UP_WAIT_MS)
                if last.next <= changes.next:
                    break
                changes.next, size = last.next, size + last.ByteSize()
                if last.rows:
                    changes.rows.extend(last.rows)
                    del changes.attestations[:]
                    changes.attestations.extend(last.attestations)
            await self._send(table, entry, changes)

    async def _send(self, table: Table, entry: RegionReplica, changes: storage_pb2.ChangesReply) -> None:
        """Send the rows to the region, and return once they are durable there or the link is parked."""
        rows, position = list(changes.rows), changes.rows[-1].position
        if changes.filled and entry.link.state == "INTACT":
            _mark_delivered(changes.attestations, position)
        request = regions_pb2.ApplyRequest(
            table=name_for(table, entry),
            source=self.key.partition,
            position=position,
            read_ms=changes.read_ms,
            attestations=() if self._term is None else changes.attestations,
        )
        while rows:
            del request.rows[:]
            request.rows.extend(rows)
            reply = await self._host.peers.call(self.key.region, "Apply", request, regions_pb2.ApplyReply)
            if reply.error:
                self._park_or_raise(reply)
                return
            self.state.parked = False
            if self._term is not None:
                self._acknowledged |= {(each.partition, each.term): each for each in reply.attestations}
            self.state.won += reply.won
            self.state.conflicts += reply.lost
            # The region may have taken only the first rows, as when a transaction locks an item.
            remaining = [row for row in rows if row.position > reply.taken]
            self.state.sent += len(rows) - len(remaining)
            rows = remaining
            if rows:
                await self._sleep(BLOCKED_RETRY_INTERVAL_S)

    def _park_or_raise(self, reply: regions_pb2.ApplyReply) -> None:
        """Handle a rejected batch: *park*, that is, wait until the regions' times agree, or raise an error."""
        if reply.error_type == NOT_READY:
            raise ApiError(NOT_READY, reply.error)
        if reply.error_type != AHEAD:
            raise LinkError(reply.error)
        if not self.state.parked:
            _log.error("partition %d to %s is parked: %s", self.key.partition, self.key.region, reply.error)
        self.state.parked = True
        self.state.failed(reply.error, self._host.clock.wall())


def _has_more(changes: storage_pb2.ChangesReply) -> bool:
    """Return whether another read would find rows at once. A backfill lists its next items only when it is read."""
    return changes.more or (bool(changes.rows) and not changes.filled)


def _mark_delivered(attestations: Attestations, position: int) -> None:
    for each in attestations:
        each.delivered = min(each.position, position)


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
