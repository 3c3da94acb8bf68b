"""When calls end early: their client's request has already waited, or the client has gone. Pure."""

from __future__ import annotations

from math import inf

from trizone.cluster.requests.call import Call, ends_transaction, is_client_read, may_be_dropped
from trizone.cluster.requests.pending import PendingRequest
from trizone.dynamo.errors import (
    ApiError,
    in_doubt,
    overloaded,
    unavailable,
)


class ClientDeadlines(dict[str, tuple[float, bool]]):
    """By request id: a boottime at which its calls end, and whether its client has gone. Most requests have none."""

    def shorten(self, request_id: str, deadline: float) -> None:
        """End the request's calls at this time."""
        self[request_id] = deadline, False

    def abandon(self, request_id: str) -> None:
        """End the request's reads and single writes. A batch or transaction goes on, since it may be half done."""
        self[request_id] = self.get(request_id, (inf, False))[0], True

    def of(self, call: Call, deadline: float) -> float:
        """The call's deadline, which is at most `deadline`."""
        known = self.get(call.request_id)
        if known is None or ends_transaction(call):
            return deadline
        return -inf if known[1] and may_be_dropped(call) else min(deadline, known[0])


def out_of_time(request: PendingRequest) -> ApiError:
    """The error of a call whose deadline has passed. Without a retry, its node lived all the time."""
    may_have_written = not is_client_read(request.call)
    if not request.hops and not request.pauses:
        return overloaded(may_have_written=may_have_written)
    text = "No leader of the item's partition answered in time; try again"
    return in_doubt(text) if may_have_written else unavailable(text)
