"""The executor's record of a call in flight."""

from collections.abc import Callable

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.routing import RetryCounts
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError


class PendingRequest(RetryCounts, eq=False):
    """A call in flight. `done` is None once it is answered, and any queue that still holds it then drops it.

    A call is one request to a partition, and `done` is the callback for its result. Each sending is an *attempt*.
    `node` is the storage node of the latest one, and `epoch` the leader's term that it named; both are 0 if there is
    none. A *lane* is the stream to one node. Times are seconds on the monotonic clock.
    """

    call: Call
    done: Callable[[storage_pb2.Reply | ApiError], None] | None
    deadline: float
    partition: Partition
    started_at: float = 0.0
    node: int = 0
    epoch: int = 0
    size: int = 0  # of the operation in bytes, once it has been routed
    attempts: int = 0  # how many attempts have ended
    waiting_s: float = 0.0  # how long those attempts have waited for nodes
    resent_at: float = 0.0  # when the current retry began; 0 during the first attempt, and between two
