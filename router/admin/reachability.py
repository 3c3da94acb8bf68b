"""Whether a router reaches any storage node, for the health checks of load balancers and for the status.

The probe is a call that a node answers without work, outside the request queues. So a slow node counts as reached.
Probes run only while something checks.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from math import inf
from typing import Final

from trizone.cluster.catalog.topology import NodePlace, Topology
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.running_time import RunningTime
from trizone.cluster.runtime.tasks import start, stop, unwrap

SILENCE_SECONDS: Final = 5.0
"""How long all nodes must be silent. A refused connection counts at once."""
PROBE_SECONDS: Final = 1.0
"""The least time between two probes."""
STALE_SECONDS: Final = 60.0
"""A check gets the last result at once, unless that is older than this."""
_STEP_SECONDS: Final = 0.5
_METHOD: Final = "Node/Catalog"  # without a cluster id, its reply is empty


class Reachability:
    """Probes all nodes of the catalog at once, and stops at the first reply."""

    def __init__(
        self, transport: Transport, topology: Callable[[], Topology], clock: Clock, timer_scale: float = 1.0
    ) -> None:
        self._silence_s = SILENCE_SECONDS * timer_scale
        self._transport = transport
        self._topology = topology
        self._clock = clock
        self._reached = False
        self._known_at = -inf
        self._probe: asyncio.Task[Exception | None] | None = None

    async def problem(self) -> str:
        """Return why this router cannot serve, or "" if it can. Start a new probe if one is due."""
        age = self._clock.boottime() - self._known_at
        if self._probe is None or (self._probe.done() and age >= PROBE_SECONDS):
            self._probe = start(self._update)
        if age > STALE_SECONDS:
            await asyncio.shield(self._probe)
        return "" if self._reached else "no storage node answers"

    async def close(self) -> None:
        """End a probe that is under way."""
        if self._probe is not None:
            await stop(self._probe)

    async def _update(self) -> None:
        self._reached = await self._any_answers()
        self._known_at = self._clock.boottime()

    async def _any_answers(self) -> bool:
        calls = {start(partial(self._answers, node)) for node in self._topology().nodes.values()}
        # This clock leaves out the router's own stalls, which must not count as the nodes' silence.
        time = RunningTime(self._clock, 2 * _STEP_SECONDS)
        until = time.now() + self._silence_s
        try:
            while calls and time.now() < until:
                done, calls = await asyncio.wait(calls, timeout=_STEP_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                if any(unwrap(call.result()) for call in done):
                    return True
            return False
        finally:
            await stop(*calls)

    async def _answers(self, node: NodePlace) -> bool:
        try:
            await self._transport.call(node.address, _METHOD, b"", STALE_SECONDS, Envelope(node.id))
        except TransportError, OSError:
            return False
        return True
