"""A transport that enforces network faults: cut-off zones, frozen nodes, and those of `region_links`.

The caller's end enforces both directions, because only it knows both parties. As with TCP over a dead link, a stream
stays open and holds its messages until the link is back or its owner gives up.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final
from weakref import WeakSet

from trizone.cluster.faults.messages import FaultState, NodeLocation
from trizone.cluster.faults.region_links import RegionLinks, is_between_regions
from trizone.cluster.net.transport import CutOffError, Handlers, Server, Stream, Transport

CONNECT_SECONDS: Final = 2.0
_ELSEWHERE: Final = NodeLocation()


def is_blocked(state: FaultState, source: NodeLocation, target: NodeLocation) -> bool:
    """Whether a fault stops the messages from `source` to `target`."""
    if any(fault.node in (source.name, target.name) for fault in state.of_kind("freeze")):
        return True
    return source.zone != target.zone and any(
        (fault.zone == source.zone and fault.direction != "in")
        or (fault.zone == target.zone and fault.direction != "out")
        for fault in state.of_kind("cut-zone")
    )


class _GatedLink:
    """The two directions between this process and one address."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.outgoing_blocked = self.incoming_blocked = self.closed = False
        self.changed = asyncio.Event()

    async def wait_while(self, blocked: Callable[[], bool]) -> None:
        while blocked() and not self.closed:
            self.changed.clear()
            await self.changed.wait()


class _GatedStream:
    def __init__(self, stream: Stream, link: _GatedLink) -> None:
        self._stream = stream
        self._link = link

    async def send(self, message: bytes) -> None:
        if self._link.outgoing_blocked:
            await self._link.wait_while(lambda: self._link.outgoing_blocked)
        await self._stream.send(message)

    def send_at_once(self, message: bytes) -> bool:
        return not self._link.outgoing_blocked and self._stream.send_at_once(message)

    async def receive(self) -> bytes | None:
        message = await self._stream.receive()
        if self._link.incoming_blocked:
            await self._link.wait_while(lambda: self._link.incoming_blocked)
            return None if self._link.closed else message
        return message

    def close(self) -> None:
        self._link.closed = True
        self._link.changed.set()
        self._stream.close()


class GatedTransport:
    """Wraps the transport of the process at `location`."""

    def __init__(self, transport: Transport, location: NodeLocation) -> None:
        self._transport = transport
        self._location = location
        self._state = FaultState()
        self._links: WeakSet[_GatedLink] = WeakSet()
        self._regions = RegionLinks(transport)

    def apply(self, state: FaultState) -> None:
        """Enforce these faults, also on open streams and calls in flight."""
        self._state = state
        self._regions.apply(state)
        for link in self._links:
            self._update(link)

    async def serve(self, address: str, handlers: Handlers) -> Server:
        """As `Transport.serve`."""
        return await self._transport.serve(address, self._regions.guarded(handlers))

    async def call(self, address: str, method: str, message: bytes, timeout: float) -> bytes:  # noqa: ASYNC109
        """As `Transport.call`."""
        if is_between_regions(method):
            return await self._regions.call(address, method, message, timeout)
        link = self._link(address)
        await _unblocked(link, lambda: link.outgoing_blocked, timeout)
        answer = await self._transport.call(address, method, message, timeout)
        await _unblocked(link, lambda: link.incoming_blocked, timeout)
        return answer

    async def open_stream(self, address: str, method: str) -> Stream:
        """As `Transport.open_stream`. The handshake needs both directions."""
        if is_between_regions(method):
            return await self._regions.open_stream(address, method)
        link = self._link(address)
        await _unblocked(link, lambda: link.outgoing_blocked or link.incoming_blocked, CONNECT_SECONDS)
        return _GatedStream(await self._transport.open_stream(address, method), link)

    async def close(self) -> None:
        """As `Transport.close`."""
        await self.stop()
        await self._transport.close()

    async def stop(self) -> None:
        """End the background work of the faults, and leave the wrapped transport open."""
        await self._regions.close()

    def _link(self, address: str) -> _GatedLink:
        link = _GatedLink(address)
        self._links.add(link)
        self._update(link)
        return link

    def _update(self, link: _GatedLink) -> None:
        peer = self._state.nodes.get(link.address, _ELSEWHERE)
        link.outgoing_blocked = is_blocked(self._state, self._location, peer)
        link.incoming_blocked = is_blocked(self._state, peer, self._location)
        link.changed.set()


async def _unblocked(link: _GatedLink, blocked: Callable[[], bool], seconds: float) -> None:
    if blocked():
        try:
            async with asyncio.timeout(seconds):
                await link.wait_while(blocked)
        except TimeoutError:
            raise CutOffError(f"a fault has cut the link to {link.address}") from None
