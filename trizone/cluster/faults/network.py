"""Wraps a transport to enforce injected network faults: cut links and zones, frozen nodes, faults between regions.

The process's `FaultAgent` creates the wrapper and gives it each new `FaultState`. Traffic between regions is left to
region_links.py.

The caller's end enforces both directions, because only it knows both parties. As with TCP over a dead link, a stream
stays open and holds its messages until the link is back or its owner gives up.
"""

import asyncio
from collections.abc import Callable, Collection
from typing import Final
from weakref import WeakSet

from trizone.cluster.faults.messages import FaultState, NodeLocation
from trizone.cluster.faults.model import FaultError
from trizone.cluster.faults.region_links import RegionLinks, is_between_regions
from trizone.cluster.net.envelope import ANY_PEER, Envelope
from trizone.cluster.net.transport import CutOffError, Handlers, Server, Stream, Transport
from trizone.cluster.timekeeping.reporting import is_called

CONNECT_TIMEOUT_S: Final = 2.0
_NOT_A_STORAGE_NODE: Final = NodeLocation()
"""The location, without name or zone, of an address that the fault state does not list."""


def check_link(process: str, peer: str, nodes: Collection[str]) -> None:
    """Raise FaultError unless the link between these processes can be cut. `nodes` are the storage nodes' names.

    A caller knows only storage nodes by their addresses, and auto-admin's own calls pass no gate.
    """
    if process == peer:
        raise FaultError(f"The fault cut-link needs two different processes, and both names mean {process}.")
    others = [each for each in (process, peer) if each not in nodes]
    if len(others) == 2 or any(is_called(each, "auto-admin") for each in others):
        raise FaultError(
            "The fault cut-link needs a storage node at one end, and a router, a replicator or another node at the "
            "other."
        )


def is_blocked(state: FaultState, source: NodeLocation, target: NodeLocation) -> bool:
    """Return whether a fault stops the messages from `source` to `target`.

    A frozen node neither sends nor receives. A cut-off zone loses its traffic with other zones: only the incoming or
    the outgoing one if the fault's direction is "in" or "out", and otherwise both. A cut link's
    direction is seen from its `process` in the same way.
    """
    if any(fault.node in (source.name, target.name) for fault in state.of_kind("freeze")):
        return True
    if any(
        ((fault.process, fault.peer) == (source.name, target.name) and fault.direction != "in")
        or ((fault.process, fault.peer) == (target.name, source.name) and fault.direction != "out")
        for fault in state.of_kind("cut-link")
    ):
        return True
    return source.zone != target.zone and any(
        (fault.zone == source.zone and fault.direction != "in")
        or (fault.zone == target.zone and fault.direction != "out")
        for fault in state.of_kind("cut-zone")
    )


class _GatedLink:
    """Whether each direction of one call or stream to `address` is blocked. `changed` wakes those who wait for it."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.outgoing_blocked = self.incoming_blocked = self.closed = False
        self.changed = asyncio.Event()

    async def wait_while(self, blocked: Callable[[], bool]) -> None:
        while blocked() and not self.closed:
            self.changed.clear()
            await self.changed.wait()


class _GatedStream:
    """A stream that holds back the messages of a blocked direction until the fault ends or the stream is closed."""

    def __init__(self, stream: Stream, link: _GatedLink) -> None:
        self._stream = stream
        self._link = link

    async def send(self, message: bytes) -> None:
        if self._link.outgoing_blocked:
            await self._link.wait_while(lambda: self._link.outgoing_blocked)
        await self._stream.send(message)

    def send_at_once(self, message: bytes) -> bool:
        """Send without waiting, or return False. The caller then falls back on `send`, which waits out a fault."""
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
        self._links: WeakSet[_GatedLink] = WeakSet()  # weak, so that a link goes with its call or stream
        self._regions = RegionLinks(transport)

    def rename(self, process: str) -> None:
        """Set the name that faults use for this process. A router knows it only once it listens."""
        self._location = NodeLocation(process, self._location.zone)

    def apply(self, state: FaultState) -> None:
        """Enforce these faults, also on open streams and calls in flight."""
        self._state = state
        self._regions.apply(state)
        for link in self._links:
            self._update(link)

    async def serve(self, address: str, handlers: Handlers) -> Server:
        """Serve `handlers` at `address`. On this end, only the faults between regions are enforced."""
        return await self._transport.serve(address, self._regions.guarded(handlers))

    async def call(self, address: str, method: str, message: bytes, timeout: float, to: Envelope = ANY_PEER) -> bytes:  # noqa: ASYNC109
        """Make a call, holding the request and the reply while they are blocked.

        Raises CutOffError if either is held for `timeout`. The two waits and the call itself each get the whole
        `timeout`.
        """
        if is_between_regions(method):
            return await self._regions.call(address, method, message, timeout, to)
        link = self._link(address)
        await _wait_until_unblocked(link, lambda: link.outgoing_blocked, timeout)
        answer = await self._transport.call(address, method, message, timeout, to)
        await _wait_until_unblocked(link, lambda: link.incoming_blocked, timeout)
        return answer

    async def open_stream(self, address: str, method: str, to: Envelope = ANY_PEER) -> Stream:
        """Open a stream once both directions are free, as a handshake needs.

        Raises CutOffError if they stay blocked.
        """
        if is_between_regions(method):
            return await self._regions.open_stream(address, method, to)
        link = self._link(address)
        await _wait_until_unblocked(link, lambda: link.outgoing_blocked or link.incoming_blocked, CONNECT_TIMEOUT_S)
        return _GatedStream(await self._transport.open_stream(address, method, to), link)

    def redial(self, address: str, method: str) -> None:
        """Have the name resolved again."""
        self._transport.redial(address, method)

    async def close(self) -> None:
        """End the background work of the faults, and close the wrapped transport."""
        await self.stop()
        await self._transport.close()

    async def stop(self) -> None:
        """End the background work of the faults, and leave the wrapped transport open. `FaultAgent` calls it."""
        await self._regions.close()

    def _link(self, address: str) -> _GatedLink:
        """Create the link for a new call or stream, and register it for later changes of the faults."""
        link = _GatedLink(address)
        self._links.add(link)
        self._update(link)
        return link

    def _update(self, link: _GatedLink) -> None:
        peer = self._state.nodes.get(link.address, _NOT_A_STORAGE_NODE)
        link.outgoing_blocked = is_blocked(self._state, self._location, peer)
        link.incoming_blocked = is_blocked(self._state, peer, self._location)
        link.changed.set()


async def _wait_until_unblocked(link: _GatedLink, blocked: Callable[[], bool], timeout_s: float) -> None:
    """Wait while `blocked()` is true. Raises CutOffError after `timeout_s`."""
    if blocked():
        try:
            async with asyncio.timeout(timeout_s):
                await link.wait_while(blocked)
        except TimeoutError:
            raise CutOffError(f"a fault has cut the link to {link.address}") from None
