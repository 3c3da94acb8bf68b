"""Caches the replies to failed and no-op writes, so that a duplicate request cannot succeed later.

A successful write records its operation id in the log; a failed or no-op write does not. A duplicate that arrives after
other writes could then succeed, although the client saw a different result. This applies to single writes, batches and
transactions, whatever the cause of the failure.

The cache is in memory and lasts for one leadership term. A former leader refuses late duplicates anyway.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from trizone.storagenode.state.writes.decisions import Answer

GENERATION_ANSWERS: Final = 4_096
GENERATION_BYTES: Final = 1 << 20
"""The count and byte limits of each of the two generations. Bytes matter because replies may contain items."""
ATTEMPTS_KEPT: Final = 10
"""Of one throttled operation; the most that an AWS SDK makes by default."""


class UnwrittenAnswers:
    """Operation id → the answer, the latest two generations of them."""

    def __init__(self) -> None:
        self._current: dict[int, Answer] = {}
        self._older: dict[int, Answer] = {}
        self._bytes = 0

    def find(self, operation_id: int, applied: int, request_id: str = "") -> Answer | None:
        """The cached reply to this operation. It need not wait for entries up to `applied`."""
        known = self._current.get(operation_id) or self._older.get(operation_id)
        if known is not None and known.throttled:
            return known if request_id and request_id in known.attempts else None
        if known is None or known.after > applied:
            return known
        return Answer(known.reply, 0)

    def knows_any(self, operation_ids: Iterable[int]) -> bool:
        """Whether any of these operations had an answer."""
        return not (self._current.keys().isdisjoint(operation_ids) and self._older.keys().isdisjoint(operation_ids))

    def add(self, operation_id: int, answer: Answer, request_id: str = "") -> None:
        """Cache an operation's reply. Id 0 means no operation."""
        if not operation_id:
            return
        if answer.throttled:
            known = self._current.get(operation_id) or self._older.get(operation_id)
            earlier = known.attempts[1 - ATTEMPTS_KEPT :] if known else ()
            answer = Answer(answer.reply, 0, throttled=True, attempts=(*earlier, request_id))
        size = answer.reply.ByteSize()
        if len(self._current) >= GENERATION_ANSWERS or self._bytes + size > GENERATION_BYTES:
            self._older, self._current, self._bytes = self._current, {}, 0
        self._current[operation_id] = answer
        self._bytes += size

    def copy(self) -> UnwrittenAnswers:
        """An independent copy."""
        other = UnwrittenAnswers()
        other._current, other._older, other._bytes = self._current.copy(), self._older.copy(), self._bytes
        return other

    def clear(self) -> None:
        """Discard the state of this leadership term."""
        self._current.clear()
        self._older.clear()
        self._bytes = 0
