"""Receives the injected faults from auto-admin's fault controller, and puts them into effect in this process.

Each process has one agent. It enforces wrong clocks itself, and network faults through `GatedTransport`, and
passes every new state to a listener for the other kinds. When the connection to the controller
(autoadmin/fault_controller.py) ends, all faults end in this process.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from typing import Final

import msgspec

from trizone.cluster.faults import messages
from trizone.cluster.faults.messages import CountHit, FaultAction, FaultState, NodeLocation
from trizone.cluster.faults.model import FaultError, FaultStatus
from trizone.cluster.faults.network import GatedTransport
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.security.access import AUTO_ADMIN, REPLICATOR, ROUTER
from trizone.cluster.settings import AutoAdminSettings, ReplicatorSettings, RouterSettings, StorageNodeSettings
from trizone.cluster.timekeeping.keeper import TimeKeeper

RECONNECT_INTERVAL_S: Final = 0.25
START_TIMEOUT_S: Final = 2.0
_ROLES: Final = {RouterSettings: ROUTER, ReplicatorSettings: REPLICATOR, AutoAdminSettings: AUTO_ADMIN}


class FaultAgent:
    """One process's connection to the fault controller.

    The process must use the attribute `transport` for all its other traffic, so that network faults apply to it. The
    agent's own connection bypasses them, or else a fault could block the message that ends it.
    """

    def __init__(
        self,
        settings: RouterSettings | StorageNodeSettings | ReplicatorSettings | AutoAdminSettings,
        transport: Transport,
    ) -> None:
        location = NodeLocation()
        if isinstance(settings, StorageNodeSettings):
            location = NodeLocation(settings.name, settings.zone)
        members = (
            (settings.listen, *settings.peers) if isinstance(settings, AutoAdminSettings) else settings.auto_admins
        )
        # Whether the settings permit faults. If not, `start` does nothing and `transport` is not wrapped.
        self.allowed = settings.faults == "on" and bool(members)
        self._name = location.name or _ROLES[type(settings)]
        self._cluster_id = settings.cluster_id
        # All processes use the auto-admin member with the lowest address, whether it leads or not.
        self._controller = min(members, default="")
        self._direct = transport
        self._gated = GatedTransport(transport, location)
        self.transport: Transport = self._gated if self.allowed else transport
        self._state = FaultState()
        self._listener: Callable[[FaultState], Awaitable[None]] | None = None
        self._time_keeper: TimeKeeper  # from `start` on
        self._first_attempt_done = asyncio.Event()
        self._applied = asyncio.Event()
        self._tasks = Tasks()

    async def start(
        self, time_keeper: TimeKeeper, listener: Callable[[FaultState], Awaitable[None]] | None = None
    ) -> None:
        """Follow the controller in the background. `listener` puts each new state into effect.

        Returns once the first state is applied or the first attempt has failed, but within `START_TIMEOUT_S`.
        """
        if self.allowed:
            self._listener = listener
            self._time_keeper = time_keeper
            self._gated.rename(time_keeper.process)
            self._tasks.repeating("fault_agent", self._follow, lambda: RECONNECT_INTERVAL_S)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._first_attempt_done.wait(), START_TIMEOUT_S)

    async def stop(self) -> None:
        """Stop following the controller, and end the background work of the network faults."""
        await self._tasks.stop()
        await self._gated.stop()

    async def command(self, action: FaultAction, seconds: float) -> list[FaultStatus]:
        """Send a command to the controller with a timeout of `seconds`, and return the faults that it reports.

        Raises FaultError if the controller refuses the command or cannot be reached.
        """
        return (await self._call(action, seconds)).faults

    async def leases(self, seconds: float) -> list[str]:
        """Return the names of the active leases, whose faults end unless a client renews them. Raises FaultError."""
        return (await self._call(messages.ListFaults(), seconds)).leases

    async def catch_up(self, seconds: float) -> None:
        """Wait at most `seconds` until this process has applied the controller's newest state."""
        with suppress(FaultError, TimeoutError):
            async with asyncio.timeout(seconds):
                newest = (await self._call(CountHit([]), seconds)).version  # this counts nothing
                await self.until(lambda state: not 0 < state.version < newest)  # 0: the connection has ended

    async def until(self, condition: Callable[[FaultState], bool]) -> None:
        """Wait until the state in this process meets the condition."""
        while not condition(self._state):
            self._applied.clear()
            await self._applied.wait()

    async def _call(self, action: FaultAction, seconds: float) -> messages.FaultReply:
        message = msgspec.json.encode(messages.FaultCommand(self._cluster_id, action))
        try:
            answer = await self._direct.call(self._controller, messages.COMMAND, message, seconds)
        except TransportError:
            raise FaultError(
                f'The auto-admin at {self._controller} keeps the faults, and it is down or has faults = "off".'
            ) from None
        reply = msgspec.json.decode(answer, type=messages.FaultReply)
        if reply.error:
            raise FaultError(reply.error)
        return reply

    async def _follow(self) -> None:
        """Apply the controller's faults, and end them when the connection ends."""
        try:
            await self._watch()
        except TransportError:
            pass
        except Exception:
            await self._apply(FaultState())
            raise
        await self._apply(FaultState())

    async def _watch(self) -> None:
        """Connect, and then apply and acknowledge each state that the controller sends, until the stream ends."""
        with closing(await self._direct.open_stream(self._controller, messages.WATCH)) as stream:
            hello = messages.AgentHello(self._cluster_id, self._name, self._time_keeper.process)
            await stream.send(msgspec.json.encode(hello))
            while (message := await stream.receive()) is not None:
                await self._apply(msgspec.json.decode(message, type=FaultState))
                await stream.send(b"%d" % self._state.version)

    async def _apply(self, state: FaultState) -> None:
        before, self._state = self._state, state
        if state != before:
            self._gated.apply(state)
            if (faults := state.of_kind("wrong-clock")) != before.of_kind("wrong-clock"):
                offsets = {fault.process: fault.offset for fault in faults}  # the newest fault wins
                # A shift by 0 matters too: services in a single process begin to compare their clocks with it.
                self._time_keeper.shift(offsets.get(self._time_keeper.process) or 0.0)
            if self._listener is not None:
                await self._listener(state)
        self._applied.set()
        self._first_attempt_done.set()
