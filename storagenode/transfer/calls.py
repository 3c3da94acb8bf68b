"""What both ends of the call "Peer/Snapshot" share, and how the receiver makes it."""

import logging
from math import inf
from typing import Final

from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import TransportError
from trizone.cluster.runtime.pace import HURRY, Pace
from trizone.cluster.settings import DEFAULT_SNAPSHOT_BYTES_PER_SECOND
from trizone.cluster.wire.replication_pb2 import SnapshotReply, SnapshotRequest
from trizone.storagenode.replicas.node_parts import NodeParts

METHOD: Final = "Peer/Snapshot"
CALL_TIMEOUT_S: Final = 5.0
PIECES_MAX: Final = 4
"""The pieces of one reply."""
DEFAULT_SPEEDUP: Final = 4
"""The default rate limit suits copies by key, which read single pages. A file may go so many times as fast."""

_log = logging.getLogger(__name__)


def payload_bytes(reply: SnapshotReply) -> int:
    """Return the size of the data in a reply."""
    return len(reply.data) + sum(map(len, reply.pieces))


def charged_bytes(pace: Pace, size: int, *, hurries: bool) -> int:
    """Return how much of the rate limit so many bytes of pieces take, on either node."""
    is_default = pace.bytes_per_second == DEFAULT_SNAPSHOT_BYTES_PER_SECOND
    return size // (DEFAULT_SPEEDUP if is_default else 1) // (HURRY if hurries else 1)


class SourceCalls:
    """Calls other nodes' senders, and remembers which of them do not answer."""

    def __init__(self, parts: NodeParts) -> None:
        self._parts = parts
        self._unanswered_at: dict[int, float] = {}  # by node, if the last call to it has failed

    def has_just_failed(self, node: int) -> bool:
        """Return whether the last call to this node has failed, less than a timeout ago."""
        return self._parts.clock.boottime() - self._unanswered_at.get(node, -inf) < CALL_TIMEOUT_S

    async def call(self, node: int, partition: int, request: SnapshotRequest) -> SnapshotReply | None:
        """Address the request, and return its reply, or None if the call fails."""
        parts = self._parts
        if (address := parts.peers.address_of(node)) is None:
            return None
        request.cluster_id, request.partition = parts.settings.cluster_id, partition
        request.from_node, request.to_node = parts.identity.node, node
        try:
            answer = await parts.transport.call(
                address, METHOD, request.SerializeToString(), CALL_TIMEOUT_S, Envelope(node, is_bulk=True)
            )
        except TransportError as error:
            if node not in self._unanswered_at:
                _log.warning("a snapshot's next chunk did not come: %s", error)
            self._unanswered_at[node] = parts.clock.boottime()
            return None
        self._unanswered_at.pop(node, None)
        return SnapshotReply.FromString(answer)
