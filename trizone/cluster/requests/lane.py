"""The stream from this process to one storage node: requests go out in batches, replies come back by id.

Requests submitted in one loop iteration, or during a send, share the next batch. Writes are also held while earlier
writes are in flight. `SendPolicy` says when either have waited enough.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable

from google.protobuf.message import DecodeError

from trizone.cluster.features import Feature
from trizone.cluster.net.sender import Sender
from trizone.cluster.net.transport import Stream, Transport, TransportError
from trizone.cluster.requests.call import may_be_dropped
from trizone.cluster.requests.kinds import BY_TYPE
from trizone.cluster.requests.messages import gathers, message_of
from trizone.cluster.requests.pending import PendingRequest
from trizone.cluster.requests.send_policy import PART_MIN, SendPolicy
from trizone.cluster.requests.writes import PlainPut
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import storage_pb2

METHOD = "Storage/Requests"
BATCH_REQUESTS_MAX = 1_000
BATCH_BYTES_MAX = 1 << 18
"""A message with several requests is cut at this size: the node processes one while the next is in transit."""
SMALL_BYTES = 16 << 10
LARGE_BYTES_AT_ONCE = 1 << 20
"""Larger requests leave behind the small ones, and only so many bytes at a time, so that later small ones pass too."""

_log = logging.getLogger(__name__)


class Lane:
    """One stream to one node, from its opening to its break. A broken lane is thrown away.

    `replied(lane, replies)` is called from the lane's task; `broken(lane)` also from within `submit`, once, unless
    `close` came first. `enabled(feature)` checks the cluster's feature level.
    """

    def __init__(
        self,
        node: int,
        address: str,
        cluster_id: str,
        transport: Transport,
        clock: Clock,
        replied: Callable[[Lane, storage_pb2.ReplyBatch], None],
        broken: Callable[[Lane], None],
        enabled: Callable[[Feature], bool],
    ) -> None:
        self.node = node
        self.waiting: list[PendingRequest] = []
        self.held: list[PendingRequest] = []  # writes held until those in flight are answered
        self.unanswered: dict[int, PendingRequest] = {}
        self.heard_at = clock.boottime()  # the last sign of life, or when requests became outstanding
        self._address = address
        self._cluster_id = cluster_id
        self._transport = transport
        self._clock = clock
        self._replied = replied
        self._enabled = enabled
        self._broken: Callable[[Lane], None] | None = broken
        self._writes: list[int] = []  # ids of gathered writes that were sent; the last of them may be unanswered
        self._policy = SendPolicy()
        self._last_id = 0
        self._large: deque[PendingRequest] = deque()
        self._cancelled: list[int] = []
        self._stream: Stream | None = None
        self._sender: Sender | None = None
        self._running = asyncio.create_task(self._run())

    def submit(self, request: PendingRequest) -> None:
        """Send `request` with the next batch, or with the next writes."""
        if self._writes and gathers(request.call):
            self.held.append(request)
            if len(self.held) >= self._policy.held_max:
                self._release()  # enough for a full message, which the leader decides while it replicates the last
            return
        if not self.waiting:
            if not self.unanswered and not self._large:
                self.heard_at = self._clock.boottime()
            self._wake()
        self.waiting.append(request)
        if len(self.waiting) < self._policy.read_part or self._sender is None:
            return
        if BY_TYPE[type(request.call.operation)].reads_items or len(self.waiting) >= self._policy.write_part:
            self._sender.send_now()

    def answered(self) -> None:
        """Call after removing requests from `unanswered`. Sends the held writes if none is in flight."""
        writes = self._writes
        if writes:
            while writes and writes[-1] not in self.unanswered:  # checks each write once, however many reads there are
                writes.pop()
            if not writes:
                self._release()
                if len(self.waiting) >= PART_MIN and self._sender is not None:
                    self._sender.send_now()

    def look_after(self, now: float) -> None:
        """Send the writes that have been held for long enough."""
        if self.held and self._policy.ends_hold(now):
            self._release()

    def _release(self) -> None:
        self._writes.clear()
        if self.held:
            self.waiting += self.held
            self.held.clear()
            self._wake()

    def _wake(self) -> None:
        if self._sender is not None:
            self._sender.wake()

    def silent_since(self) -> float | None:
        """Since when the node has been silent with requests outstanding; None if there are none."""
        return self.heard_at if self.unanswered or self.waiting or self._large else None

    def requests(self) -> list[PendingRequest]:
        """All requests that are sent or wait to be, oldest first."""
        return [*self.unanswered.values(), *self._large, *self.waiting, *self.held]

    def take_all(self) -> list[PendingRequest]:
        """Remove and return all unanswered requests, oldest first."""
        requests = self.requests()
        self._large.clear()
        self.unanswered.clear()
        self.waiting.clear()
        self.held.clear()
        self._writes.clear()
        return [request for request in requests if request.done is not None]

    def drop_answered(self) -> None:
        """Forget requests that were answered by other means, such as a passed deadline. The node may drop them too."""
        for id_, request in list(self.unanswered.items()):
            if request.done is None:
                del self.unanswered[id_]
                if may_be_dropped(request.call):
                    self._cancelled.append(id_)
                    self._wake()
        self.answered()

    def break_off(self) -> None:
        """Close the stream and report it as broken."""
        broken, self._broken = self._broken, None
        self.close()
        if broken is not None:
            broken(self)

    def close(self) -> None:
        """Close the stream; `broken` is not called any more."""
        self._broken = None
        if self._sender is not None:
            self._sender.close()
        if self._stream is not None:
            self._stream.close()
        if self._running is not asyncio.current_task():
            self._running.cancel()

    async def _run(self) -> None:
        try:
            stream = self._stream = await self._transport.open_stream(self._address, METHOD)
            self._sender = Sender(stream, self._messages, self.break_off)
            self._sender.send_now()
            while (message := await stream.receive()) is not None:
                self.heard_at = self._clock.boottime()
                self._replied(self, storage_pb2.ReplyBatch.FromString(message))
        except (TransportError, OSError, DecodeError) as error:
            _log.debug("the stream to node %d broke: %s", self.node, error)
        except Exception:
            _log.exception("talking to node %d failed", self.node)
        self.break_off()

    def _messages(self) -> list[bytes]:
        """The queued requests as serialized batches, usually one."""
        waiting, self.waiting = self.waiting, []
        self._policy.sending(len(self.unanswered) + len(waiting) + len(self.held))
        messages = [self._serialized(requests) for requests in self._due(waiting)]
        if self._cancelled:
            cancelled, self._cancelled = self._cancelled, []
            batch = storage_pb2.RequestBatch(cluster_id=self._cluster_id, cancelled=cancelled)
            messages.append(batch.SerializeToString())
        return messages

    def _due(self, waiting: list[PendingRequest]) -> list[list[PendingRequest]]:
        """The requests to send now, by message: the small ones, then some of the large."""
        due, large, total = [], self._large, 0
        for request in waiting:
            if request.done is None:
                continue
            operation = request.call.operation
            if type(operation) is PlainPut:
                size = request.size = len(operation.item)
            else:
                size = request.size = request.size or operation.ByteSize()  # type: ignore[union-attr]
            if size <= SMALL_BYTES:
                due.append(request)
                total += size
            else:
                large.append(request)
        if not large and total <= BATCH_BYTES_MAX and 0 < len(due) <= BATCH_REQUESTS_MAX:
            return [due]
        room = LARGE_BYTES_AT_ONCE
        while large and room > 0:
            if (request := large.popleft()).done is not None:
                due.append(request)
                room -= request.size
        if large:
            self._wake()
        return _cut(due) if due else []

    def _serialized(self, requests: list[PendingRequest]) -> bytes:
        now = self._clock.boottime()
        message = message_of(self._cluster_id, requests, self._last_id + 1, now, self._enabled)
        self._last_id += len(requests)
        self.unanswered.update(message.requests)
        if writes := [id_ for id_, request in message.requests.items() if gathers(request.call)]:
            self._writes += writes
            self._policy.writes_sent_at = now
        return message.data


def _cut(requests: list[PendingRequest]) -> list[list[PendingRequest]]:
    """The requests by message."""
    parts, first, size = [], 0, 0
    for at, request in enumerate(requests):
        if at > first and (size + request.size > BATCH_BYTES_MAX or at - first >= BATCH_REQUESTS_MAX):
            parts.append(requests[first:at])
            first, size = at, 0
        size += request.size
    return [*parts, requests[first:]]
