"""Long polling for DynamoDB streams: holds a read that found no records, so that idle consumers need not poll.

A held read is answered when the partition has a new record for it, or else when its wait ends. The reply only says
where the shard stands; the consumer then reads the records with an ordinary request.
"""

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import Final

from trizone.cluster.requests.stream_gaps import has_gap
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.serving.refusals import handle_error
from trizone.storagenode.state.changes import streams
from trizone.storagenode.state.changes.stream_jumps import in_log_positions, in_shown_positions

WAIT_SECONDS_MAX: Final = 10.0
WAITS_MAX: Final = 10_000
CROWDED_WAIT_SECONDS: Final = 0.25
"""The longest wait while `WAITS_MAX` reads are held. Without any wait, the other consumers would spin."""
SWEEP_INTERVAL_S: Final = 0.5
"""How often the waits are checked for lost majorities and closed connections, which no event reports."""


@dataclass(slots=True, frozen=True)
class _HeldRead:
    hosted: HostedReplica
    timer: asyncio.TimerHandle


def finds_nothing(request: storage_pb2.ReadStream, reply: storage_pb2.StreamReply) -> bool:
    """Return whether the shard is open, and has neither records nor a gap at the wanted position.

    All numbers are log positions. `end` is 0 while the shard is open. No record lies beyond `applied`. Position 0 asks
    for the oldest record that is left, so it has no gap.
    """
    is_open = reply.known and not (reply.no_shard or reply.end)
    lacks_records = request.position > 0 and has_gap(reply, request.position, request.number)
    return is_open and reply.next_position > reply.applied and not lacks_records


class StreamWaits:
    """The held stream reads of a node."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._waits: dict[Responder, _HeldRead] = {}
        self._sweeper: asyncio.TimerHandle | None = None

    def __len__(self) -> int:
        return len(self._waits)

    def add(self, hosted: HostedReplica, responder: Responder) -> None:
        """Hold a read that `finds_nothing`, for at most half of the time that the router gives it."""
        request, loop = responder.request, asyncio.get_running_loop()
        longest = WAIT_SECONDS_MAX if len(self._waits) < WAITS_MAX else CROWDED_WAIT_SECONDS
        seconds = min(longest, request.read_stream.wait_ms / 1000, request.deadline_ms / 2000 or longest)
        timer = loop.call_later(seconds, partial(self._answer_or_wait, responder, has_timed_out=True))
        self._waits[responder] = _HeldRead(hosted, timer)
        self._watch(hosted, responder)
        if self._sweeper is None:
            self._sweeper = loop.call_later(SWEEP_INTERVAL_S, self._sweep)

    def _watch(self, hosted: HostedReplica, responder: Responder) -> None:
        """Check the read again when the replica's applied state or role next changes."""
        hosted.applying.watchers[responder] = partial(
            asyncio.get_running_loop().call_soon, self._answer_or_wait, responder
        )

    def _answer_or_wait(self, responder: Responder, *, has_timed_out: bool = False) -> None:
        """Answer a held read, refuse it if this replica no longer leads, or keep it if there is nothing new."""
        if (wait := self._waits.get(responder)) is None:
            return
        hosted, request = wait.hosted, responder.request
        responder.received_at = self._clock.boottime()  # waiting is not latency
        if responder.connection.is_closed:
            pass
        elif not hosted.may_begin_read() or (schema := hosted.partition.applied_schema) is None:
            responder.refuse(hosted.not_serving())
        else:
            try:
                wanted = in_log_positions(hosted.store, request.read_stream)
                reply = streams.begin(hosted.store, wanted, schema, hosted.partition.readers.streams)
            except Exception as error:
                handle_error(hosted, error, responder)
            else:
                if not has_timed_out and finds_nothing(wanted, reply):
                    self._watch(hosted, responder)
                    return
                responder.stream(in_shown_positions(hosted.store, reply))
        self._waits.pop(responder).timer.cancel()
        hosted.applying.watchers.pop(responder, None)

    def _sweep(self) -> None:
        for responder, wait in list(self._waits.items()):
            if responder.connection.is_closed or not wait.hosted.hears_majority():
                self._answer_or_wait(responder)
        self._sweeper = asyncio.get_running_loop().call_later(SWEEP_INTERVAL_S, self._sweep) if self._waits else None
