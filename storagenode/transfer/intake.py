"""Shares a node's rate limit and free space between its downloads."""

import errno
from functools import partial
from math import inf

from trizone.cluster.runtime.pace import Pace
from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import has_room
from trizone.storagenode.storage.snapshot_manifest import Manifest
from trizone.storagenode.transfer.calls import charged_bytes, payload_bytes
from trizone.storagenode.transfer.download import Download, needed_bytes


class Intake:
    """Begins the downloads for which there is room, and counts what they receive."""

    def __init__(self, parts: NodeParts, pace: Pace) -> None:
        self._parts = parts
        self._pace = pace
        self._owed_bytes: dict[int, int] = parts.replicas.notes()  # by partition: what its download has yet to write
        self.fetched_bytes = 0
        self.paced_until = -inf
        """When the rate limit allows the next request."""

    async def begin(self, hosted: HostedReplica, node: int, offer: SnapshotReply, manifest: Manifest) -> Download:
        """Begin to download what a node offers. Raises OSError, also if it does not fit beside the others.

        Nothing is deleted for it but trash, since the replica's present store may be its only copy.
        """
        parts, size = self._parts, needed_bytes(offer, manifest)
        if not has_room(parts.space, Cause.PEER, size + sum(self._owed_bytes.values())):
            raise OSError(errno.ENOSPC, f"no space for its {size} bytes")
        self._owed_bytes[hosted.partition_id] = size
        if manifest.encrypted:  # record what kind of data the disk holds before any of it is written
            parts.guard.set()  # keeps out older releases, which would delete encrypted data as damaged
        elif parts.plain.found():  # withdraws the node's record that it holds no unencrypted data
            await parts.executor.run(parts.plain.remove_marker)
        generation = await parts.executor.run(partial(parts.stores.stage, hosted.partition_id, hosted.replica.replica))
        return Download(parts, node, offer, manifest, generation)

    async def store(self, download: Download, reply: SnapshotReply) -> int:
        """Pass a reply to its download, and charge it. Return the bytes by which the download has grown."""
        if reply.busy:
            self._parts.level.note_loaded_source()
        if grown := await download.store(reply, self._pace.is_busy):
            self.fetched_bytes += (size := payload_bytes(reply))
            wait_s = self._pace.charge(charged_bytes(self._pace, size, hurries=reply.hurries))
            self.paced_until = self._parts.clock.boottime() + wait_s
            if download.manifest.partition in self._owed_bytes:
                self._owed_bytes[download.manifest.partition] = download.owed_bytes
        return grown

    def end(self, partition: int) -> None:
        """Give back the space that was set aside for the partition's download."""
        self._owed_bytes.pop(partition, None)
