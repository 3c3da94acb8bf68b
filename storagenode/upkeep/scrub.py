"""Scrubbing: a slow, continuous search for corrupt data.

The scrub walks each replica in turn. It verifies every row's checksum and compares the sum of all rows with the stored
sum, which reveals rows hidden by a flipped bit. It also reads the log's full segments. Leaders compare their replicas'
sums at common positions (`row_agreement`), where two of three outvote the third. `repair` fixes the damage.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from trizone.cluster.net.transport import TransportError
from trizone.cluster.runtime.pace import Pace
from trizone.cluster.wire import replication_pb2
from trizone.storagenode.log.errors import LogCorrupt, LogTrimmed
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.walking import ROW_BYTES, steps
from trizone.storagenode.state.row_agreement import judge
from trizone.storagenode.storage.errors import DAMAGE, StoreLocked
from trizone.storagenode.storage.integrity.verification import require_intact
from trizone.storagenode.storage.store import StoreBroken
from trizone.storagenode.upkeep.repair import Repairs

METHOD: Final = "Peer/Sums"
COMPARE_SECONDS: Final = 10.0
ROUNDS_TO_ALL: Final = 60
"""Once in this many rounds, partitions are compared even if they are unchanged since they last agreed."""
LOG_BYTES: Final = 1 << 20
"""Log bytes verified per slice."""
UNDECIDED_ROUNDS: Final = 3
"""Consecutive undecided rounds before a mismatch is reported. A briefly lagging replica may yet break the tie."""
CALL_TIMEOUT_S: Final = 5.0
BYTES_PER_SECOND_MIN: Final = 4 << 20
"""The minimum scrub rate: about 1 % of a core."""
SHARE_OF_INTERVAL: Final = 0.5
"""Rounds start this fraction of the interval apart, so damage just after a check is still found within it."""
LOCKED_SECONDS: Final = 2.0
PAUSE_SECONDS_MIN: Final = 0.1

_log = logging.getLogger(__name__)
_Sums = dict[int, dict[int, int]]


def rate(work: int, interval: float, allowed: int) -> int:
    """The rate that scrubs `work` bytes in half the time between rounds, capped at `allowed`.

    This is slow enough to go unnoticed, and leaves a margin because client load slows the scrub.
    """
    return min(max(int(2 * work / (interval * SHARE_OF_INTERVAL)), BYTES_PER_SECOND_MIN), allowed)


class Scrub:
    """Walks and compares; the numbers are for metrics."""

    def __init__(self, parts: NodeParts, repairs: Repairs, busy: Callable[[], bool]) -> None:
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
        self._pace = Pace(parts.settings.scrub_bytes_per_second, self._clock, asyncio.sleep, lambda: False, busy)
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
        self.differences = 0

    # --- the replica's own rows ---

    async def run(self) -> None:
        """Scrub all replicas in rounds, until cancelled."""
        while True:
            begun = self._clock.boottime()
            self._pace.bytes_per_second = self._needed()
            locked = await self._check_unlocked(self._replicas)
            await self.check_log()
            ends = begun + self._interval * SHARE_OF_INTERVAL
            while locked and self._clock.boottime() + LOCKED_SECONDS < ends:
                await asyncio.sleep(LOCKED_SECONDS)
                locked = await self._check_unlocked(locked)
            locked.clear()
            await asyncio.sleep(max(ends - self._clock.boottime(), PAUSE_SECONDS_MIN))

    async def _check_unlocked(self, replicas: Iterable[HostedReplica]) -> list[HostedReplica]:
        """Returns those that lack their keys, as all encrypted ones do just after a start."""
        locked = []
        for hosted in replicas:
            await self.check(hosted)
            if hosted.locked and not hosted.dropped:
                locked.append(hosted)
        return locked

    def _needed(self) -> int:
        """Bytes per second for the round that begins."""
        settings, log = self._settings, self._log
        applied = [hosted.partition.applied for hosted in self._replicas]
        work = sum(state.size + state.items * ROW_BYTES for state in applied)
        work += (log.current_segment - log.oldest_segment) * settings.log_segment_bytes
        return rate(work, self._interval, settings.scrub_bytes_per_second)

    async def check(self, hosted: HostedReplica) -> None:
        """Walk over one replica's rows."""
        if not _may_be_checked(hosted):
            return
        seen, work = 0, 0
        try:
            async for walk in steps(hosted.store, self._executor):
                if walk.void or not _may_be_checked(hosted):
                    return
                self.rows_checked += walk.rows - seen
                seen = walk.rows
                if walk.whole:
                    self.replicas_checked += 1
                    self.damaged_rows += walk.damaged_rows
                    require_intact(walk, hosted.store)
                before, work = work, walk.size + walk.rows * ROW_BYTES
                await self._pace.take(work - before)
        except StoreLocked:
            return
        except DAMAGE as error:
            if _may_be_checked(hosted):
                self.wrong_sums += isinstance(error, StoreBroken)
                hosted.found_damage(error)

    # --- the node's log ---

    async def check_log(self) -> None:
        """Verify the log's full segments."""
        log = self._log
        for segment in range(log.oldest_segment, log.current_segment):
            number = 0
            try:
                while True:
                    check = partial(log.check, segment, number, LOG_BYTES)
                    number, size = await self._executor.run(check)
                    self.log_bytes_checked += size
                    await self._pace.take(size)
                    if not number:
                        break
            except LogTrimmed:
                continue
            except LogCorrupt as error:
                self._damaged_segments.add(error)

    # --- between replicas ---

    async def run_comparing(self) -> None:
        """Periodically compare the partitions led here, until cancelled."""
        while True:
            await asyncio.sleep(min(COMPARE_SECONDS, self._interval))
            await self.compare()

    async def compare(self) -> None:
        """Compare checksums with the other replicas of the partitions led here, with one call per node."""
        self._rounds += 1
        if self._rounds % ROUNDS_TO_ALL == 0:
            self._agreed.clear()
        questions: dict[int, replication_pb2.SumsRequest] = {}
        own: dict[int, dict[int, int]] = {}
        for hosted in self._replicas:
            if (
                not hosted.owns_keys or hosted.health.is_damaged
            ):  # sealed replicas release their rows at different times
                continue
            known = hosted.partition.row_sums.known()
            if self._agreed.get(hosted.partition_id) == (max(known), hosted.replica.membership.version):
                continue  # nothing was written since
            own[hosted.partition_id] = known
            for replica, node in hosted.nodes.items():
                if replica != hosted.replica.replica and node:
                    asked = questions.setdefault(node, self._question(node)).replicas.add()
                    asked.partition, asked.replica = hosted.partition_id, replica
                    asked.positions.extend(known)
        found: dict[int, _Sums] = {}
        for node in sorted(questions):
            for answer in await self._ask(node, questions[node]):
                if not answer.positions:
                    continue  # it has no checksum at any of these positions yet
                sums = found.setdefault(answer.partition, {})
                sums[answer.replica] = dict(zip(answer.positions, _split(answer.sums), strict=False))
        for partition, sums in found.items():
            hosted_now = self._replicas.get(partition)
            if hosted_now is not None and hosted_now.serving:
                sums[hosted_now.replica.replica] = own[partition]
                await self._judge(hosted_now, sums)

    def _question(self, node: int) -> replication_pb2.SumsRequest:
        return replication_pb2.SumsRequest(cluster_id=self._cluster_id, from_node=self._node, to_node=node)

    async def _ask(self, node: int, question: replication_pb2.SumsRequest) -> list[replication_pb2.ReplicaSums]:
        address = self._peers.address_of(node)
        if address is None:
            return []
        try:
            answer = await self._transport.call(address, METHOD, question.SerializeToString(), CALL_TIMEOUT_S)
        except TransportError:
            return []  # asked again soon
        return list(replication_pb2.SumsReply.FromString(answer).replicas)

    async def _judge(self, hosted: HostedReplica, sums: _Sums) -> None:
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
        if not verdict.odd:
            newest, membership = max(sums[hosted.replica.replica]), hosted.replica.membership
            if sums.keys() == set(membership.replicas()) and all(newest in each for each in sums.values()):
                self._agreed[hosted.partition_id] = newest, membership.version
            return
        self.differences += 1
        if verdict.odd == hosted.replica.replica:
            self._differs(hosted)
            return
        question = self._question(hosted.nodes[verdict.odd])
        question.replicas.add(partition=hosted.partition_id, replica=verdict.odd, differs=True)
        await self._ask(question.to_node, question)

    def _differs(self, hosted: HostedReplica) -> None:
        reason = "its rows differ from those of the two other replicas"
        self._repairs.damaged(hosted, Damage.DIVERGED, reason)

    async def serve(self, message: bytes) -> bytes:
        """Answer a leader's Peer/Sums call."""
        request = replication_pb2.SumsRequest.FromString(message)
        reply = replication_pb2.SumsReply()
        if request.cluster_id != self._cluster_id or request.to_node != self._node:
            return reply.SerializeToString()
        for asked in request.replicas:
            hosted = self._replicas.get(asked.partition)
            if hosted is None or hosted.replica.replica != asked.replica:
                continue
            if asked.differs:
                self._differs(hosted)
            if not _may_be_checked(hosted):
                continue
            known = hosted.partition.row_sums.known()
            positions = [position for position in asked.positions if position in known]
            sums = b"".join(known[position].to_bytes(16, "little") for position in positions)
            reply.replicas.add(partition=asked.partition, replica=asked.replica, positions=positions, sums=sums)
        return reply.SerializeToString()


def _may_be_checked(hosted: HostedReplica) -> bool:
    """Whether the replica has its state and its keys, and nothing is known to be wrong with it."""
    return not (hosted.dropped or hosted.locked or hosted.replica.lacks_state or hosted.health.is_damaged)


def _split(sums: bytes) -> list[int]:
    return [int.from_bytes(sums[at : at + 16], "little") for at in range(0, len(sums), 16)]
