"""Rebuilds a damaged replica from its checkpoint and its log, from its whole log, or from another replica.

A split's child that has no checkpoint yet is left to its parent on this node, which gives it its first state again.

A repair starts when a read, the scrub or the log reports damage, and retries in the background until the replica is
rebuilt or dropped. `replicas.health` defines the states that it goes through.

During the repair, the replica serves nothing and hands over leadership. The old store stays until the new one is fully
verified, so no data is discarded if all replicas turn out to be damaged.
"""

import asyncio
import logging
from bisect import bisect_right
from collections import deque
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.cluster.runtime.pace import Pace
from trizone.dynamo.backoff import Backoff
from trizone.storagenode.core.log_errors import LogCorrupt, LogError, LogUnreadable
from trizone.storagenode.core.store_errors import is_out_of_space
from trizone.storagenode.replicas.health import Blocked, Damage, Found, HealthState, NoSource
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced, Replacement
from trizone.storagenode.replicas.replacing.sources import choose_sources
from trizone.storagenode.replicas.replacing.state import StorePhase
from trizone.storagenode.replicas.walking import RowsDamaged, require_whole
from trizone.storagenode.splits.participants import Participants
from trizone.storagenode.storage.store import StoreError
from trizone.storagenode.storage.swap import Staged
from trizone.storagenode.transfer.fetch import FetchOutcome
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.upkeep.reopening import Reopening

HAND_OVER_TIMEOUT_S: Final = 2.0
"""How long to wait for another replica to take over."""
HAND_OVER_POLL_INTERVAL_S: Final = 0.05
RETRY_INTERVAL_S: Final = 1.0
RETRY_INTERVAL_MAX_S: Final = 600.0
"""The longest backoff between attempts that found no repair source."""
UNREADABLE_TIMEOUT_S: Final = 5.0
"""How long to wait for read errors to clear before fetching the data from peers."""
PROBE_BYTES: Final = 1 << 20
"""Bytes read to test whether the log is readable again."""
FOLLOWER_WEIGHT: Final = 4
"""In the order of a start's repairs, a store counts so many times its size unless its partition should lead here."""

NEEDS_SPACE: Final = "the repair waits for disk space"
NEEDS_PEER: Final = "the repair waits for another replica's snapshot"
REMEDY: Final = (
    "neither its own files nor another replica are intact. Requests for damaged items fail, and all "
    "requests to the partition fail if items may be missing or the table is encrypted. Start the nodes that are "
    "down, or restore the table from a backup"
)

_log = logging.getLogger(__name__)


class Repairs:
    """Runs the repairs of a node's replicas, at most one per replica. `repaired` counts the finished ones."""

    def __init__(self, parts: NodeParts, pace: Pace, installer: Installer, parents: Participants) -> None:
        self._tasks = parts.tasks
        self._log = parts.log
        self._reader = parts.reader
        self._hand_overs = parts.hand_overs
        self._damaged_segments = parts.damaged_segments
        self._stores = parts.stores
        self._space, self._pace = parts.space, pace
        self._replacer = parts.replacer
        self._installer, self._parents = installer, parents
        self._executor = parts.executor
        self._replicas, self._topology = parts.replicas, parts.topology
        self._reopening = Reopening(parts, pace)
        self._busy: set[HostedReplica] = set()
        self._failed_replays: dict[int, int] = parts.replicas.notes()  # by partition, since it last served
        self.repaired = 0

    def damaged(self, hosted: HostedReplica, fault: Damage, reason: str, covers: int = 0) -> None:
        """Record damage to this replica, and have it repaired. `covers` is a position that a peer's snapshot needs."""
        if hosted.may_serve:
            self._failed_replays.pop(hosted.partition_id, None)
        elif not (hosted.needs_repair or hosted.dropped):
            self._failed_replays[hosted.partition_id] = self._failed_replays.get(hosted.partition_id, 0) + 1
        hosted.lifecycle.change_health(Found(fault, reason, covers))
        self.resume(hosted)

    def resume(self, hosted: HostedReplica) -> None:
        """Start the repair that the replica's health calls for, unless it is running."""
        if hosted.needs_repair and hosted not in self._busy:
            self._busy.add(hosted)
            if not (health := hosted.health).is_only_unchecked:
                _log.error("partition %d: %s; the replica's rows are rebuilt", hosted.partition_id, health.reason)
            self._tasks.essential(self._repair(hosted))
            self._tasks.essential(self._avoid_leading(hosted))

    def resume_all(self) -> None:
        """Start the repairs that a start has found necessary, beginning with the smallest stores.

        Among those of similar size, the partitions that should lead here come first. If all nodes must verify their
        stores, each thus begins with others, and every partition soon has one.
        """

        def cost(hosted: HostedReplica) -> int:
            record, replica = self._topology().partition(hosted.partition_id), hosted.replica.replica
            size = self._stores.file_bytes(hosted.partition_id, replica) if hosted.store.is_stand_in else 0
            return size if record is not None and record.preferred_leader == replica else size * FOLLOWER_WEIGHT

        for hosted in sorted((each for each in self._replicas if each.needs_repair), key=cost):
            self.resume(hosted)

    def log_damaged(self, hosted: HostedReplica, error: LogCorrupt) -> None:
        """Start a repair because committed entries are unreadable. The state comes from a peer that applied them."""
        self._damaged_segments.add(error)
        hosted.lifecycle.lose_state()
        fault = Damage.LOG_READ if isinstance(error, LogUnreadable) else Damage.LOG
        self.damaged(hosted, fault, "the log that it goes on with is damaged", self._end_of_damage(hosted, error))

    def _end_of_damage(self, hosted: HostedReplica, error: LogCorrupt) -> int:
        """Return the last committed position in the damaged segment, which bounds the search of `_locate_damage`."""
        if hosted.dropped:  # the log has forgotten it too
            return 0
        unapplied = range(hosted.partition.applied.position + 1, hosted.replica.commit + 1)
        segment_of = partial(self._log.segment_needed, hosted.partition_id)
        # Segments rise with positions. A position that has no segment sorts after the damaged one.
        count = bisect_right(unapplied, error.segment, key=lambda position: segment_of(position) or error.segment + 1)
        return unapplied[count - 1] if count else hosted.replica.commit

    async def _repair(self, hosted: HostedReplica) -> None:
        """Try local data and then the peers, with backoff, until the replica is intact or dropped.

        A flaw in applying the log outlasts every repair. So after two failed replays, each repair takes a longer rest.
        """
        offered: set[int] = set()  # the replicas that this repair has handed leadership to
        backoff = Backoff(RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S)
        failures = self._failed_replays.get(hosted.partition_id, 0)
        rest_s = backoff.delay(failures - 2) if failures >= 2 else 0.0
        try:
            while hosted.needs_repair:
                if hosted.health.faults == {Damage.LOG_READ} and await self._resume_if_readable(hosted):
                    continue
                await self._hand_over(hosted, offered)
                pause_s = backoff.next()
                try:
                    is_check = hosted.health.is_only_unchecked
                    await self._reopening.attempt(hosted)
                    if is_check and not hosted.needs_repair:  # nothing was damaged
                        return
                    if rest_s:  # only now, since a store that has stood aside does not grow meanwhile
                        await asyncio.sleep(rest_s)
                        rest_s = 0.0
                    if not (await self._rebuild_locally(hosted) or self._parents.will_endow(hosted)):
                        pause_s = await self._rebuild_from_peer(hosted, pause_s)
                except (OSError, StoreError) as error:
                    if not is_out_of_space(error):
                        raise
                    self._space.write_failed(error)
                    self._block(hosted, NEEDS_SPACE)
                except Exception as error:
                    hosted.contain(ReplicaWork.REBUILD, error)
                if hosted.needs_repair:
                    await asyncio.sleep(pause_s)
        finally:
            self._busy.discard(hosted)
        if not hosted.dropped:
            self.repaired += 1
            _log.warning("partition %d is whole again", hosted.partition_id)

    async def _avoid_leading(self, hosted: HostedReplica) -> None:
        """Hand over whenever the replica wins an election during its repair, since it would block its partition."""
        while hosted.needs_repair:
            await asyncio.sleep(RETRY_INTERVAL_S)
            if hosted.needs_repair and not hosted.may_serve:
                self._hand_overs.to_intact(hosted, HAND_OVER_TIMEOUT_S)

    async def _hand_over(self, hosted: HostedReplica, offered: set[int]) -> None:
        """If the replica leads, pass the leadership on, and wait briefly for that to finish.

        Each peer is tried once and added to `offered`; after that only peers that serve are. If all replicas are
        damaged, leadership may go round in a circle, which the repair's backoff slows.
        """
        if hosted.replica.role != "leader":
            return
        if successor := self._hand_overs.to_any(hosted, frozenset(offered)):
            offered.add(successor)
        else:
            self._hand_overs.to_intact(hosted, HAND_OVER_TIMEOUT_S)
        waited = 0.0
        while hosted.replica.handing_over and waited < HAND_OVER_TIMEOUT_S:
            await asyncio.sleep(HAND_OVER_POLL_INTERVAL_S)
            waited += HAND_OVER_POLL_INTERVAL_S

    # --- from local data ---

    async def _resume_if_readable(self, hosted: HostedReplica) -> bool:
        """Wait briefly for the log's read errors to clear, and if so resume with the present store and return True.

        It may be the only replica that still has its state, and fetching from peers can take long.
        """
        applied, waited = hosted.partition.applied.position, 0.0

        def can_resume() -> bool:
            log_continues = applied >= hosted.replica.first_position - 1
            is_going = hosted.dropped or hosted.lifecycle.store_state.phase is StorePhase.RECORDED
            return hosted.health.faults == {Damage.LOG_READ} and log_continues and not is_going

        while can_resume():
            try:
                await self._reader.read(hosted.partition_id, applied + 1, PROBE_BYTES)
            except LogError:
                if waited >= UNREADABLE_TIMEOUT_S:
                    return False
                await asyncio.sleep(UNREADABLE_TIMEOUT_S / 10)
                waited += UNREADABLE_TIMEOUT_S / 10
            else:
                if can_resume():
                    hosted.lifecycle.state_restored()
                    return True
        return False

    async def _rebuild_locally(self, hosted: HostedReplica) -> bool:
        """Rebuild from the log if that is whole. Its entries are replayed afterwards.

        Returns whether nothing is left to do: the store is replaced, or the replica is dropped.
        """

        def is_wanted() -> bool:
            is_fetched = hosted.replica.lacks_state and not hosted.store.is_stand_in
            has_whole_log = hosted.replica.first_position == 1 and hosted.health.trusts_own_files
            return hosted.health.is_damaged and has_whole_log and not is_fetched

        build = partial(self._executor.run, partial(self._empty_store, hosted))
        replacement = Replacement(Cause.REPAIR, build, is_wanted)
        try:
            return (is_wanted() and await self._replacer.replace(hosted, replacement)) or not hosted.needs_repair
        except HalfReplaced:
            raise
        except (OSError, StoreError) as error:
            if is_out_of_space(error):
                raise
            _log.error("partition %d cannot be rebuilt now: %s", hosted.partition_id, error)
            return False

    def _empty_store(self, hosted: HostedReplica) -> Staged:
        generation = self._stores.stage(hosted.partition_id, hosted.replica.replica)
        try:
            return Staged(generation, generation.open_empty())
        except OSError, StoreError:
            generation.discard()
            raise

    # --- from another replica ---

    async def _rebuild_from_peer(self, hosted: HostedReplica, pause_s: float) -> float:
        """Try to fetch a peer's snapshot, and return what is left of the pause before the next attempt.

        While a peer is down, the pause is spent asking again, as long as that costs no download. If this replica
        still leads, every hand-over has come back to it, so it serves what it can before it asks.
        """
        await self._locate_damage(hosted)
        if hosted.replica.role == "leader":
            await self._declare_beyond_repair(hosted)
            await self._ask_peers(hosted)  # one whose log is damaged cannot lead, but may have a store
            return pause_s
        outcomes = await self._ask_peers(hosted)
        while hosted.needs_repair:
            if outcomes <= {FetchOutcome.REFUSED, FetchOutcome.DAMAGED}:  # no peer has an intact store
                await self._declare_beyond_repair(hosted)
                break
            self._block(hosted, NEEDS_SPACE if FetchOutcome.NO_SPACE in outcomes else NEEDS_PEER)
            if not outcomes <= {FetchOutcome.REFUSED, FetchOutcome.UNANSWERED, FetchOutcome.ENDED}:
                break  # asking again could repeat a download, so the caller waits out the pause
            await asyncio.sleep(RETRY_INTERVAL_S)
            pause_s -= RETRY_INTERVAL_S
            if pause_s <= 0 or hosted.replica.leading is not None:
                return 0.0
            outcomes = await self._ask_peers(hosted)
        return pause_s

    async def _locate_damage(self, hosted: HostedReplica) -> None:
        """Lower the position that a peer's state must cover to the log's last unreadable entry, by bisection.

        The only running peer may lack the entries after that, and cannot get them, since this replica cannot lead.
        If its store is damaged too, and the read errors have passed, any state will do that the log continues.
        """
        covers = high = middle = hosted.health.covers
        low = hosted.partition.applied.position + 1 if hosted.health.has_intact_rows else 0
        low = max(low, hosted.replica.first_position - 1)
        while low < high:
            if await self._is_readable(hosted, middle, high):
                high = middle - 1
            else:
                low = middle
            middle = (low + high + 1) // 2
        if high < covers == hosted.health.covers:  # the last differs if it was rebuilt meanwhile
            hosted.lifecycle.set_health(replace(hosted.health, covers=high))
            hosted.replica.snapshots.forget_leader()  # an earlier request has asked for more; a leader asks again

    async def _is_readable(self, hosted: HostedReplica, first: int, last: int) -> bool:
        """Return whether the log has all of these entries intact."""
        with suppress(LogError):
            while first <= last and (entries := await self._reader.read(hosted.partition_id, first, PROBE_BYTES)):
                first += len(entries)
        return first > last

    async def _ask_peers(self, hosted: HostedReplica) -> set[FetchOutcome]:
        """Ask the leader, the other peers, and then again the reluctant ones, until the replica is intact."""
        replica = hosted.replica
        peers = tuple(each for each in hosted.nodes if each != replica.replica)
        async with self._replacer.lock:  # a peer's file may be about to replace the store
            if not hosted.health.is_damaged:
                return set()
        outcomes: set[FetchOutcome] = set()
        sources = choose_sources(replica.leader if replica.leader in peers else 0, peers=peers)
        turns = deque((source, False) for source in sources)
        while turns:
            source, insists = turns.popleft()
            if hosted.dropped:  # the log has forgotten it too
                break
            # The log may be trimmed up to its recorded base during the fetch, unless the state is lost.
            trimmable = 0 if replica.lacks_state else self._log.snapshot_position(hosted.partition_id)
            replica.snapshots.request_repair(max(hosted.health.covers, trimmable))
            hosted.touch()
            if (outcome := await self._installer.mend(hosted, source, insists=insists)) is FetchOutcome.RELUCTANT:
                turns.append((source, True))
            else:
                outcomes.add(outcome)
            replica.snapshots.cancel_repair()  # a replica that waits for another's state does not release its log
            hosted.touch()
            if not hosted.health.is_damaged:
                break
        return outcomes

    def _block(self, hosted: HostedReplica, reason: str) -> None:
        if hosted.health.is_damaged and hosted.health.blocking_reason != reason:
            _log.warning("partition %d: %s", hosted.partition_id, reason)
            hosted.lifecycle.change_health(Blocked(reason))

    async def _declare_beyond_repair(self, hosted: HostedReplica) -> None:
        """Record that no intact source exists. The search for one goes on.

        The replica may then serve its intact rows, but only if its row sum shows that none is hidden. So the store is
        verified first.
        """
        if hosted.lifecycle.awaits_verification:
            return
        try:
            if not (hosted.health.hides_rows or hosted.dropped):
                await require_whole(hosted.store, self._executor, hosted.pages, self._pace.take)
        except RowsDamaged as error:
            hosted.found_damage(error.__cause__ or error)
        except StoreError:
            return
        if hosted.health.state is HealthState.REPAIRING:
            hosted.lifecycle.change_health(NoSource())
            _log.error("partition %d is damaged beyond repair: %s", hosted.partition_id, REMEDY)
