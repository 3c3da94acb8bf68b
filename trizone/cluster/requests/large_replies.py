"""Predicts which calls get large replies, so that the executor can keep them apart from small requests. Pure.

A reply returns on the stream of its request, and its size is unknown when that is chosen. So calls are judged by the
latest replies to calls of the same *pattern*: the table, the operation, and whether it is a scan. A client's scan
without a limit needs no such evidence, since the first burst of them could fill the link for seconds.
"""

from typing import Final

from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2

LARGE_REPLY_BYTES: Final = 64 << 10
"""Such a reply takes 5 ms at 100 Mbit/s."""
USUAL_REPLY_BYTES: Final = 8 << 10
"""A message is searched for a large reply only if it has room for one beside other replies of this size."""
SMALL_REPLIES_MAX: Final = 16
"""After this many small replies in a row, a pattern no longer counts as large."""
PATTERNS_MAX: Final = 1024
_SHARED_PREFIX_BYTES: Final = 8
"""Row keys begin with the hash of the partition key, so both ends of a query's range share these. A scan's do not."""

type _Pattern = tuple[int, type, bool]


class LargeReplies:
    """The patterns that have had a large reply lately."""

    def __init__(self) -> None:
        self.patterns: dict[_Pattern, int] = {}
        """The small replies since each one's last large reply. The pattern that was answered last comes last."""

    def is_expected(self, call: Call) -> bool:
        """Return whether the call's reply will probably be large."""
        read = call.operation
        if type(read) is storage_pb2.Query and not read.limit and call.request_id and _is_scan(read):
            return True
        return bool(self.patterns) and _pattern_of(call) in self.patterns

    def record(self, call: Call, size: int) -> None:
        """Learn from a reply of `size` bytes."""
        pattern = _pattern_of(call)
        small_replies = self.patterns.pop(pattern, SMALL_REPLIES_MAX) + 1
        if size >= LARGE_REPLY_BYTES:
            self.patterns[pattern] = 0
        elif small_replies < SMALL_REPLIES_MAX:
            self.patterns[pattern] = small_replies
        if len(self.patterns) > PATTERNS_MAX:
            del self.patterns[next(iter(self.patterns))]


def _pattern_of(call: Call) -> _Pattern:
    read = call.operation
    return call.table.id, type(read), type(read) is storage_pb2.Query and _is_scan(read)


def _is_scan(query: storage_pb2.Query) -> bool:
    return query.start[:_SHARED_PREFIX_BYTES] != query.end[:_SHARED_PREFIX_BYTES]
