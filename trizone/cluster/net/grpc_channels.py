"""Keeps a process's gRPC channels, and replaces one whose name may have moved to another address.

gRPC resolves a name again only when its connection breaks, and pauses for up to two minutes after failed look-ups. So
after a refusal or a failure, a second channel to the same name is dialled. It takes over only once it has connected,
and the old one keeps its running calls. A failing name server therefore closes nothing, and the last known address
stays in use.
"""

import asyncio
import ipaddress
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final, NamedTuple

from trizone.cluster.net import grpc_security  # noqa: F401 (it must configure gRPC's core before that is loaded)

# isort: split
from grpc import ChannelConnectivity, aio

from trizone.cluster.net.handler_tasks import HandlerTasks

REDIAL_INTERVAL_S: Final = 1.0
"""The least time between two new channels to one peer."""
DIAL_TIMEOUT_S: Final = 15.0
"""How long a new channel may take. A resolver needs several seconds to pass over a dead name server."""


class ChannelTarget(NamedTuple):
    """What a channel leads to. `server_name` is the one that the peer's certificate must have."""

    address: str
    server_name: str
    is_urgent: bool
    is_bulk: bool


class PeerConnection:
    """A channel and its running calls. Closing a grpc channel does not end streams that no task awaits."""

    def __init__(self, channel: aio.Channel) -> None:
        self.channel = channel
        self.redial_at = 0.0
        self._calls: set[Any] = set()
        self._call_ended = asyncio.Event()

    def track(self, call: Any) -> Any:
        """Note a stream that has just been started on the channel, and return it."""
        self._calls.add(call)
        call.add_done_callback(self._forget)
        return call

    @contextmanager
    def tracking(self, call: Any) -> Iterator[None]:
        """Note a call during the block. A callback would form a cycle with it, and so keep its reply in memory."""
        self._calls.add(call)
        try:
            yield
        finally:
            self._forget(call)

    def _forget(self, call: Any) -> None:
        self._calls.discard(call)
        self._call_ended.set()

    async def connects(self) -> bool:
        """Resolve the name and connect. Return whether that succeeds at the first attempt."""
        with suppress(TimeoutError):
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                state = self.channel.get_state(try_to_connect=True)
                while state in (ChannelConnectivity.IDLE, ChannelConnectivity.CONNECTING):
                    await self.channel.wait_for_state_change(state)
                    state = self.channel.get_state(try_to_connect=True)
                return state is ChannelConnectivity.READY
        return False

    async def drain(self) -> None:
        """Return once no call runs."""
        while self._calls:
            self._call_ended.clear()
            await self._call_ended.wait()

    async def close(self) -> None:
        """End all calls, and close the channel."""
        for call in list(self._calls):
            call.cancel()
        await self.channel.close(None)


class Channels:
    """The connections of one transport. `dial` makes a channel, which connects when it is first used."""

    def __init__(self, dial: Callable[[ChannelTarget], aio.Channel]) -> None:
        self._dial = dial
        self._current: dict[ChannelTarget, PeerConnection] = {}
        self._open: set[PeerConnection] = set()  # also those that are being dialled, or were replaced
        self._tasks = HandlerTasks()

    def get(self, target: ChannelTarget) -> PeerConnection:
        """Return the connection for new calls to the target."""
        if target not in self._current:
            self._current[target] = self._connect(target)
        return self._current[target]

    def redial(self, target: ChannelTarget) -> None:
        """Resolve the target's name again in the background. An IP address needs nothing."""
        current, now = self._current.get(target), asyncio.get_running_loop().time()
        if current is not None and now >= current.redial_at and _has_name(target.address):
            current.redial_at = now + REDIAL_INTERVAL_S
            self._tasks.start(self._replace(target, current))

    def renew_all(self, grace_s: float) -> None:
        """Give later calls new connections, and end the present ones after `grace_s`."""
        self._current.clear()
        for connection in self._open:
            self._tasks.start(self._retire(connection, grace_s))

    async def close(self) -> None:
        """End all calls and connections."""
        self._current.clear()
        await self._tasks.cancel()
        while self._open:
            await self._open.pop().close()

    def _connect(self, target: ChannelTarget) -> PeerConnection:
        connection = PeerConnection(self._dial(target))
        self._open.add(connection)
        return connection

    async def _replace(self, target: ChannelTarget, old: PeerConnection) -> None:
        new = self._connect(target)
        with suppress(aio.UsageError):  # `renew_all` has closed it
            if await new.connects() and self._current.get(target) is old:
                new.redial_at = old.redial_at
                self._current[target] = new
                await self._retire(old)
            else:
                await self._retire(new)

    async def _retire(self, connection: PeerConnection, grace_s: float | None = None) -> None:
        with suppress(TimeoutError):
            await asyncio.wait_for(connection.drain(), grace_s)
        await connection.close()
        self._open.discard(connection)


def _has_name(address: str) -> bool:
    try:
        ipaddress.ip_address(address.rpartition(":")[0].strip("[]"))
    except ValueError:
        return True
    return False
