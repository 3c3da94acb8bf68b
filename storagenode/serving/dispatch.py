"""Dispatches a router's requests to their replicas."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.requests import GroupResponder, Responder, RouterConnection
from trizone.storagenode.serving.reads import READS, ReadHandler
from trizone.storagenode.serving.refusals import found_damaged, mismatch, refuse_damaged
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.storage.store import StoreBroken

_WRONG_CLUSTER = common_pb2.Refusal(reason=common_pb2.Refusal.WRONG_CLUSTER)
_NO_SUCH_PARTITION = common_pb2.Refusal(reason=common_pb2.Refusal.NO_SUCH_PARTITION)


class Dispatcher:
    """Checks each request against its replica, then passes it to the read or the write path."""

    def __init__(
        self, find: Callable[[int], HostedReplica | None], reads: ReadHandler, writes: WriteHandler, space: DiskSpace
    ) -> None:
        """`find(partition)` returns this node's replica of the partition."""
        self._find = find
        self._reads = reads
        self._writes = writes
        self._space = space

    def dispatch(self, batch: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
        """Answer or start every request. Each partition proposes its writes together."""
        find = self._find
        gathered: dict[HostedReplica, None] = {}
        for request in batch.requests:
            responder = Responder(connection, request)
            hosted = find(request.partition)
            if hosted is None:
                responder.refuse(_NO_SUCH_PARTITION)
            elif self.handle(hosted, request, responder):
                gathered[hosted] = None
        for group in batch.groups:
            group_responder = GroupResponder(connection, group)
            hosted = find(group.partition)
            if hosted is None:
                group_responder.refuse(_NO_SUCH_PARTITION)
            elif self._handle_group(hosted, group, group_responder):
                gathered[hosted] = None
        for hosted in gathered:
            hosted.propose_gathered()

    def handle(self, hosted: HostedReplica, request: storage_pb2.Request, responder: Responder) -> bool:
        """Answer a request or queue its proposal. Returns True if `propose_gathered` must be called."""
        kind = request.WhichOneof("operation")
        reads = kind in READS
        if reads:
            hosted.applying.flush()
        if self._space.short and hosted.out_of_space and hosted.replica.leader not in (0, hosted.replica.replica):
            responder.refuse(hosted.not_serving())  # this follower falls behind without bound
        elif refusal := mismatch(hosted, request):
            responder.refuse(refusal)
        elif hosted.damage.refuses:
            refuse_damaged(hosted, responder)
        else:
            try:
                if not reads:
                    return self._writes.write(hosted, request, responder)
                self._reads.read(hosted, kind, request, responder)
            except (CorruptItem, StoreBroken) as error:
                found_damaged(hosted, error, responder)
        return False

    def _handle_group(self, hosted: HostedReplica, group: storage_pb2.WriteGroup, responder: GroupResponder) -> bool:
        if self._writes.write_together(hosted, group, responder):
            return True
        gathered = [self.handle(hosted, request, each) for request, each in responder.each()]
        return any(gathered)


def refuse_stranger(batch: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
    """Refuse the requests of a router from another cluster."""
    for responder in _responders(batch, connection):
        responder.refuse(_WRONG_CLUSTER)


def _responders(batch: storage_pb2.RequestBatch, connection: RouterConnection) -> Iterator[Responder]:
    for request in batch.requests:
        yield Responder(connection, request)
    for group in batch.groups:
        yield GroupResponder(connection, group)
