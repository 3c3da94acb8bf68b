"""Passes a stream of requests on to another node, for a caller whose own link to that node is broken.

Messages stay unchanged, with their ids and deadlines. Each direction holds one message at a time, so the target's
back-pressure reaches the caller. The onward stream is always direct, which rules out loops.
"""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from google.protobuf.message import DecodeError

from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import Stream, TransportError
from trizone.cluster.requests.detours import REQUESTS_METHOD
from trizone.cluster.runtime.tasks import start, stop
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.replicas.node_parts import NodeParts

RELAYS_MAX: Final = 256
SOURCE_CHARACTERS_MAX: Final = 200


class Relayed(NamedTuple):
    """One stream from the process `source` to the node `target`. `since` is a boot time.

    `fault` is that of the direct link, or empty if it is silent.
    """

    source: str
    target: int
    since: float
    fault: str = ""


class Relay:
    """A node's handler of Storage/Relay. `streams` has the callers' streams that are being passed on."""

    def __init__(self, parts: NodeParts) -> None:
        self.streams: dict[Stream, Relayed] = {}
        self._cluster_id = parts.settings.cluster_id
        self._clock = parts.clock
        self._topology = parts.topology
        self._transport = parts.transport

    async def serve(self, caller: Stream) -> None:
        """Storage/Relay: join the caller to the node that it names, until either closes its stream."""
        opening = await caller.receive() or b""
        try:
            request = storage_pb2.RelayRequest.FromString(opening)
        except DecodeError:
            return
        place = self._topology().node(request.target)
        if request.cluster_id != self._cluster_id or place is None or len(self.streams) >= RELAYS_MAX:
            return
        source, fault = request.source[:SOURCE_CHARACTERS_MAX], request.fault[:SOURCE_CHARACTERS_MAX]
        self.streams[caller] = Relayed(source, place.id, self._clock.boottime(), fault)
        try:
            with suppress(TransportError, OSError):
                to = Envelope(place.id, is_bulk=request.is_bulk)
                target = await self._transport.open_stream(place.address, REQUESTS_METHOD, to)
                await _join(caller, target, opening)
        finally:
            del self.streams[caller]


async def _join(caller: Stream, target: Stream, opening: bytes) -> None:
    """Tell the caller that the target has answered, and copy messages both ways until one direction ends.

    `opening` is the caller's first message, which named the target. Every protocol here must tolerate duplicate
    messages, so a repeat of it is dropped: the target would take it for a batch of requests.
    """
    copies = []
    try:
        await caller.send(b"")
        copies = [start(partial(_copy, caller, target, opening)), start(partial(_copy, target, caller))]
        await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
    finally:
        target.close()
        await stop(*copies)


async def _copy(source: Stream, target: Stream, dropped: bytes | None = None) -> None:
    while (message := await source.receive()) is not None:
        if message != dropped:
            await target.send(message)
