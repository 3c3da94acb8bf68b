"""Holds the replies to writes until the log entries that they depend on are committed.

A leader decides a write's outcome when it proposes the entry, but may reveal it only after the commit. Each
`HostedReplica` has one `PendingAnswers`. A position is an entry's index in the partition's log.
"""

from typing import Protocol

from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.state.writes.decisions import Result

type WriteResult = Result | storage_pb2.Failure


class WriteResponder(Protocol):
    """Sends the reply to a write."""

    def write(self, reply: WriteResult) -> None:
        """Send the final result: success or failure."""
        ...

    def refuse(self, refusal: common_pb2.Refusal) -> None:
        """Send a refusal, which the router retries."""
        ...


class PendingAnswers:
    """Pending replies by entry position, in proposal order."""

    def __init__(self) -> None:
        self._answers: dict[int, list[tuple[WriteResponder, WriteResult]]] = {}
        self._sizes: dict[int, int] = {}  # the bytes of each entry, by position
        self.size = 0
        """The bytes of the entries that replies wait for."""
        self.released_up_to = 0
        """The position of the last entry whose replies were sent. Every later read must see its effect."""

    def __len__(self) -> int:
        """Return the number of uncommitted entries that replies may depend on."""
        return len(self._answers)

    def expect(self, position: int, *answers: tuple[WriteResponder, WriteResult], size: int = 0) -> None:
        """Register the replies for the entry of `size` bytes that was proposed at this position."""
        self._sizes[position] = size
        self.size += size
        self._answers[position] = list(answers)

    def join(self, position: int, responder: WriteResponder, reply: WriteResult) -> bool:
        """Attach another reply to the entry at this position. Return False if that entry is no longer pending."""
        answers = self._answers.get(position)
        if answers is None:
            return False
        answers.append((responder, reply))
        return True

    def release_up_to(self, position: int) -> None:
        """Send the replies for all entries up to this committed position."""
        while self._answers and (first := next(iter(self._answers))) <= position:
            self.size -= self._sizes.pop(first)
            for responder, reply in self._answers.pop(first):
                responder.write(reply)
            self.released_up_to = first

    def refuse_all(self, refusal: common_pb2.Refusal) -> None:
        """Refuse all pending replies. The next leader determines whether their entries commit."""
        answers, self._answers = self._answers, {}
        self._sizes, self.size = {}, 0
        for waiting in answers.values():
            for responder, _ in waiting:
                responder.refuse(refusal)
