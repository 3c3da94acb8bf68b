"""Fetches a peer's file for each replica that needs one, and installs it as that replica's store.

`install` serves a follower that lacks its state, or cannot catch up from its leader's log. `mend` serves
`upkeep.repair` (damaged replicas) and `upkeep.locking` (replicas that cannot apply their log for lack of encryption
keys), which choose the source themselves.

An attempt pulls the file into a new generation (`fetch.py`), and verifies it. The `Replacer` then makes it durable,
chooses it, records it in the log, and swaps it in. The replica's former store stays until after all of that.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from trizone.cluster.runtime.pace import Pace
from trizone.cluster.wire import node_pb2
from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.dynamo.backoff import Backoff
from trizone.storagenode.core.store_errors import StoreError, is_out_of_space
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.last_copies import is_only_base
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced, Replacement
from trizone.storagenode.replicas.walking import RowsDamaged
from trizone.storagenode.state.lineage import Lineage, load_lineage
from trizone.storagenode.storage.swap import Staged
from trizone.storagenode.transfer.calls import SourceCalls
from trizone.storagenode.transfer.download import Download
from trizone.storagenode.transfer.fetch import POLL_INTERVAL_S, Fetch, FetchOutcome, is_wanted
from trizone.storagenode.transfer.intake import Intake
from trizone.storagenode.transfer.progress import DownloadProgress

FETCHES_MAX: Final = 4
"""How many fetches a node runs at once. Each holds one slot."""
RETRY_INTERVAL_S: Final = 5.0
"""Retry interval after a local failure, such as a full disk."""
RETRY_INTERVAL_MAX_S: Final = 60.0
"""Each attempt may cost a download, so the interval doubles up to this. A full disk refuses before the download."""

_log = logging.getLogger(__name__)


class _Unwanted(Exception):  # noqa: N818
    """Ends the verification of a file that the replica no longer needs, or that the leader's log does not continue."""


class Installer:
    """Runs a node's fetches: one per partition, and at most `FETCHES_MAX` at a time."""

    def __init__(self, parts: NodeParts, pace: Pace) -> None:
        self._parts = parts
        self._space = parts.space
        self._calls = SourceCalls(parts)
        self._intake = Intake(parts, pace)
        self._slots = asyncio.Semaphore(FETCHES_MAX)
        self._queued = 0  # fetches that wait for a slot
        self._fetches: dict[int, Fetch] = {}  # by partition
        self._progress: dict[int, DownloadProgress] = parts.replicas.notes()  # since the first attempt that was vain
        self.installed = 0

    @property
    def fetched_bytes(self) -> int:
        """The data that peers have sent."""
        return self._intake.fetched_bytes

    def copies(self) -> list[node_pb2.CopyReport]:
        """Return the progress of the fetches that have had a slot."""
        now = self._parts.clock.boottime()
        return [each.report(partition, now) for partition, each in self._progress.items() if partition in self._fetches]

    def install(self, hosted: HostedReplica, live_peer: int, awaits_split: Callable[[], bool]) -> None:
        """Fetch a file in the background, while the replica wants one and no split here must go on first."""
        if (fetch := self._fetches.get(hosted.partition_id)) is not None:
            fetch.live_peer = live_peer or fetch.live_peer
            return
        fetch = self._new_fetch(hosted)
        fetch.live_peer, fetch.awaits_split = live_peer, awaits_split
        if fetch.sources():
            self._fetches[hosted.partition_id] = fetch
            if not self._space.short:
                _log.warning("partition %d needs a snapshot from its leader", hosted.partition_id)
            self._parts.tasks.essential(self._install(fetch))

    async def _install(self, fetch: Fetch) -> None:
        """Retry while a file is wanted. If the log is complete and idle, no append would trigger a retry."""
        backoff = Backoff(RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S)
        try:
            while fetch.sources() and not fetch.is_superseded:
                must_back_off = await self._attempt(fetch)
                must_back_off |= fetch.outcome in (FetchOutcome.DAMAGED, FetchOutcome.PREMATURE)
                if must_back_off or fetch.sources():  # the next append may bring the source back
                    await self._pause(fetch, backoff.next() if must_back_off else POLL_INTERVAL_S)
        finally:
            self._end(fetch)

    async def mend(self, hosted: HostedReplica, source: int, *, insists: bool = True) -> FetchOutcome:
        """Make one attempt to replace a replica's state with that of a given replica, which need not lead.

        The replica must already want one. `hosted.health` shows whether a repair is complete. Unless it `insists`, a
        source that would have to hold up its writes may refuse.
        """
        while (running := self._fetches.get(hosted.partition_id)) is not None:
            running.is_superseded = True
            await running.ended.wait()
        fetch = self._fetches[hosted.partition_id] = self._new_fetch(hosted)
        fetch.named, fetch.insists = source, insists
        try:
            if await self._attempt(fetch):
                await self._pause(fetch, RETRY_INTERVAL_S)
        finally:
            self._end(fetch)
        return fetch.outcome

    async def take_leaders_state(self, hosted: HostedReplica) -> None:
        """Make one attempt to replace a locked or halted follower's store, and so to shed its unapplied entries."""
        replica = hosted.replica
        if hosted.dropped or replica.leader in (0, replica.replica):
            return
        covers = replica.commit if replica.lacks_state else 0  # one without a state has not even stored its entries
        replica.snapshots.request_repair(max(hosted.store.applied().position + 1, covers))
        hosted.touch()
        await self.mend(hosted, replica.leader)
        if not hosted.dropped:
            replica.snapshots.cancel_repair()
            hosted.touch()

    def _new_fetch(self, hosted: HostedReplica) -> Fetch:
        progress = self._progress.get(hosted.partition_id) or DownloadProgress()
        return Fetch(self._parts, self._calls, self._intake, hosted, progress)

    def _end(self, fetch: Fetch) -> None:
        del self._fetches[fetch.hosted.partition_id]
        if not fetch.hosted.needs_snapshot:
            self._progress.pop(fetch.hosted.partition_id, None)
        fetch.ended.set()

    async def _pause(self, fetch: Fetch, seconds: float) -> None:
        """Wait for `seconds`, or until the replica is dropped, a `mend` waits, or a full disk has space again."""
        was_short = False
        for _ in range(round(seconds / POLL_INTERVAL_S)):
            was_short |= self._space.short
            await asyncio.sleep(POLL_INTERVAL_S)
            if fetch.hosted.dropped or fetch.is_superseded or (was_short and not self._space.short):
                return

    async def _attempt(self, fetch: Fetch) -> bool:
        """Fetch and install once in a slot, and set the outcome. Return whether a local failure calls for a pause."""
        partition, space = fetch.hosted.partition_id, self._space
        fetch.outcome = FetchOutcome.ENDED
        self._queued += 1
        async with self._slots:
            self._queued -= 1
            try:
                if fetch.sources():
                    await self._fetch_and_install(fetch)
            except RowsDamaged as error:
                _log.error("the snapshot of partition %d is of no use: %s", partition, error)
                fetch.outcome = FetchOutcome.DAMAGED
            except HalfReplaced:
                raise
            except (OSError, StoreError) as error:
                fetch.outcome = FetchOutcome.NO_SPACE if space.short or is_out_of_space(error) else FetchOutcome.FAILED
                if not space.short:
                    _log.error("the snapshot of partition %d could not be kept: %s", partition, error)
                    return True
                # Other partitions lack space too. Keeping the slot limits the attempts of the whole node.
                await self._pause(fetch, RETRY_INTERVAL_S)
            except Exception as error:
                fetch.hosted.contain(ReplicaWork.REBUILD, error)
                fetch.outcome = FetchOutcome.FAILED
                return True
        return False

    async def _fetch_and_install(self, fetch: Fetch) -> None:
        hosted, is_installed, is_damaged = fetch.hosted, False, False
        self._progress[hosted.partition_id] = fetch.progress
        hosted.lifecycle.begin_fetching()
        try:
            if (download := await fetch.pull(lambda: self._queued > 0)) is not None:
                is_installed = await self._put_in_place(fetch, download)
        except RowsDamaged:
            is_damaged = True
            raise
        except asyncio.CancelledError:
            fetch.close()
            raise
        finally:
            hosted.lifecycle.end_fetching()
            await fetch.discard(tells_source=not is_installed, is_damaged=is_damaged)

    async def _put_in_place(self, fetch: Fetch, download: Download) -> bool:
        """Verify a complete download, and make it the replica's store. Return False if it is no longer wanted."""
        hosted, position = fetch.hosted, download.manifest.position

        def note_step() -> None:
            if not is_wanted(hosted, position):
                raise _Unwanted
            fetch.progress.moved(self._parts.clock.boottime())

        def count() -> None:
            self.installed += 1
            _log.info("partition %d is at position %d by a snapshot", hosted.partition_id, position)

        def is_needed() -> bool:
            return is_wanted(hosted, position) and not self._is_premature(hosted, lineage)

        async def build() -> Staged:
            return Staged(download.generation, store)

        try:
            store = await download.open(hosted, note_step)
            is_verified = await download.verify(store, note_step)
            verdict = SnapshotReply.INTACT if is_verified else await fetch.ask_verdict(download, note_step)
            if verdict == SnapshotReply.DOUBTED:
                raise RowsDamaged("its source does not confirm the rows, and the keys to verify them here are missing")
            if verdict == SnapshotReply.INTACT:  # otherwise it is verified once its keys are here
                await download.prove(store)
        except _Unwanted:
            return False
        lineage = Lineage() if store.applied().items else load_lineage(store)  # a released store has no items
        replacement = Replacement(Cause.PEER, build, is_needed, manifest=download.manifest, on_resumed=count)
        if await self._parts.replacer.replace(hosted, replacement):
            return True
        if not hosted.dropped and self._is_premature(hosted, lineage):
            fetch.outcome = FetchOutcome.PREMATURE
        return False

    def _is_premature(self, hosted: HostedReplica, lineage: Lineage) -> bool:
        """Return whether a file of this lineage lacks rows that a child here has only in this replica's own files.

        The file's source has durable children, from which that child can fetch its state meanwhile.
        """
        if not lineage.released_at or lineage.seal is None or lineage.seal.founder(hosted.replica.replica) is None:
            return False
        return is_only_base(hosted, filter(None, map(self._parts.replicas.get, lineage.seal.split.children)))
