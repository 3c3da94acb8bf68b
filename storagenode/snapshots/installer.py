"""Fetches a snapshot from another node, and installs it as a replica's state.

`install` serves a follower that lacks its state, or cannot catch up from its leader's log. `mend` serves
`upkeep.repair` (damaged replicas) and `upkeep.locking` (replicas that cannot apply their log for lack of encryption
keys), which choose the source themselves. The sending side is `source`. It answers each call with CHUNK, PREPARING (it
is making a snapshot), PACED (ask again, usually because of its rate limit) or NONE (it has none and will make none).

The download first becomes a local snapshot. Then the log records it, and only then is the store replaced. This order
makes a crash at any point recoverable. A large replica sends its store's file instead of a snapshot, from which
`downloads.py` writes the snapshot and the new store together.

A replica's `health.is_damaged` means that its store must be replaced. Its own snapshots may still be intact, and then
stay until the new one is in place. Only if `health.snapshot_is_useless` (the snapshot is corrupt, or the replica has
diverged from its peers) are they deleted before the download.
"""

import asyncio
import errno
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from math import inf
from typing import Final

from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import TransportError
from trizone.cluster.runtime.tasks import start
from trizone.cluster.wire import node_pb2, replication_pb2
from trizone.dynamo.backoff import Backoff
from trizone.storagenode.core.store_errors import StoreLocked, is_out_of_space
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import Replacement, has_room
from trizone.storagenode.replicas.replacing.sources import Offers, choose_sources
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.snapshots.download_progress import DownloadProgress
from trizone.storagenode.snapshots.downloads import Download, FileDownload
from trizone.storagenode.snapshots.file_source import PIECES_MAX, charged_bytes
from trizone.storagenode.snapshots.source import METHOD
from trizone.storagenode.snapshots.walking import RowsDamaged
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotCorrupt
from trizone.storagenode.storage.snapshot_manifest import Manifest, decode_manifest
from trizone.storagenode.storage.store import Staged, StoreError

CALL_TIMEOUT_S: Final = 5.0
QUICK_CALL_S: Final = 0.5
"""After a slower call, the next one asks for a single piece of a file."""
POLL_INTERVAL_S: Final = 0.5
"""Retry interval while the source is unreachable or has no snapshot yet."""
KEEP_ALIVE_INTERVAL_S: Final = 4.0
"""While this node's own rate limit pauses a fetch, it calls this often so that the source keeps the snapshot open."""
KEYS_TIMEOUT_S: Final = 2.0
"""How long a fetch waits for encryption keys that are on their way, as after a start. A file needs them."""
FETCHES_MAX: Final = 4
"""How many fetches a node runs at once. Each holds one slot."""
EMPTY_CALLS_MAX: Final = 40
"""Consecutive calls without a chunk after which a fetch abandons its repair source, or may yield its slot."""
UNVERIFIED_EMPTY_CALLS_MAX: Final = 2
"""The same while the replica's own store may yet prove intact. The source may be waiting for this very replica."""
SILENCE_MAX_S: Final = 20.0
"""How long a begun download waits for a source that does not answer, if that holds up another fetch or source."""
RETRY_INTERVAL_S: Final = 5.0
"""Retry interval after a local failure, such as a full disk."""
RETRY_INTERVAL_MAX_S: Final = 60.0
"""Each attempt may cost a download, so the interval doubles up to this. A full disk refuses before the download."""

_Request = replication_pb2.SnapshotRequest
_Reply = replication_pb2.SnapshotReply
_log = logging.getLogger(__name__)


class FetchOutcome(Enum):
    """How one attempt has ended."""

    ENDED = auto()
    """The snapshot is installed or no longer wanted, or the source has none yet."""
    REFUSED = auto()
    """The source has no snapshot, and will take none."""
    DAMAGED = auto()
    """The rows were damaged before the source sent them."""
    UNANSWERED = auto()
    NO_SPACE = auto()
    FAILED = auto()
    """This node's disk has failed, or has damaged the download."""


@dataclass(slots=True)
class _Fetch:
    """One partition's turn to fetch. It lasts while it waits for a slot and while it backs off."""

    named: int = 0
    """The id of the source replica that `mend` was given; 0 for `install`."""
    live_peer: int = 0
    """The id of the replica to ask while no leader is heard, or 0."""
    awaits_split: Callable[[], bool] = lambda: False
    """Returns whether rows must first pass from a split's parent on this node to its child, of which this is one."""
    asked_node: int = 0
    is_receiving: bool = False
    """Whether the last call made progress. Another source would begin the download again."""
    file_node: int = 0
    """The node whose pinned file is arriving. It stays the source if another replica becomes the leader."""
    file_position: int = 0
    pieces: int = 1
    """How many pieces of a file to ask for, which follows the speed of the link. With 0, only a snapshot will do."""
    refuses_file: bool = False
    """Whether this attempt has found no room for a file. A snapshot needs less."""
    download: Download | None = None
    reserved_bytes: int = 0
    is_superseded: bool = False
    """Whether a `mend` waits for this one to end."""
    outcome: FetchOutcome = FetchOutcome.ENDED
    progress: DownloadProgress = field(default_factory=DownloadProgress)
    ended: asyncio.Event = field(default_factory=asyncio.Event)


class Installer:
    """Runs a node's snapshot fetches: one per partition, and at most `FETCHES_MAX` at a time."""

    def __init__(self, parts: NodeParts, copier: SnapshotCopier) -> None:
        self._parts = parts
        self._clock = parts.clock
        self._level = parts.level
        self._transport = parts.transport
        self._tasks = parts.tasks
        self._peers = parts.peers
        self._replacer = parts.replacer
        self._cluster_id = parts.settings.cluster_id
        self._node = parts.identity.node
        self._folder = parts.folder
        self._plain_data = parts.plain
        self._downgrade_guard = parts.guard
        self._copier = copier
        self._executor = parts.executor
        self._slots = asyncio.Semaphore(FETCHES_MAX)
        self._log = parts.log
        self._queued = 0  # fetches that wait for a slot
        self._fetches: dict[int, _Fetch] = {}  # by partition
        self._running: dict[int, _Fetch] = {}  # those of them that hold a slot
        self._unanswered_at: dict[int, float] = {}  # by node, if the last call to it has failed
        self.installed = 0
        self.fetched_bytes = 0

    def copies(self) -> list[node_pb2.CopyReport]:
        """Return the progress of the fetches that run."""
        return [each.progress.report(partition, self._clock.boottime()) for partition, each in self._running.items()]

    def install(self, hosted: HostedReplica, live_peer: int, awaits_split: Callable[[], bool]) -> None:
        """Fetch a snapshot in the background, while the replica wants one and no split here must go on first."""
        if (running := self._fetches.get(hosted.partition_id)) is not None:
            if live_peer and not (running.live_peer and running.is_receiving):
                running.live_peer = live_peer
        elif self._source_of(hosted, fetch := _Fetch(live_peer=live_peer, awaits_split=awaits_split)):
            self._fetches[hosted.partition_id] = fetch
            if not self._copier.space.short:
                _log.warning("partition %d needs a snapshot from its leader", hosted.partition_id)
            self._tasks.essential(self._install(hosted, fetch))

    async def _install(self, hosted: HostedReplica, fetch: _Fetch) -> None:
        """Retry while a snapshot is wanted. If the log is complete and idle, no append would trigger a retry."""
        backoff = Backoff(RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S)
        try:
            if (keys := hosted.store.keys).missing and keys.record is not None:
                await self._parts.keys.wait_for(keys.record.keys, KEYS_TIMEOUT_S)
            while self._source_of(hosted, fetch) and not fetch.is_superseded:
                must_back_off = await self._attempt(hosted, fetch) or fetch.outcome is FetchOutcome.DAMAGED
                if must_back_off or self._source_of(hosted, fetch):  # the next append may bring the source back
                    await self._pause(hosted, fetch, backoff.next() if must_back_off else POLL_INTERVAL_S)
        finally:
            self._fetches.pop(hosted.partition_id).ended.set()

    async def mend(self, hosted: HostedReplica, source: int) -> FetchOutcome:
        """Make one attempt to replace a replica's state with that of a given replica, which need not lead.

        The replica must already want a snapshot. `hosted.health` shows whether a repair is complete.
        """
        while (running := self._fetches.get(hosted.partition_id)) is not None:
            running.is_superseded = True
            await running.ended.wait()
        fetch = self._fetches[hosted.partition_id] = _Fetch(named=source)
        try:
            if await self._attempt(hosted, fetch):
                await self._pause(hosted, fetch, RETRY_INTERVAL_S)
        finally:
            self._fetches.pop(hosted.partition_id).ended.set()
        return fetch.outcome

    async def take_leaders_state(self, hosted: HostedReplica) -> None:
        """Make one attempt to replace a locked or halted follower's store, and so to shed its unapplied entries."""
        replica = hosted.replica
        if hosted.dropped or replica.leader in (0, replica.replica):
            return
        # A snapshot of its own may exist up to its store's position. One without a state has not even stored the rest.
        covers = replica.commit if replica.lacks_state else 0
        replica.snapshots.request_repair(max(hosted.store.applied().position + 1, covers))
        hosted.touch()
        await self.mend(hosted, replica.leader)
        if not hosted.dropped:
            replica.snapshots.cancel_repair()
            hosted.touch()

    async def _attempt(self, hosted: HostedReplica, fetch: _Fetch) -> bool:
        """Fetch and install once in a slot, and set the outcome. Return whether a local failure calls for a pause."""
        partition, space = hosted.partition_id, self._copier.space
        fetch.outcome, fetch.refuses_file = FetchOutcome.ENDED, False
        self._queued += 1
        async with self._slots:
            self._queued -= 1
            try:
                if self._source_of(hosted, fetch):
                    await self._fetch_and_install(hosted, fetch)
            except (SnapshotCorrupt, RowsDamaged) as error:
                _log.error("the snapshot of partition %d is of no use: %s", partition, error)
                fetch.outcome = FetchOutcome.DAMAGED if isinstance(error, RowsDamaged) else FetchOutcome.FAILED
                return fetch.outcome is FetchOutcome.FAILED
            except OSError as error:
                fetch.outcome = FetchOutcome.NO_SPACE if space.short or is_out_of_space(error) else FetchOutcome.FAILED
                if not space.short:
                    _log.error("the snapshot of partition %d could not be kept: %s", partition, error)
                    return True
                # Other partitions lack space too. Keeping the slot limits the attempts of the whole node.
                await self._pause(hosted, fetch, RETRY_INTERVAL_S)
            except Exception as error:
                hosted.contain(ReplicaWork.REBUILD, error)
                fetch.outcome = FetchOutcome.FAILED
                return True
        return False

    async def _fetch_and_install(self, hosted: HostedReplica, fetch: _Fetch) -> None:
        hosted.lifecycle.await_snapshot(Cause.PEER)
        self._running[hosted.partition_id], fetch.progress = fetch, DownloadProgress()
        try:
            if (snapshot := await self._fetch(hosted, fetch)) is None:
                return
            fetch.progress.installing()
            async with self._keeping_log(hosted, fetch):
                await self._put_in_place(hosted, snapshot)
        except RowsDamaged:  # its source would otherwise offer it again and again
            if (download := fetch.download) is not None:
                report = _Request(manifest=download.encoded, file=download.file, chunk=download.chunks, damaged=True)
                await self._call(hosted, fetch.asked_node, report)
            raise
        except asyncio.CancelledError:
            if (download := fetch.download) is not None:
                fetch.download = None
                download.close()
            raise
        finally:
            del self._running[hosted.partition_id]
            hosted.lifecycle.stop_awaiting(Cause.PEER)
            fetch.reserved_bytes = 0
            if (download := fetch.download) is not None:
                fetch.download = None
                await download.discard()

    @asynccontextmanager
    async def _keeping_log(self, hosted: HostedReplica, fetch: _Fetch) -> AsyncIterator[None]:
        """Tell the source of a file that it has arrived, and that its log is still needed, until the block ends."""
        download = fetch.download

        async def keep_alive() -> None:
            while download is not None and download.file:
                await self._call(hosted, fetch.asked_node, download.keep_alive())
                await asyncio.sleep(KEEP_ALIVE_INTERVAL_S)

        task = start(keep_alive)
        try:
            yield
        finally:
            task.cancel()

    async def _pause(self, hosted: HostedReplica, fetch: _Fetch, seconds: float) -> None:
        """Wait for `seconds`, or until the replica is dropped, a `mend` waits, or a full disk has space again."""
        space, was_short = self._copier.space, False
        for _ in range(round(seconds / POLL_INTERVAL_S)):
            was_short |= space.short
            await asyncio.sleep(POLL_INTERVAL_S)
            if hosted.dropped or fetch.is_superseded or (was_short and not space.short):
                return

    # --- fetching ---

    async def _fetch(self, hosted: HostedReplica, fetch: _Fetch) -> Snapshot | None:
        """Download a usable snapshot chunk by chunk, and make it durable.

        Returns None if none is wanted any more, the source is unknown, or the fetch was given up.
        """
        incoming: Download | None = None
        empty_calls = 0
        answered_at = -inf
        try:
            while self._source_of(hosted, fetch):
                asked_at = self._clock.boottime()
                chunk = 0 if incoming is None else incoming.chunks
                if (reply := await self._request_chunk(hosted, fetch, incoming, chunk)) is not None:
                    answered_at = asked_at
                fetch.is_receiving = reply is not None and reply.state in (_Reply.CHUNK, _Reply.PACED)
                if not fetch.is_receiving:
                    fetch.file_node = 0
                if reply is None or reply.state != _Reply.CHUNK:
                    empty_calls = 0 if fetch.is_receiving else empty_calls + 1
                    may_resume = incoming is not None and self._clock.boottime() - answered_at < SILENCE_MAX_S
                    if outcome := self._reason_to_give_up(hosted, fetch, reply, empty_calls, may_resume=may_resume):
                        fetch.outcome = outcome
                        break
                    is_preparing = reply is not None and reply.state == _Reply.PREPARING  # the source has waited
                    await asyncio.sleep(POLL_INTERVAL_S - (self._clock.boottime() - asked_at if is_preparing else 0))
                    continue
                empty_calls = 0
                if reply.manifest:  # the first chunk, or the source has switched to another snapshot
                    incoming = await self._begin(hosted, fetch, reply)
                if incoming is not None:
                    await self._store_chunk(hosted, fetch, incoming, reply)
                    if incoming.is_complete:
                        return self._folder.add(hosted.replica.replica, await incoming.finish())
            if incoming is not None:
                await incoming.discard()
        except OSError, RowsDamaged:
            if incoming is not None:
                await incoming.discard()
            raise
        finally:
            fetch.is_receiving, fetch.file_node = False, 0
        return None

    def _reason_to_give_up(
        self, hosted: HostedReplica, fetch: _Fetch, reply: _Reply | None, empty_calls: int, *, may_resume: bool
    ) -> FetchOutcome | None:
        """Return why a fetch ends after `empty_calls` consecutive calls without a chunk, or None if it goes on.

        It ends only if it holds something up: a repair's next source, a `mend`, or a fetch that needs its slot.
        """
        if not (fetch.named or fetch.is_superseded or self._queued):
            return None
        if reply is None:
            return None if may_resume else FetchOutcome.UNANSWERED
        if reply.state == _Reply.NONE:
            return FetchOutcome.REFUSED
        calls_max = UNVERIFIED_EMPTY_CALLS_MAX if hosted.lifecycle.awaits_verification else EMPTY_CALLS_MAX
        if reply.state == _Reply.PREPARING and (fetch.is_superseded or empty_calls > calls_max):
            return FetchOutcome.ENDED
        return None

    def _source_of(self, hosted: HostedReplica, fetch: _Fetch) -> int:
        """Return the node to fetch from, or 0 if none is known, or no peer's snapshot is wanted."""
        replica = hosted.replica
        if hosted.dropped or replica.wanted_snapshot is None or hosted.lifecycle.store_state.is_postponed:
            return 0
        if hosted.store.is_stand_in and not fetch.named:  # its repair tries the checkpoint, and then asks each peer
            return 0
        if fetch.file_node and fetch.file_position >= replica.wanted_snapshot:
            return fetch.file_node
        needs_any = replica.lacks_state and not hosted.health.is_damaged  # a repair asks each peer itself
        offers = Offers(
            has_parent=fetch.awaits_split(),
            leader=replica.leader,
            hears_leader=replica.hears_leader(self._clock.boottime()),
            live_peer=fetch.live_peer if needs_any else 0,
        )
        source = fetch.named or next(iter(choose_sources(offers)), 0)
        return hosted.node_of(source) if isinstance(source, int) else 0

    async def _request_chunk(
        self, hosted: HostedReplica, fetch: _Fetch, incoming: Download | None, chunk: int
    ) -> _Reply | None:
        """Ask the source for the chunk with this number. Return None if the call fails."""
        node = fetch.asked_node = self._source_of(hosted, fetch)
        has_just_failed = self._clock.boottime() - self._unanswered_at.get(node, -inf) < CALL_TIMEOUT_S
        if has_just_failed and self._queued and incoming is None:
            return None  # or each partition of a dead node would hold a slot for a whole timeout
        position = self._least_position(hosted)
        # `commit` lets a source without a leader apply its log that far.
        # A source may lack later entries, or have others in their place, so this names no more than is needed.
        commit = min(position, max(hosted.replica.commit, self._log.snapshot_position(hosted.partition_id)))
        # Nobody else verifies the rows of a file.
        pieces = 0 if hosted.store.keys.missing or fetch.refuses_file else fetch.pieces
        request = _Request(
            position=position,
            manifest=b"" if incoming is None else incoming.encoded,
            chunk=chunk,
            file=incoming.file if incoming is not None and pieces else 0,
            pieces=pieces,
            commit=commit,
            commit_epoch=hosted.replica.epoch_at(commit),
            epoch=hosted.replica.epoch,
            only_if_serving=bool(fetch.named) and hosted.is_halted and not hosted.needs_repair,
        )
        asked_at = self._clock.boottime()
        reply = await self._call(hosted, node, request)
        if fetch.pieces and (reply is None or reply.pieces):
            is_quick = reply is not None and self._clock.boottime() - asked_at < QUICK_CALL_S
            fetch.pieces = min(2 * fetch.pieces, PIECES_MAX) if is_quick else 1
        if reply is not None and reply.state in (_Reply.PREPARING, _Reply.PACED):
            fetch.progress.waited(self._clock.boottime())
        return reply

    async def _call(self, hosted: HostedReplica, node: int, request: _Request) -> _Reply | None:
        if (address := self._peers.address_of(node)) is None:
            return None
        request.MergeFrom(
            _Request(cluster_id=self._cluster_id, from_node=self._node, to_node=node, partition=hosted.partition_id)
        )
        try:
            answer = await self._transport.call(
                address, METHOD, request.SerializeToString(), CALL_TIMEOUT_S, Envelope(node, is_bulk=True)
            )
        except TransportError as error:
            if node not in self._unanswered_at:
                _log.warning("a snapshot's next chunk did not come: %s", error)
            self._unanswered_at[node] = self._clock.boottime()
            return None
        self._unanswered_at.pop(node, None)
        return _Reply.FromString(answer)

    async def _begin(self, hosted: HostedReplica, fetch: _Fetch, reply: _Reply) -> Download | None:
        """Start downloading the snapshot or file that the reply offers, and discard the previous download.

        Returns None if the offered snapshot is of no use; `_fetch` then asks again at once, with the position that is
        needed by now. Raises OSError if a snapshot does not fit.
        """
        if (previous := fetch.download) is not None:
            fetch.download, fetch.file_node = None, 0
            await previous.discard()
        manifest, wanted = decode_manifest(reply.manifest), hosted.replica.wanted_snapshot
        if manifest is None or wanted is None or manifest.position < wanted:
            return None
        try:
            if manifest.partition != hosted.partition_id or not await self._make_room(hosted, fetch, manifest):
                return None
        except OSError:
            if not reply.file:
                raise
            fetch.refuses_file = True  # the next request also ends the pin
            return None
        if manifest.encrypted:  # record what kind of data the disk holds before any of it is written
            self._downgrade_guard.set()  # keeps out older releases, which would delete encrypted data as damaged
        elif self._plain_data.found():  # withdraws the node's record that it holds no unencrypted data
            await self._executor.run(self._plain_data.remove_marker)
        writer = await self._executor.run(
            partial(
                self._folder.begin, manifest.partition, hosted.replica.replica, manifest.position, manifest.encrypted
            )
        )
        fetch.progress.began(manifest.size, self._clock.boottime())
        kind = FileDownload if reply.file else Download
        fetch.download = kind(self._parts, self._copier, hosted, reply, manifest, writer)
        return fetch.download

    async def _make_room(self, hosted: HostedReplica, fetch: _Fetch, manifest: Manifest) -> bool:
        """Reserve space for a download, and delete useless snapshots in its way. Return whether it is still wanted.

        A snapshot that may be intact stays until its replacement is verified. Raises OSError if space lacks.

        `has_room` returns whether the bytes fit. It reserves nothing, which `fetch` does, but a refusal makes
        the node empty its trash for the next attempt. A download may be refused although the node as a whole is not
        `space.short`.
        """
        if manifest.position < self._least_position(hosted):
            return False
        fetch.reserved_bytes = 0
        own = self._folder.all(hosted.partition_id, hosted.replica.replica) if hosted.health.snapshot_is_useless else []
        space, needed = self._copier.space, manifest.size + manifest.store_bytes
        total = needed + sum(each.reserved_bytes for each in self._fetches.values())
        # Useless snapshots that are not older than the download always go, and the others only to free space.
        obsolete = (
            [old for old in own if old.position >= manifest.position] if has_room(space, Cause.PEER, total) else own
        )
        if fits := has_room(space, Cause.PEER, total, freed=sum(old.manifest.size for old in obsolete)):
            fetch.reserved_bytes = needed
        for old in obsolete:  # `give_up` waits for a lock, and then deletes the snapshot only if `still_damaged`
            await self._copier.give_up(old, still_damaged=lambda: hosted.health.is_damaged)
        if obsolete and not hosted.health.is_damaged:  # a repair finished meanwhile, so the old snapshots may remain
            return False
        if not fits:
            raise OSError(errno.ENOSPC, f"no space for its {manifest.size} bytes and their store")
        return True

    def _least_position(self, hosted: HostedReplica) -> int:
        """Return the lowest position that a download must cover.

        If a damaged replica keeps its own snapshot, the download must be newer, or it would get the same files.
        """
        own, health = self._folder.newest(hosted.partition_id, hosted.replica.replica), hosted.health
        kept = -1 if own is None or not health.is_damaged or health.snapshot_is_useless else own.position
        return max(hosted.replica.wanted_snapshot or 0, kept + 1)

    async def _store_chunk(self, hosted: HostedReplica, fetch: _Fetch, incoming: Download, reply: _Reply) -> None:
        """Store the chunk if it is the expected one and intact. Otherwise it is requested again."""
        if reply.busy:
            self._level.note_loaded_source()
        if not (size := await incoming.store(reply)):
            await asyncio.sleep(POLL_INTERVAL_S)
            return
        if incoming.file:
            fetch.file_node, fetch.file_position = fetch.asked_node, incoming.manifest.position
        self.fetched_bytes += len(reply.data) + sum(map(len, reply.pieces))
        fetch.progress.received(size, self._clock.boottime())
        pace = self._copier.pace
        delay = pace.charge(len(reply.data) + charged_bytes(pace, len(reply.pieces), hurries=reply.hurries))
        while delay > KEEP_ALIVE_INTERVAL_S:
            await asyncio.sleep(KEEP_ALIVE_INTERVAL_S)
            delay -= KEEP_ALIVE_INTERVAL_S
            fetch.progress.waited(self._clock.boottime())
            if not self._source_of(hosted, fetch):
                return
            if incoming.file:
                await self._call(hosted, fetch.asked_node, incoming.keep_alive())
            else:
                await self._request_chunk(hosted, fetch, incoming, incoming.manifest.chunks)  # past the end: no data
        await asyncio.sleep(delay)

    # --- installing ---

    async def _put_in_place(self, hosted: HostedReplica, snapshot: Snapshot) -> None:
        """Make a downloaded snapshot the replica's state: build its store, record it in the log, and swap it in.

        The snapshot is deleted if its store cannot be built, or is no longer wanted once it is.
        """

        def count() -> None:
            self.installed += 1
            _log.info("partition %d is at position %d by a snapshot", hosted.partition_id, snapshot.position)

        build, is_wanted = partial(self._build_store, hosted, snapshot), partial(_is_wanted, hosted, snapshot)
        replacement = Replacement(Cause.PEER, build, is_wanted, manifest=snapshot.manifest, on_resumed=count)
        try:
            if (download := self._running[hosted.partition_id].download) is not None and download.file:
                await build()  # its store is written already, so the verification need not wait for the node's lock
            is_installed = await self._replacer.replace(hosted, replacement)
        except SnapshotCorrupt, RowsDamaged, OSError:
            await self._executor.run(partial(self._folder.remove, snapshot))
            raise
        await self._executor.run(partial(self._folder.remove_older if is_installed else self._folder.remove, snapshot))

    async def _build_store(self, hosted: HostedReplica, snapshot: Snapshot) -> Staged:
        """Build and verify a store. Raises SnapshotCorrupt, RowsDamaged, and OSError for all that proves no damage."""
        fetch = self._running[hosted.partition_id]
        assert fetch.download is not None
        try:
            return await fetch.download.build(snapshot)
        except SnapshotCorrupt, RowsDamaged, OSError:
            raise
        except StoreError as error:
            if isinstance(error, StoreLocked):  # the file's rows cannot be verified here
                fetch.pieces = 0
            raise OSError(f"its store could not be built: {error}") from error
        except Exception as error:
            hosted.contain(ReplicaWork.REBUILD, error)
            raise OSError("its store could not be built") from None


def _is_wanted(hosted: HostedReplica, snapshot: Snapshot) -> bool:
    wanted = hosted.replica.wanted_snapshot
    return wanted is not None and snapshot.position >= wanted
