"""Fetches a snapshot from another node, and installs it as a replica's state.

`install` serves a follower that cannot catch up from its leader's log, and fetches from the leader. `mend` serves
`upkeep.repair` (damaged replicas) and `upkeep.locking` (replicas that cannot apply their log for lack of encryption
keys), which choose the source themselves. The sending side is `source`. It answers each call with CHUNK, PREPARING (it
is making a snapshot), PACED (ask again, usually because of its rate limit) or NONE (it has none and will make none).

The download first becomes a local snapshot. Then the log records it, and only then is the store replaced. This order
makes a crash at any point recoverable.

A replica's `health.is_damaged` means that its store must be replaced. Its own snapshots may still be intact, and then
stay until the new one is in place. Only if `health.snapshot_is_useless` (the snapshot is corrupt, or the replica has
diverged from its peers) are they deleted before the download.
"""

from __future__ import annotations

import asyncio
import errno
import logging
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary, WeakSet

from trizone.cluster.net.transport import TransportError
from trizone.cluster.wire import replication_pb2
from trizone.dynamo.backoff import Backoff
from trizone.replication.membership import Membership
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.snapshots.source import METHOD
from trizone.storagenode.snapshots.walking import RowsDamaged
from trizone.storagenode.storage.errors import is_out_of_space
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotCorrupt, SnapshotWriter
from trizone.storagenode.storage.snapshot_manifest import Manifest, decode_manifest
from trizone.storagenode.storage.store import Restoration, StoreError

CALL_TIMEOUT_S: Final = 5.0
POLL_INTERVAL_S: Final = 0.5
"""Retry interval while the source is unreachable or has no snapshot yet."""
KEEP_ALIVE_INTERVAL_S: Final = 4.0
"""While this node's own rate limit pauses a fetch, it calls this often so that the source keeps the snapshot open."""
FETCHES_MAX: Final = 4
"""How many fetches a node runs at once. Each holds one slot."""
EMPTY_CALLS_MAX: Final = 40
"""Consecutive calls without a chunk after which a fetch abandons its repair source, or may yield its slot."""
RETRY_INTERVAL_S: Final = 5.0
"""Retry interval after a local failure, such as a full disk."""
RETRY_INTERVAL_MAX_S: Final = 60.0
"""Each attempt may cost a download, so the interval doubles up to this. A full disk refuses before the download."""

_Reply = replication_pb2.SnapshotReply
_log = logging.getLogger(__name__)


class _Incoming:
    """A snapshot that is being fetched."""

    def __init__(self, manifest: Manifest, encoded: bytes, writer: SnapshotWriter) -> None:
        self.manifest = manifest
        self.encoded = encoded  # the manifest as received; each request names the snapshot by it
        self.writer = writer

    @property
    def is_complete(self) -> bool:
        return self.writer.chunks == self.manifest.chunks


class Installer:
    """Runs a node's snapshot fetches: one per partition, and at most `FETCHES_MAX` at a time."""

    def __init__(self, parts: NodeParts, copier: SnapshotCopier) -> None:
        self._clock = parts.clock
        self._transport = parts.transport
        self._tasks = parts.tasks
        self._peers = parts.peers
        self._flusher = parts.flusher
        self._cluster_id = parts.settings.cluster_id
        self._node = parts.identity.node
        self._folder = parts.folder
        self._plain_data = parts.plain
        self._downgrade_guard = parts.guard
        self._copier = copier
        self._executor = parts.executor
        self._slots = asyncio.Semaphore(FETCHES_MAX)
        self._busy: set[int] = set()  # partitions that are fetching, waiting for a slot or backing off
        self._mend_waiting: set[int] = set()  # partitions whose `mend` waits for a running fetch to end
        self._mend_sources: dict[int, int] = {}  # partition → the replica to fetch from instead of the leader
        self._refused: set[int] = set()  # partitions whose source has no intact snapshot
        self._backoffs: WeakKeyDictionary[HostedReplica, Backoff] = WeakKeyDictionary()
        self._reserved: dict[HostedReplica, int] = {}  # the bytes that each running download needs
        self._without_space: WeakSet[HostedReplica] = WeakSet()
        self.installed = 0
        self.fetched_bytes = 0

    def install(self, hosted: HostedReplica) -> None:
        """Start fetching a snapshot for this replica, unless a fetch is running or a repair waits."""
        if hosted.partition_id not in self._busy and hosted.partition_id not in self._mend_waiting:
            self._busy.add(hosted.partition_id)
            if not self._copier.space.short:
                _log.warning("partition %d needs a snapshot from its leader", hosted.partition_id)
            self._tasks.essential(self._install_and_retry(hosted))

    async def mend(self, hosted: HostedReplica, source: int) -> bool:
        """Replace a damaged replica's state with that of a given replica, which need not lead.

        The damaged replica must already want a snapshot. Returns whether the source may have a usable one.
        `hosted.health` shows whether the repair is complete.
        """
        partition = hosted.partition_id
        self._mend_waiting.add(partition)
        while partition in self._busy:  # noqa: ASYNC110  too rare for an event
            await asyncio.sleep(POLL_INTERVAL_S)
        self._mend_waiting.discard(partition)
        self._busy.add(partition)
        self._mend_sources[partition] = source
        self._refused.discard(partition)
        try:
            await self._attempt_and_back_off(hosted)
        finally:
            del self._mend_sources[partition]
        return partition not in self._refused

    def lacks_space(self, hosted: HostedReplica) -> bool:
        """Return whether the replica's last fetch failed for lack of space."""
        return hosted in self._without_space

    async def _install_and_retry(self, hosted: HostedReplica) -> None:
        """Make one attempt, and start another if the replica still wants a snapshot.

        Nothing else would: if the replica's log is complete and the partition is idle, no append arrives to start one.
        The retry goes through `hosted.events`, which skips it if a split will supply the state on this node.
        """
        await self._attempt_and_back_off(hosted)
        if self._source_of(hosted) is not None:
            await asyncio.sleep(POLL_INTERVAL_S)
            if self._source_of(hosted) is not None:
                hosted.events.install(hosted)

    async def _attempt_and_back_off(self, hosted: HostedReplica) -> None:
        """Make one attempt in a slot, and pause if it asks for that. The partition is busy until the pause ends."""
        try:
            async with self._slots:
                must_back_off = await self._attempt(hosted)
            if must_back_off and hosted.partition_id in self._mend_sources:  # callers of `mend` have their own backoff
                await self._pause(hosted, RETRY_INTERVAL_S)
            elif must_back_off:
                backoff = self._backoffs.setdefault(hosted, Backoff(RETRY_INTERVAL_S, RETRY_INTERVAL_MAX_S))
                await self._pause(hosted, backoff.next())
        finally:
            self._busy.discard(hosted.partition_id)

    async def _attempt(self, hosted: HostedReplica) -> bool:
        """Fetch and install once, and handle the errors. Return whether this partition must back off.

        `RowsDamaged` means that the source's rows were already damaged, so asking it again is pointless.
        `SnapshotCorrupt` means that the verified download went bad on this node's disk, so the source is not refused.
        """
        partition, space = hosted.partition_id, self._copier.space
        self._without_space.discard(hosted)
        try:
            await self._fetch_and_install(hosted)
        except (SnapshotCorrupt, RowsDamaged) as error:
            _log.error("the snapshot of partition %d is of no use: %s", partition, error)
            if partition not in self._mend_sources:
                return True
            if isinstance(error, RowsDamaged):  # the repair goes on to its next source
                self._refused.add(partition)
        except OSError as error:
            if space.short or is_out_of_space(error):
                self._without_space.add(hosted)
            if not space.short:
                _log.error("the snapshot of partition %d could not be kept: %s", partition, error)
                return True
            # Other partitions lack space too. Keeping the slot limits the attempts of the whole node.
            await self._pause(hosted, RETRY_INTERVAL_S)
        return False

    async def _fetch_and_install(self, hosted: HostedReplica) -> None:
        hosted.fetching = True
        try:
            snapshot = await self._fetch(hosted)
            if snapshot is not None:
                await self._put_in_place(hosted, snapshot)
                self._backoffs.pop(hosted, None)
        finally:
            hosted.fetching = False
            self._reserved.pop(hosted, None)

    async def _pause(self, hosted: HostedReplica, seconds: float) -> None:
        """Wait for `seconds`, or until the replica is dropped, a `mend` waits, or a full disk has space again."""
        space, was_short = self._copier.space, False
        for _ in range(round(seconds / POLL_INTERVAL_S)):
            was_short |= space.short
            await asyncio.sleep(POLL_INTERVAL_S)
            if hosted.dropped or hosted.partition_id in self._mend_waiting or (was_short and not space.short):
                return

    # --- fetching ---

    async def _fetch(self, hosted: HostedReplica) -> Snapshot | None:
        """Download a usable snapshot chunk by chunk, and make it durable.

        Returns None if none is wanted any more, the source is unknown, or the fetch was given up.
        """
        incoming: _Incoming | None = None
        empty_calls = 0
        try:
            while self._source_of(hosted) is not None:
                asked_at = self._clock.boottime()
                reply = await self._request_chunk(hosted, incoming, 0 if incoming is None else incoming.writer.chunks)
                if reply is None or reply.state != _Reply.CHUNK:
                    empty_calls = 0 if reply is not None and reply.state == _Reply.PACED else empty_calls + 1
                    if self._should_give_up(hosted, reply, empty_calls):
                        break
                    is_preparing = reply is not None and reply.state == _Reply.PREPARING  # the source has waited
                    await asyncio.sleep(POLL_INTERVAL_S - (self._clock.boottime() - asked_at if is_preparing else 0))
                    continue
                empty_calls = 0
                if reply.manifest:  # the first chunk, or the source has switched to another snapshot
                    incoming = await self._begin(hosted, reply.manifest, incoming)
                if incoming is not None:
                    await self._store_chunk(hosted, incoming, reply)
                    if incoming.is_complete:
                        manifest = await self._executor.run(partial(incoming.writer.finish, incoming.manifest))
                        return self._folder.add(hosted.replica.replica, manifest)
            if incoming is not None:
                await self._executor.run(incoming.writer.abort)
        except OSError:
            if incoming is not None:
                await self._executor.run(incoming.writer.abort)
            raise
        finally:
            if incoming is not None:
                incoming.writer.close()
        return None

    def _should_give_up(self, hosted: HostedReplica, reply: _Reply | None, empty_calls: int) -> bool:
        """Return whether to end a fetch after `empty_calls` consecutive calls without a chunk.

        A fetch from the leader ends only if it may hold up another: a `mend` of this partition waits, or all slots are
        taken. That of a `mend` ends when its source has no snapshot, which is recorded in `_refused`, or after too many
        calls. A PACED reply never ends a fetch, because `_fetch` counts it as progress and resets `empty_calls`.
        """
        if hosted.partition_id not in self._mend_sources:
            is_mend_waiting = hosted.partition_id in self._mend_waiting
            if reply is None or reply.state == _Reply.PACED:  # the download can resume, so it keeps its slot
                return is_mend_waiting and empty_calls > EMPTY_CALLS_MAX
            return is_mend_waiting or (empty_calls > EMPTY_CALLS_MAX and self._slots.locked())
        if reply is not None and reply.state == _Reply.NONE:
            self._refused.add(hosted.partition_id)
            return True
        return empty_calls > EMPTY_CALLS_MAX

    def _source_of(self, hosted: HostedReplica) -> tuple[int, str] | None:
        """Return the node and address of the replica to fetch from, if a snapshot is still wanted.

        Without a leader, that is a candidate which this replica's log keeps from winning. Any replica's snapshot is
        safe to install, since it holds only committed entries.
        """
        replica, source = hosted.replica, hosted.replica.leader
        if hosted.blocked_candidate and replica.lacks_state and not replica.hears_leader(self._clock.boottime()):
            source = hosted.blocked_candidate
        node = hosted.nodes.get(self._mend_sources.get(hosted.partition_id, source), 0)
        address = self._peers.address_of(node)
        if hosted.dropped or replica.wanted_snapshot is None or address is None:
            return None
        return node, address

    async def _request_chunk(self, hosted: HostedReplica, incoming: _Incoming | None, chunk: int) -> _Reply | None:
        """Ask the source for the chunk with this number. Return None if the call fails."""
        source = self._source_of(hosted)
        assert source is not None
        request = replication_pb2.SnapshotRequest(
            cluster_id=self._cluster_id,
            from_node=self._node,
            to_node=source[0],
            partition=hosted.partition_id,
            position=self._least_position(hosted),
            manifest=b"" if incoming is None else incoming.encoded,
            chunk=chunk,
        )
        try:
            answer = await self._transport.call(source[1], METHOD, request.SerializeToString(), CALL_TIMEOUT_S)
        except TransportError as error:
            _log.warning("a snapshot's next chunk did not come: %s", error)
            return None
        return _Reply.FromString(answer)

    async def _begin(self, hosted: HostedReplica, encoded: bytes, previous: _Incoming | None) -> _Incoming | None:
        """Start downloading the snapshot whose manifest is `encoded`, and abort the `previous` download.

        Returns None if the offered snapshot is of no use; `_fetch` then asks again at once, with the position that is
        needed by now. Raises OSError if it does not fit.
        """
        if previous is not None:
            await self._executor.run(previous.writer.abort)
        manifest, wanted = decode_manifest(encoded), hosted.replica.wanted_snapshot
        if manifest is None or wanted is None or manifest.position < wanted:
            return None
        if manifest.partition != hosted.partition_id or not await self._make_room(hosted, manifest):
            return None
        if manifest.encrypted:  # record what kind of data the disk holds before any of it is written
            self._downgrade_guard.set()  # keeps out older releases, which would delete encrypted data as damaged
        else:
            self._plain_data.found()  # withdraws the node's record that it holds no unencrypted data
        writer = await self._executor.run(
            partial(
                self._folder.begin, manifest.partition, hosted.replica.replica, manifest.position, manifest.encrypted
            )
        )
        return _Incoming(manifest, encoded, writer)

    async def _make_room(self, hosted: HostedReplica, manifest: Manifest) -> bool:
        """Reserve space for a download, and delete useless snapshots in its way. Return whether it is still wanted.

        A snapshot that may be intact stays until its replacement is verified. Raises OSError if space lacks.

        `space.request` returns whether the bytes fit. It reserves nothing, which `_reserved` does, but a refusal makes
        the node empty its trash for the next attempt. A download may be refused although the node as a whole is not
        `space.short`.
        """
        if manifest.position < self._least_position(hosted):
            return False
        self._reserved.pop(hosted, None)
        own = self._folder.all(hosted.partition_id, hosted.replica.replica) if hosted.health.snapshot_is_useless else []
        space, needed = self._copier.space, manifest.size + manifest.store_bytes
        total = needed + sum(self._reserved.values())
        # Useless snapshots that are not older than the download always go, and the others only to free space.
        obsolete = [old for old in own if old.position >= manifest.position] if space.request(total) else own
        if fits := space.request(total, freed=sum(old.manifest.size for old in obsolete)):
            self._reserved[hosted] = needed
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

    async def _store_chunk(self, hosted: HostedReplica, incoming: _Incoming, reply: _Reply) -> None:
        """Store the chunk if it is the expected one and intact. Otherwise it is requested again."""
        number = incoming.writer.chunks
        if reply.chunk != number or not incoming.manifest.is_chunk(number, reply.data):
            await asyncio.sleep(POLL_INTERVAL_S)
            return
        if reply.busy:
            self._copier.pace.hear_of_load()
        await self._executor.run(partial(incoming.writer.write, reply.data, self._copier.sync_bytes))
        self.fetched_bytes += len(reply.data)
        delay = self._copier.pace.charge(len(reply.data))
        while delay > KEEP_ALIVE_INTERVAL_S:
            await asyncio.sleep(KEEP_ALIVE_INTERVAL_S)
            delay -= KEEP_ALIVE_INTERVAL_S
            if self._source_of(hosted) is None:
                return
            await self._request_chunk(hosted, incoming, incoming.manifest.chunks)  # past the end, so no data comes
        await asyncio.sleep(delay)

    # --- installing ---

    async def _put_in_place(self, hosted: HostedReplica, snapshot: Snapshot) -> None:
        """Make a downloaded snapshot the replica's state: build its store, record it in the log, and swap it in.

        The snapshot is deleted if its store cannot be built, or is no longer wanted once it is.
        """
        async with self._copier.bulk:  # the node copies or replaces one store at a time
            try:
                restoration = await self._build_store(hosted, snapshot)
            except (SnapshotCorrupt, RowsDamaged):
                await self._executor.run(partial(self._folder.remove, snapshot))
                raise
            except (OSError, StoreError) as error:
                # To wait here for space would block the other partitions' snapshots, which free some.
                await self._executor.run(partial(self._folder.remove, snapshot))
                raise OSError(f"its store could not be built: {error}") from error
            if restoration is None:
                await self._executor.run(partial(self._folder.remove, snapshot))
                return
            manifest = snapshot.manifest
            membership = Membership.decode(manifest.membership)
            hosted.applying.clear()  # queued entries may be newer than the snapshot; the log supplies them again
            hosted.perform(hosted.replica.snapshots.install(snapshot.position, manifest.epoch, membership))
            try:
                await self._flusher.flushed()
            except BaseException:
                restoration.discard()
                raise
            if hosted.dropped:
                await self._executor.run(restoration.discard)
                return
            self._copier.place(hosted, restoration)
            hosted.state_replaced()
            hosted.perform(hosted.replica.snapshots.installed())
            hosted.blocked_candidate = 0
            self.installed += 1
            await self._executor.run(partial(self._folder.remove_older, snapshot))
        _log.info("partition %d is at position %d by a snapshot", hosted.partition_id, snapshot.position)

    async def _build_store(self, hosted: HostedReplica, snapshot: Snapshot) -> Restoration | None:
        """Build and verify a store from the snapshot. Returns None if the replica no longer wants it.

        The replica does not see the store yet, so damaged data never becomes its state.
        """
        if not _is_wanted(hosted, snapshot):
            return None
        restoration, _ = await self._copier.restore(hosted, snapshot)
        if _is_wanted(hosted, snapshot):
            return restoration
        await self._executor.run(restoration.discard)
        return None


def _is_wanted(hosted: HostedReplica, snapshot: Snapshot) -> bool:
    wanted = hosted.replica.wanted_snapshot
    return not hosted.dropped and wanted is not None and snapshot.position >= wanted
