"""Serves a replica's snapshot to a peer, one chunk per request.

The peer (`installer.py`) names the log position that the snapshot must cover, the *manifest* (description) of the
snapshot that it has begun to fetch, if any, and the next chunk. The reply is one of:

- CHUNK: the data. If the peer named no manifest or an outdated one, it is chunk 0, with the new manifest.
- PREPARING: a snapshot is being taken, by the `keeper`.
- PACED: ask again, because of the rate limit or a read error that may pass.
- NONE: this replica has nothing to send.

An open transfer *pins* the log: the `trimmer` keeps the entries after the snapshot, which the peer needs next.

A large replica sends its store's file instead, if the peer understands that (`file_source.py`).
"""

import asyncio
import contextlib
import logging
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Final

from trizone.cluster.runtime.running_time import RunningTime
from trizone.cluster.wire import replication_pb2
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.peers import replica_on
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.snapshots.file_source import FileSender, charged_bytes
from trizone.storagenode.snapshots.keeper import SnapshotKeeper
from trizone.storagenode.snapshots.trimmer import LogTrimmer
from trizone.storagenode.snapshots.trimming import has_logged
from trizone.storagenode.state.commands.indexes import encode_read
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotCorrupt, SnapshotReader
from trizone.storagenode.storage.snapshot_manifest import encode_manifest

METHOD: Final = "Peer/Snapshot"
IDLE_SECONDS: Final = 60.0
"""A transfer that is idle for this long is closed and stops pinning the log."""
IDLE_FULL_SECONDS: Final = 10.0
"""The same while the log is so large that writes may soon be refused."""
HOLD_SECONDS: Final = 1.0
"""The rate limit delays one reply this long at most, within the caller's timeout. The rest delays the next chunk."""
PREPARE_SECONDS: Final = 0.5
"""How long a call waits for a snapshot that is being taken."""
STALE_SHARE: Final = 1 / 8
"""A snapshot is renewed for a follower once the log after it exceeds this share of the store, and `STALE_BYTES`."""
STALE_BYTES: Final = 4 << 20
READ_ERRORS_MAX: Final = 10
"""Read errors in one transfer before its snapshot is deleted."""

_Reply = replication_pb2.SnapshotReply
_log = logging.getLogger(__name__)


@dataclass(slots=True)
class _Sending:
    """The open transfer of one partition. `manifest` is encoded, and `asked_at` is the time of the last call."""

    reader: SnapshotReader
    manifest: bytes
    asked_at: float
    read_errors: int = 0
    begun_by: frozenset[int] = frozenset()
    """The nodes that have asked for its first chunk."""


class SnapshotSource:
    """Answers "Peer/Snapshot" calls."""

    def __init__(self, parts: NodeParts, copier: SnapshotCopier, trimmer: LogTrimmer, keeper: SnapshotKeeper) -> None:
        self._clock = parts.clock
        self._level = parts.level
        self._time = RunningTime(parts.clock, IDLE_FULL_SECONDS / 2)
        self._tasks = parts.tasks
        self._replicas = parts.replicas
        self._copier = copier
        self._trimmer = trimmer
        self._cluster_id = parts.settings.cluster_id
        self._node = parts.identity.node
        self._folder = parts.folder
        self._keeper = keeper
        self._executor = parts.executor
        self._sending: dict[int, _Sending] = {}
        self._paced_until: dict[int, float] = {}  # in boot time, by the node that fetches
        self._renewed_at: dict[int, float] = parts.replicas.notes()  # when a follower last waited for a newer one
        self._suspects: set[Snapshot] = set()  # reported as damaged, and being checked
        self._files = FileSender(parts, copier.pace, trimmer, self._time)
        self.sent_bytes = 0

    async def run(self) -> None:
        """Close idle transfers until cancelled."""
        while True:
            await asyncio.sleep(IDLE_FULL_SECONDS / 4)
            self._close_idle()

    async def serve(self, message: bytes) -> bytes:
        """Answer one call. Wait briefly for a snapshot that is being taken, and for the rate limit."""
        request = replication_pb2.SnapshotRequest.FromString(message)
        self._close_idle()
        hosted = self._replicas.get(request.partition)
        meant = request.cluster_id == self._cluster_id and request.to_node == self._node
        if hosted is None or not meant or hosted.replica.log_only:
            return _Reply(state=_Reply.NONE).SerializeToString()
        self._learn_from(hosted, request)
        if request.damaged or (request.file and not request.pieces) or not self._can_supply(hosted, request):
            return _Reply(state=_Reply.NONE).SerializeToString()
        reply = await self._answer(hosted, request)
        if reply.state == _Reply.PREPARING:
            await self._keeper.wait_for(hosted, PREPARE_SECONDS)
            if not (self._keeper.is_wanted(hosted) or hosted.dropped) and self._newest(hosted, request) is not None:
                reply = await self._answer(hosted, request)
        if request.only_if_serving and not hosted.may_serve:  # it has halted meanwhile
            reply = _Reply(state=_Reply.NONE)
        if reply.state == _Reply.CHUNK:
            reply.busy = self._level.slows(NodeJob.SNAPSHOTS, counts_source=False)
            self.sent_bytes += len(reply.data) + sum(map(len, reply.pieces))
            pace = self._copier.pace
            delay = pace.charge(len(reply.data) + charged_bytes(pace, len(reply.pieces), hurries=reply.hurries))
            if delay > HOLD_SECONDS:
                self._paced_until[request.from_node] = self._clock.boottime() + delay
            await asyncio.sleep(min(delay, HOLD_SECONDS))
        return reply.SerializeToString()

    def _learn_from(self, hosted: HostedReplica, request: replication_pb2.SnapshotRequest) -> None:
        """Act on what a request says of committed entries, of a damaged snapshot, and of a peer that is running."""
        replica = hosted.replica
        if request.commit:
            now = self._clock.boottime()
            hosted.raft.perform(
                replica.snapshots.peer_committed(request.commit, request.commit_epoch, request.epoch, now)
            )
        self._files.learn_from(hosted, request)
        if request.damaged and not request.file:
            self._close(hosted.partition_id)
            newest = self._folder.newest(hosted.partition_id, replica.replica)
            if newest and newest not in self._suspects and encode_manifest(newest.manifest) == request.manifest:
                self._suspects.add(newest)
                self._tasks.essential(self._recheck(hosted, newest))
        if replica.lacks_state and (asker := replica_on(hosted, request.from_node)):
            # This replica needs a snapshot too. If only the asker's log is damaged, the asker has one, but will never
            # become the leader from which it would normally be fetched.
            hosted.events.install(hosted, asker)

    async def _recheck(self, hosted: HostedReplica, snapshot: Snapshot) -> None:
        with containing(hosted, ReplicaWork.SNAPSHOT):
            await self._copier.recheck(hosted, snapshot)
        self._suspects.remove(snapshot)

    def _can_supply(self, hosted: HostedReplica, request: replication_pb2.SnapshotRequest) -> bool:
        """Return whether the replica has a trustworthy snapshot for this request, or may take one."""
        if request.only_if_serving and not hosted.may_serve:
            return False
        if hosted.health.is_damaged:
            return hosted.allows(StorePurpose.INTACT_SNAPSHOT) and request.position <= hosted.store.applied().position
        return not hosted.needs_snapshot  # two such replicas must not wait for each other

    async def _answer(self, hosted: HostedReplica, request: replication_pb2.SnapshotRequest) -> _Reply:
        """Return the next part of the store's file or of a snapshot. A snapshot that the peer has begun goes on."""
        sending = self._sending.get(request.partition)
        has_begun = sending is not None and sending.manifest == request.manifest
        has_snapshot = self._newest(hosted, request) is not None
        if has_begun or not self._files.sends_file(hosted, request, has_snapshot=has_snapshot):
            return await self._answer_with_snapshot(hosted, request)
        if self._is_paced(request):
            return _Reply(state=_Reply.PACED)
        if (reply := await self._files.answer(hosted, request)).state == _Reply.PREPARING:
            _reach_position(hosted, request.position)
        return reply

    def _is_paced(self, request: replication_pb2.SnapshotRequest) -> bool:
        return self._clock.boottime() < self._paced_until.get(request.from_node, -inf)

    async def _answer_with_snapshot(self, hosted: HostedReplica, request: replication_pb2.SnapshotRequest) -> _Reply:
        """Return the next chunk, opening a transfer if needed. Ask for a new snapshot if none is usable."""
        self._copier.bases.offer(hosted)
        sending = self._sending.get(request.partition)
        if sending is None or sending.manifest != request.manifest:
            sending = await self._begin(hosted, request)
            if sending is None:
                _reach_position(hosted, request.position)
                self._keeper.want(hosted)
                return _Reply(state=_Reply.PREPARING)
        sending.asked_at = self._time.now()
        if self._is_paced(request):
            return _Reply(state=_Reply.PACED)
        restarted = sending.manifest != request.manifest
        chunk = 0 if restarted else request.chunk
        if chunk >= sending.reader.snapshot.manifest.chunks:  # such a call only keeps the transfer open
            return _Reply(state=_Reply.NONE)
        try:
            data = await self._executor.run(partial(sending.reader.chunk, chunk))
        except (SnapshotCorrupt, OSError) as error:
            if self._sending.get(request.partition) is not sending:  # its file was closed meanwhile: no damage
                return _Reply(state=_Reply.PACED)
            sending.read_errors += 1
            if isinstance(error, OSError) and sending.read_errors <= READ_ERRORS_MAX:
                return _Reply(state=_Reply.PACED)
            _log.error("a snapshot is rebuilt for a follower: %s", error)
            self._close(request.partition)
            if isinstance(error, OSError):
                await self._copier.give_up_doubted(hosted, sending.reader.snapshot)
            else:
                await self._copier.give_up(sending.reader.snapshot)
            self._keeper.want(hosted)
            return _Reply(state=_Reply.PREPARING)
        return _Reply(state=_Reply.CHUNK, manifest=sending.manifest if restarted else b"", chunk=chunk, data=data)

    def _newest(self, hosted: HostedReplica, request: replication_pb2.SnapshotRequest) -> Snapshot | None:
        """Return the newest snapshot, if it covers the requested position and is not in doubt."""
        newest = self._folder.newest(hosted.partition_id, hosted.replica.replica)
        return None if newest is None or newest.position < request.position or newest in self._suspects else newest

    def _awaits_newer(self, hosted: HostedReplica, snapshot: Snapshot) -> bool:
        """Return whether a new snapshot reaches the follower sooner than this one and the log after it.

        One attempt is made. Under load its result is stale too, and after a failure the old snapshot must do.
        """
        now, partition = self._clock.boottime(), hosted.partition_id
        behind = self._copier.bytes_behind(hosted, snapshot.position)
        if (
            behind <= STALE_BYTES
            or behind <= STALE_SHARE * hosted.store.space().live
            or not hosted.allows(StorePurpose.SNAPSHOT)
        ):
            return False
        if now - self._renewed_at.get(partition, -inf) < IDLE_SECONDS:
            awaits = self._keeper.is_wanted(hosted)  # the attempt was made: wait only until it ends
        else:  # make the attempt, unless this snapshot is already being sent
            awaits = partition not in self._sending or self._sending[partition].reader.snapshot != snapshot
        if awaits:
            self._renewed_at[partition] = now
        return awaits

    async def _begin(self, hosted: HostedReplica, request: replication_pb2.SnapshotRequest) -> _Sending | None:
        """Open the newest snapshot for a transfer. Return None if the follower must wait for another one."""
        newest, node = self._newest(hosted, request), request.from_node
        if newest is None:
            self._renewed_at[hosted.partition_id] = self._clock.boottime()
        if newest is None or self._awaits_newer(hosted, newest):
            return None
        try:
            reader = await self._executor.run(partial(self._folder.read, newest))
        except FileNotFoundError:
            return None  # another one has taken its place, or will
        except OSError as error:
            _log.error("a snapshot cannot be opened for a follower: %s", error)
            return None
        sending = _Sending(reader, encode_manifest(newest.manifest), self._time.now())
        if (before := self._sending.get(hosted.partition_id)) is not None and before.manifest == sending.manifest:
            sending.read_errors, sending.begun_by = before.read_errors, before.begun_by
        # A peer that begins again and again, as on a full disk, must not fill the log.
        is_stuck = sending.begun_by == {node} and self._trimmer.is_urgent()
        sending.begun_by |= {node}
        pins = hosted.partition_id in self._trimmer.sending or not has_logged(hosted, node, newest.position)
        self._close_reader(hosted.partition_id)
        self._sending[hosted.partition_id] = sending
        if is_stuck:
            self._trimmer.unpin(hosted.partition_id)
        elif pins:
            self._trimmer.pin(hosted.partition_id, newest.position, node)
        return sending

    def _close_idle(self) -> None:
        now = self._time.now()
        timeout_s = IDLE_FULL_SECONDS if self._trimmer.is_urgent() else IDLE_SECONDS
        for partition in [p for p, sending in self._sending.items() if now - sending.asked_at > timeout_s]:
            self._close(partition)
        self._files.close_idle(timeout_s)

    def _close(self, partition: int) -> None:
        self._trimmer.unpin(partition)
        self._close_reader(partition)

    def _close_reader(self, partition: int) -> None:
        if (sending := self._sending.pop(partition, None)) is not None:
            with contextlib.suppress(OSError):
                sending.reader.close()


def _reach_position(hosted: HostedReplica, position: int) -> None:
    """Log an entry that changes nothing if this position comes next, since an idle partition would never reach it."""
    is_being_sealed = hosted.splitting.held is not None
    if hosted.serving and not is_being_sealed and position == hosted.proposals.next_position:
        hosted.propose(encode_read({}))
