"""The possible decisions of a partition on the next `calls` of a write request."""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from trizone.cluster.wire import storage_pb2

Result: TypeAlias = storage_pb2.WriteReply | storage_pb2.TransactReply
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
    """The HTTP request ids for which a remembered throttle holds. A client's retry has a new one."""
    calls: int = 1


class Repeat(msgspec.Struct, frozen=True):
    """This operation was applied before, at this position of the log, whose entry holds the answer."""

    position: int
    operation_id: int
    calls: int = 1


Decision: TypeAlias = Propose | Answer | Repeat
