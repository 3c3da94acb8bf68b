"""The decisions that a partition's leader can make on a write request.

`PartitionMachine.decide` returns one, and `serving/writes.py` carries it out. A request may hold several *calls*, each
one write or one transaction. A decision's `calls` says how many of them it covers; the rest are decided next.
"""

import msgspec

from trizone.cluster.wire import storage_pb2

type Result = storage_pb2.WriteReply | storage_pb2.TransactReply
"""The reply to an accepted write."""


class Propose(msgspec.Struct, frozen=True):
    """Propose this payload at the position passed to `decide`, and send the reply once it is committed."""

    payload: bytes
    reply: Result
    calls: int = 1


class Answer(msgspec.Struct, frozen=True):
    """Reply without a log entry, once the in-flight write at position `after` is committed (0: immediately)."""

    reply: Result | storage_pb2.Failure
    after: int
    throttled: bool = False
    attempts: tuple[str, ...] = ()
    """In a cached throttled answer, the ids of the HTTP requests that got it.

    A duplicate of one of them is throttled again. A client's retry has a new id, and is evaluated afresh.
    """
    calls: int = 1


class Repeat(msgspec.Struct, frozen=True):
    """This operation was applied before, at this position of the log, whose entry holds the answer."""

    position: int
    operation_id: int
    calls: int = 1


type Decision = Propose | Answer | Repeat
