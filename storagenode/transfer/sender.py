"""Sends a replica's store to a peer as its *pinned file*: one state of the LMDB file, in the file's order.

The peer (`installer.py`) names the log position that the file must cover, the download that it has begun, if any, and
the next piece. The reply is one of:

- CHUNK: the pieces. If the peer named no download or an outdated one, they are the first of a new pin.
- PACED: ask again, because of the rate limit or a slow read.
- PREPARING: the replica has yet to reach that position, or is checking itself.
- NONE: it cannot supply a file.

A transfer writes nothing to this node's disk, but the file grows while it is pinned (`replicas/pins.py`). Each peer has
a pin of its own, which ends with the last piece. The transfer lasts as long as the peer's lease on the log
(`trimming/leases.py`). Nothing is verified before it is sent, because the peer verifies everything.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from typing import Final

from trizone.cluster.runtime.pace import Pace
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.cluster.wire.replication_pb2 import SnapshotReply, SnapshotRequest
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.peers import replica_on
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.state.commands.indexes import encode_read
from trizone.storagenode.storage.pinned_file import PinnedFile
from trizone.storagenode.storage.snapshot_manifest import Manifest, decode_manifest, encode_manifest
from trizone.storagenode.transfer.calls import PIECES_MAX, charged_bytes, payload_bytes
from trizone.storagenode.transfer.pinning import FilePin, reporting_failure
from trizone.storagenode.transfer.self_checks import RowVerdict, SelfChecks
from trizone.storagenode.trimming.leases import CHECK_INTERVAL_S
from trizone.storagenode.trimming.trimmer import LogTrimmer

HOLD_S: Final = 1.0
"""How long a call waits for the rate limit, and then for the disk. The read goes on, and serves the next call."""
RELUCTANT_S: Final = 60.0
"""After a transfer has failed, the replica leaves peers to other sources for so long."""


@dataclass(slots=True)
class _Transfer:
    """A pin's way to one peer. `manifest` is encoded, and `swaps` is the store's count of them at the pin."""

    pin: FilePin
    manifest: bytes
    swaps: int
    used_bytes: int
    has_begun: bool = False
    """Whether the peer has named it in a request."""
    reading: asyncio.Event | None = None
    """Set at the end of the read that is running."""
    pieces: dict[int, bytes] = field(default_factory=dict)
    """The result of the last read, by number."""
    rows: RowVerdict | None = None


class Sender:
    """Answers "Peer/Snapshot" calls."""

    def __init__(self, parts: NodeParts, pace: Pace, trimmer: LogTrimmer) -> None:
        self._parts = parts
        self._clock = parts.clock
        self._pace = pace
        self._trimmer, self._leases = trimmer, trimmer.leases
        self._checks = SelfChecks(parts, pace)
        self._transfers: dict[tuple[int, int], _Transfer] = {}  # by partition and the peer's node
        self._failed_at: dict[int, float] = parts.replicas.notes()
        self._paced_until: dict[int, float] = {}  # by the peer's node
        self.sent_bytes = 0

    async def run(self) -> None:
        """End the transfers of silent or hung peers, and of replicas that can supply no more, until cancelled."""
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self._leases.expire(is_urgent=self._trimmer.is_urgent())
            for key, transfer in list(self._transfers.items()):
                if not (self._leases.holds(*key) and transfer.pin.hosted.allows(StorePurpose.SEND)):
                    self._transfers.pop(key).pin.release()

    async def serve(self, message: bytes) -> bytes:
        """Answer one call."""
        request, parts = SnapshotRequest.FromString(message), self._parts
        hosted, reply = parts.replicas.get(request.partition), SnapshotReply(state=SnapshotReply.NONE)
        is_meant = (request.cluster_id, request.to_node) == (parts.settings.cluster_id, parts.identity.node)
        if hosted is not None and is_meant and not hosted.replica.log_only:
            self._learn_from(hosted, request)
            self._follow_download(hosted, request)
            if request.wants_verdict:
                reply = self._verdict(hosted, request)
            elif request.pieces and self._can_supply(hosted, request):
                may_refuse = request.has_alternative and self._named(request) is None
                reply.is_reluctant = may_refuse and self._is_reluctant(hosted)
                reply = reply if reply.is_reluctant else await self._answer(hosted, request)
            reply.hurries = self._hurries(request)
        return reply.SerializeToString()

    def _learn_from(self, hosted: HostedReplica, request: SnapshotRequest) -> None:
        """Act on what a request says of committed entries, and of a peer that is running."""
        replica = hosted.replica
        if request.commit:
            entry, now = (request.commit, request.commit_epoch), self._clock.boottime()
            hosted.raft.perform(replica.snapshots.peer_committed(*entry, request.epoch, now))
        if replica.lacks_state and (asker := replica_on(hosted, request.from_node)):
            # This replica needs a state too. If only the asker's log is damaged, the asker has one, but will never
            # become the leader from which it would normally be fetched.
            hosted.events.install(hosted, asker)

    def _follow_download(self, hosted: HostedReplica, request: SnapshotRequest) -> None:
        """Act on what a request says of the peer's download, whose source may be another replica."""
        transfer = self._named(request)
        if request.damaged:
            self._checks.suspect(hosted)
        if request.damaged or request.gives_up:
            if transfer is not None:
                self._close(request)
            return
        if transfer is not None:
            transfer.has_begun = True
            if request.chunk >= transfer.pin.file.pieces:
                transfer.pieces = {}
        # A peer of release 0.7.0 does not tell whether it advances, so it is believed while the log has room.
        is_believed = request.advances or (transfer is not None and not self._trimmer.is_urgent())
        if is_believed and (manifest := decode_manifest(request.manifest)) is not None:
            self._leases.renew(hosted, request.from_node, manifest.position)

    def _verdict(self, hosted: HostedReplica, request: SnapshotRequest) -> SnapshotReply:
        """Return what is known of the rows that the peer has fetched, and have them verified."""
        transfer = self._named(request)
        if transfer is None or transfer.swaps != hosted.lifecycle.swaps or not hosted.allows(StorePurpose.SEND):
            return SnapshotReply(verdict=SnapshotReply.DOUBTED)
        transfer.rows = transfer.rows or self._checks.verify_rows(hosted)
        return SnapshotReply(verdict=transfer.rows.verdict, verified_bytes=transfer.rows.verified_bytes)

    def _can_supply(self, hosted: HostedReplica, request: SnapshotRequest) -> bool:
        """Return whether the replica has a trustworthy state for this request, or will have soon."""
        if not hosted.allows(StorePurpose.SEND) or (request.only_if_serving and not hosted.may_serve):
            return False
        return not hosted.health.is_damaged or request.position <= hosted.store.applied().position  # it applies no more

    def _is_reluctant(self, hosted: HostedReplica) -> bool:
        """Return whether a transfer has just failed, or would hold up writes because the file has no room to grow."""
        if self._clock.boottime() - self._failed_at.get(hosted.partition_id, -inf) < RELUCTANT_S:
            return True
        spare_bytes = 0 if self._parts.space.short else self._parts.space.free - self._parts.settings.disk_reserve_bytes
        with reporting_failure(hosted):
            return spare_bytes < hosted.store.space().live
        return True

    async def _answer(self, hosted: HostedReplica, request: SnapshotRequest) -> SnapshotReply:
        """Return the next pieces within the rate limit, which each reply charges to the next one for the same node."""
        node = request.from_node
        wait_s = self._paced_until.get(node, -inf) - self._clock.boottime()
        if wait_s > HOLD_S and not self._hurries(request):
            return SnapshotReply(state=SnapshotReply.PACED, is_rate_limited=True)
        if wait_s > 0:
            await asyncio.sleep(min(wait_s, HOLD_S))
        reply = await self._next_pieces(hosted, request) if self._can_supply(hosted, request) else SnapshotReply()
        if not hosted.allows(StorePurpose.SEND) or (request.only_if_serving and not hosted.may_serve):
            return SnapshotReply(state=SnapshotReply.NONE)  # it has met damage or has halted meanwhile
        if size := payload_bytes(reply):
            self.sent_bytes += size
            wait_s = self._pace.charge(charged_bytes(self._pace, size, hurries=self._hurries(request)))
            self._paced_until[node] = self._clock.boottime() + wait_s
            reply.busy = self._parts.level.slows(NodeJob.SNAPSHOTS, counts_source=False)
        return reply

    async def _next_pieces(self, hosted: HostedReplica, request: SnapshotRequest) -> SnapshotReply:
        """Return the requested pieces, or the first ones of a new pin if the request names none that is left."""
        if (named := self._named(request)) is None:
            hosted.applying.flush()
            if hosted in self._checks.suspects or hosted.store.applied().position < max(request.position, 1):
                _reach_position(hosted, request.position)
                return SnapshotReply(state=SnapshotReply.PREPARING)
        if (transfer := named or self._begin(hosted, request)) is None:
            return SnapshotReply(state=SnapshotReply.NONE)
        pin, first = transfer.pin, request.chunk if named else 0
        numbers = range(first, min(first + min(request.pieces, PIECES_MAX), pin.file.pieces))
        if first not in transfer.pieces and transfer.reading is None:
            transfer.reading = asyncio.Event()
            self._parts.tasks.essential(self._read(request, transfer, numbers, transfer.reading))
        if transfer.reading is not None:
            await wait_at_most(transfer.reading, HOLD_S)
        if first not in transfer.pieces:
            return SnapshotReply(state=SnapshotReply.PACED)
        pieces = [transfer.pieces[number] for number in numbers if number in transfer.pieces]
        reply = SnapshotReply(state=SnapshotReply.CHUNK, file=pin.file.id, chunk=first, pieces=pieces)
        if named is None:
            reply.manifest, reply.used_bytes = transfer.manifest, transfer.used_bytes
        return reply

    def _hurries(self, request: SnapshotRequest) -> bool:
        """Return whether writes are about to wait for the request's transfer, which no rate limit holds long then."""
        return (transfer := self._named(request)) is not None and transfer.pin.bound.hurries

    def _named(self, request: SnapshotRequest) -> _Transfer | None:
        """Return the transfer that the request goes on with."""
        transfer = self._transfers.get((request.partition, request.from_node))
        if transfer is None or (transfer.pin.file.id, transfer.manifest) != (request.file, request.manifest):
            return None
        return transfer if request.chunk <= transfer.pin.file.next_piece else None

    def _begin(self, hosted: HostedReplica, request: SnapshotRequest) -> _Transfer | None:
        """Pin the store for a peer, unless its first reply was lost. Return None if that fails."""
        key = request.partition, request.from_node
        transfer = self._transfers.get(key)
        is_unused = transfer is not None and not transfer.has_begun and transfer.pin.hosted is hosted
        if transfer is not None and is_unused and transfer.pin.file.applied.position >= request.position:
            return transfer
        self._close(request)
        with reporting_failure(hosted):
            used_bytes, pin = hosted.store.space().live, FilePin(self._parts, hosted)
            manifest = encode_manifest(_manifest_of(hosted, pin.file))
            transfer = self._transfers[key] = _Transfer(pin, manifest, hosted.lifecycle.swaps, used_bytes)
            self._leases.renew(hosted, request.from_node, pin.file.applied.position)
            return transfer
        return None

    async def _read(self, request: SnapshotRequest, transfer: _Transfer, numbers: range, ended: asyncio.Event) -> None:
        """Read pieces for the calls that wait. An error that may pass leaves them without any, and others end all."""
        pin, pieces, has_failed = transfer.pin, {}, True
        with reporting_failure(pin.hosted):
            with suppress(OSError):
                for number in numbers:
                    pieces[number] = await pin.read(number)
            has_failed = False
        transfer.pieces, transfer.reading = pieces, None
        ended.set()
        if self._transfers.get((request.partition, request.from_node)) is not transfer:
            return
        if has_failed:
            self._close(request)
            if not pin.hosted.dropped:
                self._failed_at[request.partition] = self._clock.boottime()
        elif pieces:
            self._leases.renew(pin.hosted, request.from_node, pin.file.applied.position)
            if pin.file.pieces - 1 in pieces:
                pin.release()

    def _close(self, request: SnapshotRequest) -> None:
        """End the asker's transfer and lease."""
        self._leases.end(request.partition, request.from_node)
        if (transfer := self._transfers.pop((request.partition, request.from_node), None)) is not None:
            transfer.pin.release()


def _manifest_of(hosted: HostedReplica, file: PinnedFile) -> Manifest:
    applied, membership = file.applied, hosted.replica.membership_at(file.applied.position)
    state = applied.position, applied.epoch, membership.version, membership.encode()
    return Manifest(hosted.partition_id, hosted.replica.replica, *state, file.size, (), 0, hosted.store.encrypted)


def _reach_position(hosted: HostedReplica, position: int) -> None:
    """Log an entry that changes nothing if this position comes next, since an idle partition would never reach it."""
    is_being_sealed = hosted.splitting.held is not None
    if hosted.serving and not is_being_sealed and position == hosted.proposals.next_position:
        hosted.propose(encode_read({}))
