"""Scrubs a node's data: searches slowly and continuously for corruption that no request has met yet.

The scrub walks each replica in turn, beginning with the one that was checked longest ago (`scrub_dates`). It compares
the pages with their table. It also verifies each row's checksum and the sum of all rows, which reveals what faulty
memory has changed before it was written. Then it reads the log's full segments. Leaders compare their replicas' sums at
common positions (`row_agreement`), where two of three outvote the third. `repair` fixes the damage.
"""

import asyncio
import logging
from collections.abc import Iterable
from functools import partial
from operator import sub
from typing import Final

from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import TransportError
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.pace import Pace
from trizone.cluster.wire import replication_pb2
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.core.log_errors import LogCorrupt, LogTrimmed
from trizone.storagenode.core.store_errors import DAMAGE, StoreLocked
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import ReplicaState, StorePurpose
from trizone.storagenode.replicas.walking import ROW_BYTES, steps
from trizone.storagenode.state.row_agreement import judge
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.integrity.verification import require_intact
from trizone.storagenode.storage.row_sums import RowWalk
from trizone.storagenode.storage.store import StoreBroken
from trizone.storagenode.upkeep.repair import Repairs
from trizone.storagenode.upkeep.scrub_dates import ScrubDates

METHOD: Final = "Peer/Sums"
COMPARE_INTERVAL_S: Final = 10.0
FULL_COMPARE_ROUNDS: Final = 60
"""Once in this many rounds, partitions are compared even if they are unchanged since they last agreed."""
LOG_BYTES: Final = 1 << 20
"""Log bytes verified per slice."""
DISK_READ_BYTES: Final = 12 << 10
"""What a read from the disk counts for while clients need it too. Scattered pages use up IOPS, not bytes."""
UNDECIDED_ROUNDS: Final = 3
"""Consecutive undecided rounds before a mismatch is reported. A briefly lagging replica may yet break the tie."""
CALL_TIMEOUT_S: Final = 5.0
BYTES_PER_SECOND_MIN: Final = 4 << 20
"""The minimum scrub rate: about 1 % of a core."""
SHARE_OF_INTERVAL: Final = 0.5
"""Rounds start this fraction of the interval apart, so damage just after a check is still found within it."""
LOCKED_RETRY_INTERVAL_S: Final = 2.0
"""How often a round returns to the replicas that lacked their encryption keys."""
ROUND_PAUSE_MIN_S: Final = 0.1

_log = logging.getLogger(__name__)
type _Sums = dict[int, dict[int, int]]
"""Replica id → log position → the sum of its rows at that position."""


def rate(work: int, interval: float, allowed: int) -> int:
    """Return the rate that scrubs `work` bytes in half the time between rounds, capped at `allowed` bytes a second.

    This is slow enough to go unnoticed, and leaves a margin because client load slows the scrub.
    """
    return min(max(int(2 * work / (interval * SHARE_OF_INTERVAL)), BYTES_PER_SECOND_MIN), allowed)


class _SliceCost:
    """Says what each slice of one walk counts against the scrub's rate."""

    def __init__(self, hosted: HostedReplica) -> None:
        self._pages = hosted.pages
        self._new_changes = layout.change_key(hosted.partition.applied.position + 1)
        self._counts: tuple[int, ...] = (0, 0, 0, 0, self._pages.client_waits)

    def of_last_slice(self, walk: RowWalk) -> int:
        """Return the cost in bytes. Rows that a stream adds ahead of the walk are free, or it might never end."""
        counts = walk.found.rows, walk.found.size, walk.written_rows, walk.disk_reads, self._pages.client_waits
        rows, size, written_rows, reads, client_waits = map(sub, counts, self._counts)
        self._counts = counts
        cost: int = size + rows * ROW_BYTES
        if rows and walk.low > self._new_changes:
            cost = cost * max(0, rows - written_rows) // rows
        return cost + int(reads * DISK_READ_BYTES if client_waits else 0)


class Scrub:
    """A node's two scrub loops, `run` and `run_comparing`, and the handler `serve` for other nodes' comparisons.

    The public counters are for metrics.
    """

    def __init__(self, parts: NodeParts, repairs: Repairs, disk: Disk) -> None:
        self._clock = parts.clock
        self._transport = parts.transport
        self._log = parts.log
        self._replicas = parts.replicas
        self._peers = parts.peers
        self._damaged_segments = parts.damaged_segments
        self._node = parts.identity.node
        self._repairs = repairs
        self._executor = parts.executor
        self._cluster_id = parts.settings.cluster_id
        self._interval = parts.settings.scrub_interval
        self._settings = parts.settings
        folder = None if parts.settings.ephemeral else parts.settings.data
        self._dates = ScrubDates(self._clock, disk, self._executor, folder)
        is_slowed = partial(parts.level.slows, NodeJob.SCRUB)
        self._pace = Pace(parts.settings.scrub_bytes_per_second, self._clock, is_slowed, NodeJob.SCRUB.rate)
        self._undecided: dict[int, int] = parts.replicas.notes()  # partition → consecutive undecided rounds
        self._rounds = 0
        self._agreed: dict[int, tuple[int, int]] = parts.replicas.notes()
        """By partition: the position and the membership, by version, at which all members' rows were the same."""
        self.rows_checked = 0
        self.log_bytes_checked = 0
        self.replicas_checked = 0
        self.replicas_compared = 0
        self.damaged_rows = 0
        self.wrong_sums = 0
        self.differences = 0  # comparisons that found replicas to differ

    # --- the replica's own rows ---

    @property
    def oldest_age_s(self) -> float:
        """The time since the last check of the replica that has waited longest, of those that can be checked."""
        checkable = (hosted for hosted in self._replicas if hosted.allows(StorePurpose.CHECK))
        return self._dates.oldest_age_s(hosted.replica.replica for hosted in checkable)

    async def run(self) -> None:
        """Scrub all replicas in rounds, until cancelled."""
        await self._dates.load()
        while True:
            began_at = self._clock.boottime()
            self._pace.bytes_per_second = self._rate_for_round()
            locked = await self._check_unlocked(self._in_turn())
            await self.check_log()
            ends_at = began_at + self._interval * SHARE_OF_INTERVAL
            while locked and self._clock.boottime() + LOCKED_RETRY_INTERVAL_S < ends_at:
                await asyncio.sleep(LOCKED_RETRY_INTERVAL_S)
                locked = await self._check_unlocked(locked)
            locked.clear()  # hold no reference to a replica during the long sleep
            await asyncio.sleep(max(ends_at - self._clock.boottime(), ROUND_PAUSE_MIN_S))

    def _in_turn(self) -> list[HostedReplica]:
        by_id = {hosted.replica.replica: hosted for hosted in self._replicas}
        return [by_id[replica] for replica in self._dates.turns(by_id)]

    async def _check_unlocked(self, replicas: Iterable[HostedReplica]) -> list[HostedReplica]:
        """Check these replicas, and return those that lack their keys, as all encrypted ones do just after a start."""
        locked = []
        for hosted in replicas:
            await self._dates.save()
            with containing(hosted, ReplicaWork.SCRUB):
                await self.check(hosted)
            if ReplicaState.LOCKED in hosted.lifecycle.states:
                locked.append(hosted)
        await self._dates.save(at_once=True)
        return locked

    def _rate_for_round(self) -> int:
        """Return the bytes per second for the round that begins, from the size of the stores and the log."""
        settings, log = self._settings, self._log
        applied = [hosted.partition.applied for hosted in self._replicas]
        work = sum(state.size + state.items * ROW_BYTES for state in applied)
        work += log.segment_offsets()[log.current_segment]
        return rate(work, self._interval, settings.scrub_bytes_per_second)

    async def check(self, hosted: HostedReplica) -> None:
        """Verify one replica's rows and their sum, and report any damage for repair."""
        if not hosted.allows(StorePurpose.CHECK):
            return
        rows_counted, cost = 0, _SliceCost(hosted)
        try:
            async for walk in steps(hosted.store, self._executor, hosted.pages):
                if walk.void or not hosted.allows(StorePurpose.CHECK):
                    return
                self.rows_checked += walk.found.rows - rows_counted
                rows_counted = walk.found.rows
                if walk.whole:  # it has seen the last row
                    self.replicas_checked += 1
                    self.damaged_rows += walk.found.damaged_rows
                    self._dates.checked(hosted.replica.replica)
                    require_intact(walk, hosted.store)
                await self._pace.take(cost.of_last_slice(walk))
        except StoreLocked:
            return
        except DAMAGE as error:
            if hosted.allows(StorePurpose.CHECK):
                self.wrong_sums += isinstance(error, StoreBroken)
                hosted.found_damage(error)

    # --- the node's log ---

    async def check_log(self) -> None:
        """Verify the log's full segments. A damaged one is recorded, so that checkpoints cover it and it is trimmed."""
        log = self._log
        for segment in range(log.oldest_segment, log.current_segment):
            resume_at = 0
            try:
                while True:
                    check = partial(log.check, segment, resume_at, LOG_BYTES)
                    resume_at, size = await self._executor.run(check)
                    self.log_bytes_checked += size
                    await self._pace.take(size)
                    if not resume_at:  # the end of the segment
                        break
            except LogTrimmed:
                continue
            except LogCorrupt as error:
                self._damaged_segments.add(error)

    # --- between replicas ---

    async def run_comparing(self) -> None:
        """Periodically compare the partitions led here, until cancelled."""
        while True:
            await asyncio.sleep(min(COMPARE_INTERVAL_S, self._interval))
            await self.compare()

    async def compare(self) -> None:
        """Compare checksums with the other replicas of the partitions led here, with one call per node."""
        self._rounds += 1
        if self._rounds % FULL_COMPARE_ROUNDS == 0:
            self._agreed.clear()
        requests: dict[int, replication_pb2.SumsRequest] = {}  # by node
        own_sums: dict[int, dict[int, int]] = {}  # by partition and position
        for hosted in self._replicas:
            # Only unsplit partitions are compared: sealed replicas release their rows at different times.
            if not (hosted.owns_keys and hosted.allows(StorePurpose.CHECK)):
                continue
            known = hosted.partition.row_sums.known()  # by log position
            if self._agreed.get(hosted.partition_id) == (max(known), hosted.replica.membership.version):
                continue  # nothing was written since
            own_sums[hosted.partition_id] = known
            for replica, node in hosted.nodes.items():
                if replica != hosted.replica.replica and node:
                    query = requests.setdefault(node, self._new_request(node)).replicas.add()
                    query.partition, query.replica = hosted.partition_id, replica
                    query.positions.extend(known)
        peer_sums: dict[int, _Sums] = {}  # by partition
        for node in sorted(requests):
            for answer in await self._call_peer(node, requests[node]):
                if not answer.positions:
                    continue  # it has no checksum at any of these positions yet
                sums = peer_sums.setdefault(answer.partition, {})
                sums[answer.replica] = dict(zip(answer.positions, _decode_sums(answer.sums), strict=False))
        for partition, sums in peer_sums.items():
            hosted_now = self._replicas.get(partition)
            if hosted_now is not None and hosted_now.serving:
                sums[hosted_now.replica.replica] = own_sums[partition]
                with containing(hosted_now, ReplicaWork.SCRUB):
                    await self._act_on_sums(hosted_now, sums)

    def _new_request(self, node: int) -> replication_pb2.SumsRequest:
        return replication_pb2.SumsRequest(cluster_id=self._cluster_id, from_node=self._node, to_node=node)

    async def _call_peer(self, node: int, request: replication_pb2.SumsRequest) -> list[replication_pb2.ReplicaSums]:
        """Call Peer/Sums on a node and return its replicas' sums, or none if it cannot be reached."""
        address = self._peers.address_of(node)
        if address is None:
            return []
        try:
            answer = await self._transport.call(
                address, METHOD, request.SerializeToString(), CALL_TIMEOUT_S, Envelope(node)
            )
        except TransportError:
            return []  # the next round asks again
        return list(replication_pb2.SumsReply.FromString(answer).replicas)

    async def _act_on_sums(self, hosted: HostedReplica, sums: _Sums) -> None:
        """Compare one partition's sums: remember an agreement, have an outvoted replica repaired, or log a tie."""
        verdict = judge(sums)
        self.replicas_compared += verdict.compared
        if verdict.undecided:
            rounds = self._undecided[hosted.partition_id] = self._undecided.get(hosted.partition_id, 0) + 1
            if rounds == UNDECIDED_ROUNDS:
                self.differences += 1
                _log.error(
                    "partition %d: its replicas differ, and nobody can tell which one is right: read the table's items "
                    "and compare them with a backup",
                    hosted.partition_id,
                )
            return
        self._undecided.pop(hosted.partition_id, None)
        if not verdict.odd:  # the id of the outvoted replica, or 0 for none
            newest, membership = max(sums[hosted.replica.replica]), hosted.replica.membership
            if sums.keys() == set(membership.replicas()) and all(newest in each for each in sums.values()):
                self._agreed[hosted.partition_id] = newest, membership.version
            return
        self.differences += 1
        if verdict.odd == hosted.replica.replica:
            self._repair_diverged(hosted)
            return
        request = self._new_request(hosted.nodes[verdict.odd])
        request.replicas.add(partition=hosted.partition_id, replica=verdict.odd, differs=True)
        await self._call_peer(request.to_node, request)

    def _repair_diverged(self, hosted: HostedReplica) -> None:
        reason = "its rows differ from those of the two other replicas"
        self._repairs.damaged(hosted, Damage.DIVERGED, reason)

    async def serve(self, message: bytes) -> bytes:
        """Answer a leader's Peer/Sums call with the sums it asks for, and repair a replica that it says `differs`."""
        request = replication_pb2.SumsRequest.FromString(message)
        reply = replication_pb2.SumsReply()
        if request.cluster_id != self._cluster_id or request.to_node != self._node:
            return reply.SerializeToString()
        for query in request.replicas:
            hosted = self._replicas.get(query.partition)
            if hosted is None or hosted.replica.replica != query.replica:
                continue
            if query.differs:
                self._repair_diverged(hosted)
            if not hosted.allows(StorePurpose.CHECK):
                continue
            known = hosted.partition.row_sums.known()
            positions = [position for position in query.positions if position in known]
            sums = b"".join(known[position].to_bytes(16, "little") for position in positions)
            reply.replicas.add(partition=query.partition, replica=query.replica, positions=positions, sums=sums)
        return reply.SerializeToString()


def _decode_sums(sums: bytes) -> list[int]:
    """Split concatenated 128-bit sums."""
    return [int.from_bytes(sums[at : at + 16], "little") for at in range(0, len(sums), 16)]
