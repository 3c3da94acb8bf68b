"""Dispatches a router's requests to their replicas, at once or through the stream's backlog."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import chain
from math import inf

from trizone.cluster.requests.executor import REQUEST_TIME_MAX
from trizone.cluster.requests.kinds import BY_TYPE, kind_of
from trizone.cluster.requests.older_writes import requests_of
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.requests import Responder, RouterConnection
from trizone.storagenode.serving.backlog import Waiting
from trizone.storagenode.serving.load import ServingLoad
from trizone.storagenode.serving.parts import responder_of_next
from trizone.storagenode.serving.reads import ReadHandler
from trizone.storagenode.serving.refusals import DEADLINE, found_damaged, mismatch, refuse_again, refuse_damaged
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.storage.errors import DAMAGE

REQUEST_BYTES = 1 << 10
"""The memory that a waiting request takes besides its share of the message."""
HELD_MAX, HELD_BYTES_MAX = 4_000, 8 << 10
"""How many requests wait for a partition's seal, and the size of each. Routers send the others again."""

_READ_STREAM = BY_TYPE[storage_pb2.ReadStream]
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
        clock: Clock,
        load: ServingLoad,
    ) -> None:
        """`find(partition)` returns this node's replica, and `expects` whether one is about to open."""
        self._expects = expects
        self._find = find
        self._reads = reads
        self._writes = writes
        self._space = space
        self._clock = clock
        self._load = load

    def dispatch(self, batch: storage_pb2.RequestBatch, size: int, connection: RouterConnection) -> None:
        """Answer, start or queue the requests of a message of `size` bytes. Each partition proposes together."""
        find, now, queues, has_room = self._find, self._clock.boottime, connection.backlog.queues, self._writes.has_room
        end = connection.received_at + self._load.turn_seconds
        gathered: dict[HostedReplica, None] = {}
        requests, calls, waits = _requests(batch), 0, 0
        for request in requests:
            responder = Responder(connection, request)
            calls += responder.count or 1
            hosted, kind = find(request.partition), kind_of(request)
            if kind is _READ_STREAM and request.read_stream.wait_ms:
                waits += 1
            if hosted is None:
                self._refuse_missing(responder)
            elif (
                kind.is_bulk(getattr(request, kind.field))
                or connection.is_congested
                or now() > end
                or (queues and (request.partition, kind.field, False) in queues)
                or not (kind.reads or kind.settles or has_room(hosted))
            ):
                self._defer(responder, size // len(requests))
            elif self.handle(hosted, responder):
                gathered[hosted] = None
        for hosted in gathered:
            hosted.propose_gathered()
        connection.owed += calls
        self._load.requests += calls - waits
        if batch.cancelled:
            connection.backlog.cancel(batch.cancelled)

    def _defer(self, responder: Responder, size: int = 0) -> None:
        """Queue a request of `size` bytes, or the calls of it that are left."""
        request = responder.request
        kind = kind_of(request)
        seconds = inf if kind.settles else request.deadline_ms / 1000 or REQUEST_TIME_MAX  # older groups have none
        step, give_up = partial(self._resume, responder), partial(responder.refuse, DEADLINE)
        responder.size = size or responder.size or request.ByteSize()
        until, size = responder.received_at + seconds, responder.size + REQUEST_BYTES
        stands_alone = not request.count and not kind.settles  # a group has the id of its first call
        is_bulk = kind.is_bulk(getattr(request, kind.field))
        waiting = Waiting(request.id, step, give_up, until, size, stands_alone, is_bulk)
        if kind.reads:
            waiting.rank = request.request_id
        elif not kind.settles:
            waiting.may_run = partial(self._may_write, request.partition)
        responder.connection.backlog.add((request.partition, kind.field, is_bulk), waiting)

    def _may_write(self, partition: int) -> bool:
        hosted = self._find(partition)
        return hosted is None or self._writes.has_room(hosted)

    def _resume(self, responder: Responder) -> bool:
        if (hosted := self._find(responder.request.partition)) is None:
            self._refuse_missing(responder)
        elif self.handle(hosted, responder):
            hosted.propose_gathered()
        return True

    def _refuse_missing(self, responder: Responder) -> None:
        responder.refuse(_NOT_READY if self._expects(responder.request.partition) else _NO_SUCH_PARTITION)

    def handle(self, hosted: HostedReplica, responder: Responder) -> bool:
        """Answer a request or queue its proposal. Returns True if `propose_gathered` must be called."""
        request = responder.request
        kind = kind_of(request)
        if kind.reads:
            hosted.applying.flush()
        if hosted.held is not None:
            if len(hosted.held) < HELD_MAX and request.ByteSize() <= HELD_BYTES_MAX:
                hosted.held.append(partial(refuse_again, hosted, request, responder))
            else:
                refuse_again(hosted, request, responder)
        elif self._space.short and hosted.out_of_space and hosted.replica.leader not in (0, hosted.replica.replica):
            responder.refuse(hosted.not_serving())  # this follower falls behind without bound
        elif refusal := mismatch(hosted, request):
            responder.refuse(refusal)
        elif not hosted.health.serves:
            refuse_damaged(hosted, responder_of_next(1, responder, self._defer))
        else:
            try:
                if not kind.reads:
                    return self._writes.write(hosted, responder, self._defer)
                self._reads.read(hosted, kind.field, request, responder)
            except DAMAGE as error:
                found_damaged(hosted, error, responder_of_next(1, responder, self._defer))
        return False


def refuse_foreign_router(batch: storage_pb2.RequestBatch, connection: RouterConnection) -> None:
    """Refuse the requests of a router from another cluster."""
    for request in _requests(batch):
        connection.owed += request.count or 1
        Responder(connection, request).refuse(_WRONG_CLUSTER)


def _requests(batch: storage_pb2.RequestBatch) -> Sequence[storage_pb2.Request]:
    return list(chain(batch.requests, *map(requests_of, batch.groups))) if batch.groups else batch.requests[:]
