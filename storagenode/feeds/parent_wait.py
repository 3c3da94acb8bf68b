"""Finds out when a reader has finished a sealed parent, so that it may start on the child.

The child's log continues from the position of the parent's seal, `span.start`. To keep each item's changes in order,
`reader_loop.py` polls `is_over` before it reads a child.

The parent's replicas may be on other nodes by then, so the child's leader asks for the parent's checkpoint. The parent
waits for its own parent in the same way.
"""

from collections.abc import Callable
from typing import Final

from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import Executor
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.storagenode.feeds.feed import Feed

PAUSE_SHARE: Final = 0.2
PAUSE_SECONDS_MAX: Final = 1.0
"""The pause between requests is a share of the time waited so far, up to this."""


class ParentWait:
    """One reader's wait. `wake` is called when the parent reports that the reader has finished."""

    def __init__(self, feed: Feed, requests: Executor, clock: Clock, wake: Callable[[], None]) -> None:
        self._feed = feed
        self._requests = requests
        self._clock = clock
        self._wake = wake
        self._span = feed.hosted.partition.readers.span
        self._began_at = self._ask_at = clock.boottime()
        self._asking = self._finished = False

    def is_over(self) -> bool:
        """Whether the reader has confirmed all of the parent's changes. If not, asks again when that is due."""
        if self._finished or self._asking or self._clock.boottime() < self._ask_at:
            return self._finished
        topology, hosted = self._requests.topology, self._feed.hosted
        table, parent = topology.table(hosted.table_id), topology.partition(self._span.parent)
        if parent is None or parent.state is PartitionState.DROPPED:
            # A parent is dropped only after all readers have finished it.
            # But a catalog that lacks the child too is merely out of date.
            return topology.partition(hosted.partition_id) is not None
        if table is not None:
            self._asking = True
            question = storage_pb2.Statistics(reader=self._feed.reader.name)
            self._requests.submit(Call.to(parent, table, question), self._answered)
        return False

    def _answered(self, result: storage_pb2.Reply | ApiError) -> None:
        now = self._clock.boottime()
        self._asking, self._ask_at = False, now + min(PAUSE_SECONDS_MAX, (now - self._began_at) * PAUSE_SHARE)
        if not isinstance(result, ApiError) and result.statistics.reader_position >= self._span.start:
            self._finished = True
            self._wake()
