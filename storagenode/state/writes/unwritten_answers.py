"""Caches the replies to failed and no-op writes, so that a duplicate request cannot succeed later.

A successful write records its operation id in the log; a failed or no-op write does not. A duplicate that arrives after
other writes could then succeed, although the client saw a different result. This applies to single writes, batches and
transactions, whatever the cause of the failure.

The cache is in memory and lasts for one leadership term at most. A former leader refuses late duplicates anyway.

An *operation id* is the same in all attempts at a write, but a client may also reuse it for a new write. So each first
attempt has a *tag*, while retries have 0. `deduplication.py` compares the tags and positions that are recorded here.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from trizone.storagenode.state.writes.decisions import Answer
from trizone.storagenode.state.writes.operation_ids import tagged

GENERATION_ANSWERS: Final = 4_096
GENERATION_BYTES: Final = 1 << 20
"""The count and byte limits of each of the two generations. Bytes matter because replies may contain items."""
ATTEMPTS_KEPT: Final = 10
"""How many request ids of one throttled operation are kept: the most attempts that an AWS SDK makes by default."""


class Unwritten(msgspec.Struct, frozen=True):
    """An operation's cached answer, the log's next position at that time, and the tag of its latest first attempt."""

    answer: Answer | None = None
    position: int = 0
    tag: int = 0


_NOTHING: Final = Unwritten()


class UnwrittenAnswers:
    """The answers by operation id, in two generations. When the current one is full, it replaces the older."""

    def __init__(self) -> None:
        self._current: dict[int, Unwritten] = {}
        self._older: dict[int, Unwritten] = {}
        self._bytes = 0
        self._has_overflowed = False  # since the last `expire`

    def get(self, operation_id: int) -> Unwritten:
        """The operation's record, which is empty if there is none."""
        return self._current.get(operation_id) or self._older.get(operation_id, _NOTHING)

    def find(self, operation_id: int, applied: int, request_id: str = "") -> Answer | None:
        """Return the cached answer to this operation, or None.

        A throttled answer holds only for the HTTP requests that got it, since a client's retry may succeed. An answer's
        `after` is the log position that it waits for. It becomes 0 once the log is `applied` up to there.
        """
        known = self.get(operation_id).answer
        if known is not None and known.throttled:
            return known if request_id and request_id in known.attempts else None
        if known is None or known.after > applied:
            return known
        return Answer(known.reply, 0)

    def knows_any(self, operation_ids: Iterable[int]) -> bool:
        """Whether any of these operations had an answer."""
        return not (self._current.keys().isdisjoint(operation_ids) and self._older.keys().isdisjoint(operation_ids))

    def add(self, operation_id: int, answer: Answer, request_id: str = "", position: int = 0, tag: int = 0) -> None:
        """Cache an operation's reply. Id 0 means no operation. `position` is that of the log's next entry."""
        if not operation_id:
            return
        known = self.get(operation_id)
        if answer.throttled:
            earlier = known.answer.attempts[1 - ATTEMPTS_KEPT :] if known.answer else ()
            answer = Answer(answer.reply, 0, throttled=True, attempts=(*earlier, request_id))
        if tag and known.tag not in (0, tag):  # its router may still send the previous first attempt again
            self._put(tagged(operation_id, known.tag), known)
        self._put(operation_id, Unwritten(answer, position, tag or known.tag))

    def add_tag(self, operation_id: int, tag: int) -> None:
        """Record that the operation's first attempt has arrived after its retry."""
        self._put(operation_id, msgspec.structs.replace(self.get(operation_id), tag=tag))

    def _put(self, operation_id: int, unwritten: Unwritten) -> None:
        size = unwritten.answer.reply.ByteSize() if unwritten.answer else 0
        if len(self._current) >= GENERATION_ANSWERS or self._bytes + size > GENERATION_BYTES:
            self._older, self._current, self._bytes = self._current, {}, 0
            self._has_overflowed = True
        self._current[operation_id] = unwritten
        self._bytes += size

    def expire(self) -> None:
        """Rotate the generations, unless an overflow has done so since the last call. A timer calls this."""
        if not self._has_overflowed:
            self._older, self._current, self._bytes = self._current, {}, 0
        self._has_overflowed = False

    def copy(self) -> UnwrittenAnswers:
        """An independent copy."""
        other = UnwrittenAnswers()
        other._current, other._older, other._bytes = self._current.copy(), self._older.copy(), self._bytes
        other._has_overflowed = True  # the copy may be expired just after its original
        return other

    def clear(self) -> None:
        """Discard the state of this leadership term."""
        self._current.clear()
        self._older.clear()
        self._bytes = 0
