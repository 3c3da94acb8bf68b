"""The responders of a leader without a lease. They hold an answer until a majority has confirmed its epoch.

Each takes its ticket when it is created, which is after the request has arrived (`replicas/confirmations.py`). Refusals
assert nothing about the data, and leave at once.
"""

from functools import partial

from google.protobuf.message import Message

from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.replicas.confirmations import Confirmations
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.pending_answers import WriteResult


class ConfirmedRead(Responder):
    """Takes the place of a read's responder."""

    __slots__ = ("_confirmations", "_tickets")

    def __init__(self, confirmations: Confirmations, hosted: HostedReplica, responder: Responder) -> None:
        super().__init__(responder.connection, responder.request)
        self.received_at, self.size = responder.received_at, responder.size
        self._confirmations = confirmations
        self._tickets = {hosted: confirmations.ticket(hosted)}

    def query(self, reply: storage_pb2.QueryReply, items: bytes) -> None:
        """Hold a page."""
        size = self.request.ByteSize() + len(items)
        self._confirmations.hold(self._tickets, partial(super().query, reply, items), self.refuse, size)

    def refuse(self, refusal: common_pb2.Refusal) -> None:
        """Send a refusal at once."""
        super()._reply(storage_pb2.Reply.REFUSAL_FIELD_NUMBER, refusal)

    def _reply(self, result: int, message: Message) -> None:
        content = message.SerializeToString()
        size = self.request.ByteSize() + len(content)
        self._confirmations.hold(
            self._tickets, partial(self.connection.reply, self, result, content), self.refuse, size
        )


class ConfirmedWrite:
    """Stands before the responder of a write that has no log entry of its own, such as a failed condition."""

    def __init__(self, confirmations: Confirmations, hosted: HostedReplica, responder: Responder) -> None:
        self._confirmations = confirmations
        self._tickets = {hosted: confirmations.ticket(hosted)}
        self._responder = responder

    def write(self, reply: WriteResult) -> None:
        """Hold the result."""
        responder = self._responder
        size = responder.request.ByteSize() + reply.ByteSize()
        deliver = partial(responder.write, reply)
        self._confirmations.hold(self._tickets, deliver, responder.refuse, size, responder.count or 1)

    def refuse(self, refusal: common_pb2.Refusal) -> None:
        """Send a refusal at once."""
        self._responder.refuse(refusal)
