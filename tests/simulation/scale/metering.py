"""Counts the messages, bytes and real CPU of each simulated process."""

import asyncio
from collections import defaultdict
from dataclasses import dataclass
from random import Random
from time import thread_time
from types import SimpleNamespace

from tests.simulation.harness.network import SimulatedNetwork
from tests.support.simulated.process import Process, current_process
from tests.support.simulated.virtual_loop import VirtualLoop


@dataclass
class Cost:
    """Messages and bytes count in both directions. `catalog_bytes` are those of sessions and watches."""

    messages: int = 0
    bytes: int = 0
    catalog_bytes: int = 0
    cpu_s: float = 0.0
    longest_step_s: float = 0.0


class MeteredNetwork(SimulatedNetwork):
    """Adds each message to the costs of both machines."""

    def __init__(self, random: Random, costs: defaultdict[str, Cost]) -> None:
        super().__init__(random)
        self._costs = costs

    def sent(self, source: str, target: str, method: str, content: bytes, *, lost: bool) -> None:
        super().sent(source, target, method, content, lost=lost)
        for cost in (self._costs[source], self._costs[target]):
            cost.messages += 1
            cost.bytes += len(content)
        if source.startswith("auto-admin") and method in ("Node/Session", "Admin/Watch"):
            self._costs[target].catalog_bytes += len(content)


class MeteredLoop(VirtualLoop):
    """The CPU of the `charged` processes passes as their virtual time, as if each had one core of this machine.

    So they can fall behind and miss their timers, but a run no longer repeats from its seed.
    """

    def __init__(self, costs: defaultdict[str, Cost]) -> None:
        self.charged: set[str] = set()
        self._costs = costs
        self._began = 0.0
        super().__init__()

    def time(self) -> float:
        return super().time() + (self._began and thread_time() - self._began)

    def on_thread(self, function):
        """Call `function`, whose CPU counts but does not hold up its process."""
        began = thread_time()
        try:
            return function()
        finally:
            if self._began:
                self._began += (spent := thread_time() - began)
                self._costs[current_process().name].cpu_s += spent

    def _run_as(self, process: Process, handle: asyncio.Handle) -> bool:
        if process.name not in self.charged or not process.runs:
            return super()._run_as(process, handle)

        def run() -> None:
            self._began = thread_time()
            handle._run()
            self._worked, self._began = thread_time() - self._began, 0.0
            cost = self._costs[process.name]
            cost.cpu_s += self._worked
            cost.longest_step_s = max(cost.longest_step_s, self._worked)

        return super()._run_as(process, SimpleNamespace(_run=run))
