"""A storage node's end of a router's request stream: reads batches of requests, and sends the replies in batches.

`RouterConnection` passes each received batch to `storagenode/serving/dispatch.py`, which answers every request through
a `Responder`. Replies are encoded by hand as the fields of a `ReplyBatch`, which avoids copying large pages of items.
"""

import asyncio
import logging
from collections.abc import Callable
from functools import partial

from google.protobuf.message import Message

from trizone.cluster.monitoring.slow_log import SlowLog
from trizone.cluster.net.protobuf import before_bytes, number_field, varint
from trizone.cluster.net.sender import Sender
from trizone.cluster.net.transport import Stream
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.connections.backlog import Backlog
from trizone.storagenode.connections.load import ServingLoad
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.state.writes.decisions import Result

BATCH_BYTES = 1 << 20
"""A message to a router is cut at about this size, far below what the network carries."""
UNSENT_BATCHES_MAX = 2
"""While this many full messages wait for the stream, its requests wait too."""
KEEP_ALIVE_INTERVAL_S = 0.1
"""The interval between keep-alive messages while calls are unanswered: a fifth of the default `silent_node_seconds`."""
REPORTED_DURATION_MIN_S = 0.05
"""Replies include the time spent on the node if it reaches this."""

_REPLIES = storage_pb2.ReplyBatch.REPLIES_FIELD_NUMBER
_ID_TAG = varint(storage_pb2.Reply.ID_FIELD_NUMBER << 3)
_NODE_MS = storage_pb2.Reply.NODE_MS_FIELD_NUMBER
_ITEMS = storage_pb2.QueryReply.ITEMS_FIELD_NUMBER
_WORKING = storage_pb2.ReplyBatch(working=True).SerializeToString()
_HAS_CLIENTS = storage_pb2.ReplyBatch(has_clients=True).SerializeToString()

_log = logging.getLogger("trizone.storagenode.requests")  # its released name in JSON logs


class RouterConnection:
    """The node's end of a router's stream. Requests that take `slow_seconds` or more are logged.

    While calls are unanswered it sends keep-alive messages, so that the router does not take a busy node for a dead
    one. It sends none while `is_stuck()`, as when the disk hangs: then the router should look for another node.
    """

    def __init__(
        self,
        stream: Stream,
        clock: Clock,
        slow_seconds: float,
        tasks: Tasks,
        load: ServingLoad,
        is_stuck: Callable[[], bool],
    ) -> None:
        self._stream = stream
        self._clock = clock
        self._slow_seconds = slow_seconds
        self._slow_log = SlowLog(_log)
        self._load = load
        self._level = load.level
        self._is_stuck = is_stuck
        self.received_at = clock.boottime()  # when the newest batch came
        self.unanswered_calls = 0
        """The dispatcher adds the calls that it receives, and `reply` subtracts them."""
        self.is_congested = False
        """Whether the router reads replies more slowly than they are made."""
        self.backlog = Backlog(clock, tasks, load, lambda: self.is_congested, self.close)
        self._full: list[bytes] = []  # complete messages that wait to be sent
        self._parts: list[bytes] = []  # the pieces of the message that is being filled
        self._size = 0
        self.is_closed = False
        self._timer: asyncio.TimerHandle | None = None
        self._sender = Sender(stream, self._take_messages, self.close)

    def reply(self, responder: Responder, result: int, *content: bytes) -> None:
        """Add a reply to the next batch. `content` is the encoded result, and `result` its field in `Reply`."""
        if self.is_closed:
            return
        self.unanswered_calls -= responder.count or 1
        head = _ID_TAG + varint(responder.id)
        if responder.count:
            head += number_field(storage_pb2.Reply.COUNT_FIELD_NUMBER, responder.count)
        seconds = self._clock.boottime() - responder.received_at
        if seconds >= REPORTED_DURATION_MIN_S:
            head += number_field(_NODE_MS, int(seconds * 1000))
            if seconds >= self._slow_seconds:
                self._slow_log.add(responder.received_at + seconds, partial(responder.description, result, seconds))
        size = sum(map(len, content))
        head += before_bytes(result, size)
        size += len(head)
        self._parts += (before_bytes(_REPLIES, size), head, *content)
        self._size += size
        if self._size >= BATCH_BYTES:
            self._finish_message()
            self.is_congested = len(self._full) >= UNSENT_BATCHES_MAX
        self._sender.wake()

    def tell_of_clients(self) -> None:
        """Have the next message say so if the cluster has clients, so that the caller's jobs yield too."""
        if not self.is_closed and self._level.slows(NodeJob.BACKGROUND_REQUESTS):
            self._parts.append(_HAS_CLIENTS)
            self._sender.wake()

    async def serve(self, handle: Callable[[storage_pb2.RequestBatch, int, RouterConnection], None]) -> None:
        """Hand every batch and its size in bytes to `handle` until the stream ends."""
        busy_s = 0.0
        try:
            while (message := await self._stream.receive()) is not None and not self.is_closed:
                batch = storage_pb2.RequestBatch.FromString(message)
                if batch.ping and not await self._answer_ping():
                    break
                began = self.received_at = self._clock.boottime()
                handle(batch, len(message), self)
                if self._timer is None and self.unanswered_calls:
                    self._timer = asyncio.get_running_loop().call_later(KEEP_ALIVE_INTERVAL_S, self._send_keep_alive)
                seconds = self._clock.boottime() - began
                if batch.requests and batch.requests[0].request_id:  # only clients' requests have one
                    self._level.client_seconds += seconds
                busy_s += seconds
                if busy_s >= self._load.turn_seconds:
                    busy_s = 0.0
                    await asyncio.sleep(0)  # `receive` does not yield while messages are buffered
                if self.backlog.queues:
                    await self.backlog.wait_for_room()
        finally:
            self.close()

    async def _answer_ping(self) -> bool:
        """Send a pong ahead of the batch's work, which is no delay of the link. Return whether the stream is open."""
        pong = storage_pb2.ReplyBatch(pong=True, has_spare_cpu=self._load.has_spare_cpu())
        self._parts.append(pong.SerializeToString())
        self._sender.send_now()
        await asyncio.sleep(0)  # gRPC writes in a task
        return not self.is_closed

    def close(self) -> None:
        """End the stream, and drop its requests and replies."""
        self.is_closed = True
        self._full = []
        self._parts = []
        self._sender.close()
        self._stream.close()
        self.backlog.close()

    def _send_keep_alive(self) -> None:
        self._timer = None
        if self.unanswered_calls and not self.is_closed:
            self._timer = asyncio.get_running_loop().call_later(KEEP_ALIVE_INTERVAL_S, self._send_keep_alive)
            if not self._parts and not self._is_stuck():
                self._parts.append(_WORKING)
                self._sender.wake()

    def _finish_message(self) -> None:
        self._full.append(b"".join(self._parts))
        self._parts = []
        self._size = 0

    def _take_messages(self) -> list[bytes]:
        if self._parts:
            self._finish_message()
        messages = self._full
        self._full = []
        self.is_congested = False
        return messages


class Responder:
    """Sends the reply to one request, or to some calls of a *group*.

    A group is a request that joins the writes of several clients; its calls have consecutive ids. For a group, `first`
    is the index of this responder's first call and `count` their number. Otherwise `count` is 0.
    """

    __slots__ = ("connection", "count", "first", "id", "received_at", "request", "size")

    def __init__(self, connection: RouterConnection, request: storage_pb2.Request) -> None:
        self.connection = connection
        self.request = request
        self.id = request.id
        self.count = request.count
        self.first = 0
        self.size = 0  # of the request in bytes, once it has had to wait
        self.received_at = connection.received_at

    def for_calls(self, skipped: int, count: int) -> Responder:
        """Return a responder for `count` calls after the first `skipped`. With 0, one call gets an ungrouped reply."""
        part = Responder(self.connection, self.request)
        part.id = self.id + skipped
        part.first = self.first + skipped
        part.count = count
        part.received_at = self.received_at
        part.size = self.size
        return part

    def write(self, reply: Result | storage_pb2.Failure) -> None:
        """Answer a write, or any request with a failure."""
        if isinstance(reply, storage_pb2.WriteReply):
            self._reply(storage_pb2.Reply.WRITE_FIELD_NUMBER, reply)
        elif isinstance(reply, storage_pb2.TransactReply):
            self._reply(storage_pb2.Reply.TRANSACT_FIELD_NUMBER, reply)
        else:
            self._reply(storage_pb2.Reply.FAILURE_FIELD_NUMBER, reply)

    def transact_get(self, reply: storage_pb2.TransactGetReply) -> None:
        """Answer a transaction's reads."""
        self._reply(storage_pb2.Reply.TRANSACT_GET_FIELD_NUMBER, reply)

    def item(self, reply: storage_pb2.ItemReply) -> None:
        """Answer a get."""
        self._reply(storage_pb2.Reply.ITEM_FIELD_NUMBER, reply)

    def items(self, reply: storage_pb2.ItemsReply) -> None:
        """Answer a group of gets."""
        self._reply(storage_pb2.Reply.ITEMS_FIELD_NUMBER, reply)

    def query(self, reply: storage_pb2.QueryReply, items: bytes) -> None:
        """Answer a query with a page's `items` and metadata."""
        content = reply.SerializeToString()
        number = storage_pb2.Reply.QUERY_FIELD_NUMBER
        self.connection.reply(self, number, content, before_bytes(_ITEMS, len(items)), items)

    def stream(self, reply: storage_pb2.StreamReply) -> None:
        """Answer a read of a stream."""
        self._reply(storage_pb2.Reply.STREAM_FIELD_NUMBER, reply)

    def statistics(self, reply: storage_pb2.StatisticsReply) -> None:
        """Answer a request for statistics."""
        self._reply(storage_pb2.Reply.STATISTICS_FIELD_NUMBER, reply)

    def changes(self, reply: storage_pb2.ChangesReply) -> None:
        """Answer a read of changes for a region."""
        self._reply(storage_pb2.Reply.CHANGES_FIELD_NUMBER, reply)

    def region(self, reply: storage_pb2.RegionReply) -> None:
        """Answer with a region's progress."""
        self._reply(storage_pb2.Reply.REGION_FIELD_NUMBER, reply)

    def digest(self, reply: storage_pb2.DigestReply) -> None:
        """Answer a checksum of a range."""
        self._reply(storage_pb2.Reply.DIGEST_FIELD_NUMBER, reply)

    def range(self, reply: storage_pb2.RangeReply) -> None:
        """Answer with the rows of a range."""
        self._reply(storage_pb2.Reply.RANGE_FIELD_NUMBER, reply)

    def refuse(self, refusal: common_pb2.Refusal) -> None:
        """Send a refusal, so that the router corrects itself and retries. No client sees it."""
        self._reply(storage_pb2.Reply.REFUSAL_FIELD_NUMBER, refusal)

    def description(self, result: int, seconds: float) -> dict[str, object]:
        """Describe the request and its outcome for the log."""
        request = self.request
        if request.count:  # a group has the request ids of all its calls
            end = self.first + (self.count or 1)
            ids = request.request_id.split(" ")[self.first : end]
        else:
            ids = [request.request_id]
        return {
            "request_id": " ".join(ids),
            "operation": request.WhichOneof("operation"),
            "partition": request.partition,
            "result": storage_pb2.Reply.DESCRIPTOR.fields_by_number[result].name,
            "node_ms": int(seconds * 1000),
        }

    def _reply(self, result: int, message: Message) -> None:
        self.connection.reply(self, result, message.SerializeToString())
