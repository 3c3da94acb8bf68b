"""When calls end early: their client's request has already waited, or the client has gone. Pure.

A client's HTTP request leads to *calls* to storage nodes. The router notes here which requests must end early, and the
executor asks for each call's deadline. Calls that commit or abort a transaction are exempt, or items would stay locked.

A write whose client has gone could land on top of a newer one. So the executor and its lanes ask `drops` at the last
moment before each sending.
"""

from collections.abc import Callable
from math import inf

from trizone.cluster.requests.call import Call, ends_transaction, is_client_read, may_be_dropped
from trizone.cluster.requests.pending import PendingRequest
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import (
    ApiError,
    in_doubt,
    overloaded,
    unavailable,
)

_UNLIMITED = (inf, False)


class ClientDeadlines(dict[str, tuple[float, bool]]):
    """By request id: a boottime at which its calls end, and whether its client has gone. Most requests have none."""

    on_departure: Callable[[], None] | None = None
    """Is called after each `abandon`, for calls that wait outside the executor."""

    def shorten(self, request_id: str, deadline: float) -> None:
        """End the request's calls at this time."""
        self[request_id] = deadline, self.get(request_id, _UNLIMITED)[1]

    def abandon(self, request_id: str) -> None:
        """End the request's reads and writes, except those of a transaction."""
        self[request_id] = self.get(request_id, _UNLIMITED)[0], True
        if self.on_departure is not None:
            self.on_departure()

    def has_gone(self, request_id: str) -> bool:
        """Return whether the request's client has gone."""
        return self.get(request_id, _UNLIMITED)[1]

    def drops(self, call: Call) -> bool:
        """Return whether the call must not be sent any more, because its client has gone."""
        return self.has_gone(call.request_id) and may_be_dropped(call)

    def of(self, call: Call, deadline: float) -> float:
        """The call's deadline, which is at most `deadline`."""
        if type(call.operation) is storage_pb2.Gets:  # it lasts while a client waits, and ends at the first deadline
            members = [self.get(request_id, _UNLIMITED) for request_id in call.request_id.split()]
            return min([min(deadline, own) for own, has_gone in members if not has_gone], default=-inf)
        known = self.get(call.request_id)
        if known is None or ends_transaction(call):
            return deadline
        # `known` is (deadline, client has gone). A deadline of -inf ends the call at once.
        return -inf if known[1] and may_be_dropped(call) else min(deadline, known[0])


def client_has_gone() -> ApiError:
    """Return the error for work that is left undone. Only a client that has closed half of its connection reads it."""
    return in_doubt("The request was given up, because its client has closed the connection")


def out_of_time(request: PendingRequest) -> ApiError:
    """Return the error for a call whose deadline has passed.

    `hops` and `pauses` count its immediate and its delayed retries. Without any, its node was alive all the time and
    merely too slow, so the error reports overload.
    """
    may_have_written = not is_client_read(request.call)
    if not request.hops and not request.pauses:
        return overloaded(may_have_written=may_have_written)
    text = "No leader of the item's partition answered in time; try again"
    return in_doubt(text) if may_have_written else unavailable(text)
