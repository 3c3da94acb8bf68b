"""An evaluated write, and the replies that report writes.

`Items.evaluate` makes a `Write`, and `pipeline.py` builds the reply. Despite its name, a `TransactReply` answers any
request with several writes. It has either a full result for each, or only two lists of the items' old and new sizes.
"""

from collections.abc import Sequence

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.writes.evaluation import OldItem, Outcome
from trizone.storagenode.state.writes.metering import WriteCost


class Write(WriteCost):
    """A write's cost and outcome.

    `depends_on` is the position of the last unapplied log entry that the outcome rests on, or 0. The reply must wait
    until that entry is committed. `detail` is the failure or the full reply; it is None for a success that reports only
    the sizes. `growth` is the change in bytes of the item collection (all items with the same partition key).
    """

    old: OldItem
    outcome: Outcome
    new_size: int
    depends_on: int
    detail: storage_pb2.WriteReply | storage_pb2.Failure | None = None
    growth: int = 0

    def result(self) -> storage_pb2.WriteReply | storage_pb2.Failure:
        """The reply to this write alone."""
        if self.detail is None:
            return storage_pb2.WriteReply(old_size=self.old.size, new_size=self.new_size)
        return self.detail


def reply_of_all(writes: Sequence[Write]) -> storage_pb2.TransactReply:
    """The reply with a result for each write."""
    reply = storage_pb2.TransactReply(sizes=[max(each.old.size, each.new_size) for each in writes])
    for each in writes:
        result = reply.results.add()
        if each.detail is None:
            result.write.old_size, result.write.new_size = each.old.size, each.new_size
        elif isinstance(each.detail, storage_pb2.WriteReply):
            result.write.CopyFrom(each.detail)
        else:
            result.failure.CopyFrom(each.detail)
    return reply


def reply_of_sizes(writes: Sequence[Write]) -> storage_pb2.TransactReply:
    """The cheaper reply for successful writes, without their details."""
    return storage_pb2.TransactReply(
        old_sizes=[each.old.size for each in writes], new_sizes=[each.new_size for each in writes]
    )


def result_at(reply: storage_pb2.TransactReply, index: int) -> storage_pb2.WriteReply | storage_pb2.Failure:
    """The result of one write, in either form of reply."""
    if not reply.results:
        return storage_pb2.WriteReply(old_size=reply.old_sizes[index], new_size=reply.new_sizes[index])
    result = reply.results[index]
    return result.failure if result.HasField("failure") else result.write


def resting_on_all(writes: Sequence[Write]) -> int:
    """The last position that any of the results depends on."""
    return max(each.depends_on for each in writes)
