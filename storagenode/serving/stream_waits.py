"""Holds reads of a stream until the log of its partition grows, so that idle consumers need not poll."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.requests import Responder
from trizone.storagenode.serving.refusals import found_damaged
from trizone.storagenode.state.changes import streams
from trizone.storagenode.storage.errors import DAMAGE

WAIT_SECONDS_MAX: Final = 10.0
WAITS_MAX: Final = 10_000
CROWDED_WAIT_SECONDS: Final = 0.25
"""The longest wait beyond `WAITS_MAX`. Answered at once, the consumers would spin."""
SWEEP_SECONDS: Final = 0.5
"""How often the waits are checked for lost leases and closed connections, which no event reports."""


@dataclass(slots=True, frozen=True)
class _HeldRead:
    hosted: HostedReplica
    timer: asyncio.TimerHandle


def finds_nothing(request: storage_pb2.ReadStream, reply: storage_pb2.StreamReply) -> bool:
    """Whether the shard is open, and has neither records nor a gap at the wanted position."""
    is_open = reply.known and not (reply.no_shard or reply.end)
    return is_open and reply.next_position > reply.applied and not 0 < request.position <= reply.trimmed


class StreamWaits:
    """The waiting reads of a node."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._waits: dict[Responder, _HeldRead] = {}
        self._sweeper: asyncio.TimerHandle | None = None

    def __len__(self) -> int:
        return len(self._waits)

    def add(self, hosted: HostedReplica, responder: Responder) -> None:
        """Hold a read that `finds_nothing`. Its answer leaves well before the router's deadline."""
        request, loop = responder.request, asyncio.get_running_loop()
        longest = WAIT_SECONDS_MAX if len(self._waits) < WAITS_MAX else CROWDED_WAIT_SECONDS
        seconds = min(longest, request.read_stream.wait_ms / 1000, request.deadline_ms / 2000 or longest)
        timer = loop.call_later(seconds, partial(self._look, responder, is_over=True))
        self._waits[responder] = _HeldRead(hosted, timer)
        self._watch(hosted, responder)
        if self._sweeper is None:
            self._sweeper = loop.call_later(SWEEP_SECONDS, self._sweep)

    def _watch(self, hosted: HostedReplica, responder: Responder) -> None:
        hosted.watchers[responder] = partial(asyncio.get_running_loop().call_soon, self._look, responder)

    def _look(self, responder: Responder, *, is_over: bool = False) -> None:
        if (wait := self._waits.get(responder)) is None:
            return
        hosted, request = wait.hosted, responder.request
        responder.received_at = self._clock.boottime()  # waiting is not latency
        if responder.connection.is_closed:
            pass
        elif hosted.dropped or not hosted.may_read() or (schema := hosted.partition.applied_schema) is None:
            responder.refuse(hosted.not_serving())
        else:
            try:
                reply = streams.begin(hosted.store, request.read_stream, schema, hosted.partition.readers.streams)
            except DAMAGE as error:
                found_damaged(hosted, error, responder)
            else:
                if not is_over and finds_nothing(request.read_stream, reply):
                    self._watch(hosted, responder)
                    return
                responder.stream(reply)
        self._waits.pop(responder).timer.cancel()
        hosted.watchers.pop(responder, None)

    def _sweep(self) -> None:
        for responder, wait in list(self._waits.items()):
            if responder.connection.is_closed or not wait.hosted.holds_lease():
                self._look(responder)
        self._sweeper = asyncio.get_running_loop().call_later(SWEEP_SECONDS, self._sweep) if self._waits else None
