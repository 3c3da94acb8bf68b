"""Dispatches a router's requests to their replicas."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from itertools import chain

from trizone.cluster.requests.older_writes import requests_of
from trizone.cluster.tasks import Tasks
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.requests import Responder, RouterConnection
from trizone.storagenode.serving.reads import READS, ReadHandler
from trizone.storagenode.serving.refusals import found_damaged, mismatch, refuse_again, refuse_damaged
from trizone.storagenode.serving.separate_writes import SeparateWrites
from trizone.storagenode.serving.writes import WAITING_MAX, WriteHandler
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.storage.store import StoreBroken

_WRONG_CLUSTER = common_pb2.Refusal(reason=common_pb2.Refusal.WRONG_CLUSTER)
_NOT_READY = common_pb2.Refusal(reason=common_pb2.Refusal.NOT_READY)
_NO_SUCH_PARTITION = common_pb2.Refusal(reason=common_pb2.Refusal.NO_SUCH_PARTITION)


class Dispatcher:
    """Checks each request against its replica, then passes it to the read or the write path."""

    def __init__(
        self,
        find: Callable[[int], HostedReplica | None],
        expects: Callable[[int], bool],
        reads: ReadHandler,
        writes: WriteHandler,
        space: DiskSpace,
        tasks: Tasks,
    ) -> None:
        """`find(partition)` returns this node's replica, and `expects` whether one is about to open."""
        self._expects = expects
        self._find = find
        self._reads = reads
        self._writes = writes
        self._space = space
        self._tasks = tasks

    def dispatch(self, batch: storage_pb2.RequestBatch, connection: RouterConnection) -> int:
        """Answer or start every request, and return their number. Each partition proposes its writes together."""
        find = self._find
        gathered: dict[HostedReplica, None] = {}
        calls = 0
        for request in _requests(batch):
            responder = Responder(connection, request)
            calls += responder.count or 1
            hosted = find(request.partition)
            if hosted is None:
                responder.refuse(_NOT_READY if self._expects(request.partition) else _NO_SUCH_PARTITION)
            elif self.handle(hosted, request, responder):
                gathered[hosted] = None
        for hosted in gathered:
            hosted.propose_gathered()
        return calls

    def handle(self, hosted: HostedReplica, request: storage_pb2.Request, responder: Responder) -> bool:
        """Answer a request or queue its proposal. Returns True if `propose_gathered` must be called."""
        kind = request.WhichOneof("operation")
        reads = kind in READS
        if reads:
            hosted.applying.flush()
        if hosted.held is not None:
            if len(hosted.held) < WAITING_MAX:
                hosted.held.append(partial(refuse_again, hosted, request, responder))
            else:
                refuse_again(hosted, request, responder)
        elif self._space.short and hosted.out_of_space and hosted.replica.leader not in (0, hosted.replica.replica):
            responder.refuse(hosted.not_serving())  # this follower falls behind without bound
        elif refusal := mismatch(hosted, request):
            responder.refuse(refusal)
        elif hosted.damage.refuses:
            refuse_damaged(hosted, responder)
        else:
            try:
                if not reads:
                    queued = self._writes.write(hosted, request, responder)
                    return queued if isinstance(queued, bool) else self._separately(hosted, request, responder)
                self._reads.read(hosted, kind, request, responder)
            except (CorruptItem, StoreBroken) as error:
                if request.count or request.writes.operation_ids:  # only the write that hits the damage reports it
                    return self._separately(hosted, request, responder)
                found_damaged(hosted, error, responder)
        return False

    def _separately(self, hosted: HostedReplica, request: storage_pb2.Request, responder: Responder) -> bool:
        handle = partial(self.handle, hosted)
        return SeparateWrites(request, responder, handle, hosted.propose_gathered, self._tasks).start()


def refuse_stranger(batch: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
    """Refuse the requests of a router from another cluster."""
    for request in _requests(batch):
        Responder(connection, request).refuse(_WRONG_CLUSTER)


def _requests(batch: storage_pb2.RequestBatch) -> Iterable[storage_pb2.Request]:
    return chain(batch.requests, *map(requests_of, batch.groups)) if batch.groups else batch.requests[:]
