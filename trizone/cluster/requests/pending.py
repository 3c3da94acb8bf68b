"""The executor's record of a call in flight."""

from __future__ import annotations

from collections.abc import Callable

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.routing import RetryCounts
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError


class PendingRequest(RetryCounts, eq=False):
    """A call in flight. `done` is None once it is answered, and any queue that still holds it then drops it."""

    call: Call
    done: Callable[[storage_pb2.Reply | ApiError], None] | None
    deadline: float
    partition: Partition
    started_at: float = 0.0
    node: int = 0
    epoch: int = 0
    size: int = 0  # of the operation in bytes, once a lane has taken it
    attempts: int = 0  # that have ended
    waiting_s: float = 0.0  # for nodes, in those attempts
    resent_at: float = 0.0  # 0 during the first attempt, and between two
