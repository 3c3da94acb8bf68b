"""One router's request stream. Replies are buffered and sent in batches."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator

from google.protobuf.message import Message

from trizone.cluster.clock import Clock
from trizone.cluster.protobuf import before_bytes, number_field, varint
from trizone.cluster.sender import Sender
from trizone.cluster.transport import Stream
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.state.decisions import Result

BATCH_BYTES = 1 << 20
"""A message to a router is cut at about this size, far below what the network carries."""
TELL_SECONDS = 0.05
"""Replies include the time spent on the node if it reaches this."""

_REPLIES = storage_pb2.ReplyBatch.REPLIES_FIELD_NUMBER
_ID_TAG = varint(storage_pb2.Reply.ID_FIELD_NUMBER << 3)
_NODE_MS = storage_pb2.Reply.NODE_MS_FIELD_NUMBER
_ITEMS = storage_pb2.QueryReply.ITEMS_FIELD_NUMBER

_log = logging.getLogger(__name__)


def _messages(replies: list[tuple[bytes, ...]]) -> Iterator[bytes]:
    """Serialized batches of these replies, cut at about `BATCH_BYTES`. Each reply comes in parts."""
    parts: list[bytes] = []
    size = 0
    for reply in replies:
        parts += reply
        size += sum(map(len, reply))
        if size >= BATCH_BYTES:
            yield b"".join(parts)
            parts, size = [], 0
    if parts:
        yield b"".join(parts)


class RouterConnection:
    """The node's end of a router's stream. Requests that take `slow_seconds` or more are logged."""

    def __init__(self, stream: Stream, clock: Clock, slow_seconds: float) -> None:
        self._stream = stream
        self._clock = clock
        self._slow_seconds = slow_seconds
        self.received_at = clock.boottime()  # when the newest batch came
        self._replies: list[tuple[bytes, ...]] = []
        self._sender = Sender(stream, self._messages, stream.close)

    def reply(self, responder: Responder, result: int, *content: bytes) -> None:
        """Send a reply with the next batch: field `result` of it is the serialized message `content`."""
        head = _ID_TAG + varint(responder.id)
        if responder.count:
            head += number_field(storage_pb2.Reply.COUNT_FIELD_NUMBER, responder.count)
        seconds = self._clock.boottime() - responder.received_at
        if seconds >= TELL_SECONDS:
            head += number_field(_NODE_MS, int(seconds * 1000))
            if seconds >= self._slow_seconds:
                _log.warning("a request was slow", extra=responder.description(result, seconds))
        size = sum(map(len, content))
        head += before_bytes(result, size)
        self._replies.append((before_bytes(_REPLIES, len(head) + size), head, *content))
        self._sender.wake()

    async def serve(self, handle: Callable[[storage_pb2.RequestBatch, RouterConnection], None]) -> None:
        """Hand every batch to `handle` until the stream ends."""
        try:
            while (message := await self._stream.receive()) is not None:
                self.received_at = self._clock.boottime()
                handle(storage_pb2.RequestBatch.FromString(message), self)
        finally:
            self._sender.close()

    def _messages(self) -> list[bytes]:
        replies, self._replies = self._replies, []
        return list(_messages(replies))


class Responder:
    """Sends the reply to one request."""

    __slots__ = ("_request", "connection", "count", "id", "received_at")

    def __init__(self, connection: RouterConnection, request: storage_pb2.Request) -> None:
        self.connection = connection
        self._request = request
        self.id = request.id
        self.count = request.count
        self.received_at = connection.received_at

    def for_part(self, request: storage_pb2.Request) -> Responder:
        """The responder of one request out of this group."""
        responder = Responder(self.connection, request)
        responder.received_at = self.received_at
        return responder

    def write(self, reply: Result | storage_pb2.Failure) -> None:
        """Answer a write."""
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
        request = self._request
        return {
            "request_id": request.request_id,
            "operation": request.WhichOneof("operation"),
            "partition": request.partition,
            "result": storage_pb2.Reply.DESCRIPTOR.fields_by_number[result].name,
            "node_ms": int(seconds * 1000),
        }

    def _reply(self, result: int, message: Message) -> None:
        self.connection.reply(self, result, message.SerializeToString())
