"""Full and failing disks under LMDB's files and auto-admin's state, and faults that wait for a rare call to a disk.

Nearly all calls append to the log or apply entries, so a fault at a random moment seldom meets a repair or a start. An
*aimed* fault tells calls apart by their stacks, and strikes those that it has seen least.
"""

import os
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from errno import EIO, ENOSPC
from functools import partial
from typing import Final

from tests.simulation.faults.storm import Fault, Storm
from tests.simulation.harness.cluster import Member, NodeMember
from tests.simulation.swarm.disk_calls import STATE, STORES, DiskCall, DiskCalls

NEED_SPACE: Final = ("commit", "write", "allocate", "create", "rename")
AIMED_SHARE: Final = 0.08
"""The chance to strike a stack at its first call. A repair makes some dozen different ones."""
FOCUSED_SHARE: Final = 0.25
SPARED_SHARE: Final = 0.015
"""For starts, and calls outside the focus. They must mostly succeed, or nothing else happens."""


class DiskErrors:
    """`kinds` are faults for a storm. Aimed ones prefer stacks with `focus` in a module's or function's name."""

    def __init__(self, storm: Storm, calls: DiskCalls, focus: str) -> None:
        self._focus = focus
        self._storm, self._hooks = storm, calls.hooks
        self._random = storm.cluster.random("disk errors")
        self._seen: Counter[tuple[object, ...]] = Counter()
        self.kinds: dict[str, Fault] = {
            "full stores": self._full_stores,
            "failing stores": lambda _: self._fail_for_a_while([storm.node()], STORES, EIO),
            "full or failing auto-admin": self._failing_admins,
            "aimed EIO": partial(self._aim, partial(self._fail, EIO)),
            "aimed ENOSPC": partial(self._aim, self._fill),
            "aimed crash": partial(self._aim, self._crash),
            "aimed stop": self.aimed(_stop),
        }

    def aimed(self, fault: Callable[[Storm, Member], None]) -> Fault:
        """Return a kind of fault that does `fault` to a machine just after a rare call."""

        async def strike(machine: Member) -> None:
            fault(self._storm, machine)

        return partial(self._aim, lambda call: self._storm.cluster.start_work(strike(call.machine)))

    async def _full_stores(self, storm: Storm) -> None:
        """Either the volume is full, or the stores meet a quota that its free space does not show."""
        nodes = self._random.sample(storm.cluster.nodes, self._random.choice((1, 1, 2, 3)))
        filled = [node.disk for node in nodes if self._random.random() < 0.5]
        for disk in filled:
            disk.fill(0)
        await self._fail_for_a_while(nodes, STORES, ENOSPC)
        for disk in filled:
            disk.capacity = None

    async def _failing_admins(self, storm: Storm) -> None:
        admins = storm.cluster.auto_admins
        machines = self._random.choice(([storm.cluster.auto_admin], [self._random.choice(admins)], admins))
        await self._fail_for_a_while(machines, STATE, self._random.choice((EIO, ENOSPC)))

    async def _fail_for_a_while(self, machines: list[Member], target: str, code: int) -> None:
        def hook(call: DiskCall) -> None:
            if call.machine in machines and call.target == target:
                self._fail(code, call)

        self._hooks.append(hook)
        await self._storm.last(0.05, self._random.choice((0.3, 2.0)))
        self._hooks.remove(hook)

    async def _aim(self, strike: Callable[[DiskCall], None], storm: Storm) -> None:
        def hook(call: DiskCall) -> None:
            stack = tuple(_product_stack())
            place = strike, call.machine, stack
            self._seen[place] += 1
            if not storm.over and self._random.random() < self._share(call.machine, stack) / self._seen[place]:
                storm.cluster.trace.note(f"aimed at {call.machine.name}: {' < '.join(name for name, _ in stack)}")
                strike(call)

        self._hooks.append(hook)
        await storm.last(1.0, 3.0)
        self._hooks.remove(hook)

    def _share(self, machine: Member, stack: tuple[tuple[str, int], ...]) -> float:
        if isinstance(machine, NodeMember) and not machine.node.address:
            return SPARED_SHARE
        if not self._focus:
            return AIMED_SHARE
        return FOCUSED_SHARE if any(self._focus in name for name, _ in stack) else SPARED_SHARE

    def _fail(self, code: int, call: DiskCall) -> None:
        if self._storm.over or (code == ENOSPC and call.operation not in NEED_SPACE):
            return
        if isinstance(call.machine, NodeMember):
            call.machine.disk_fails |= code == EIO
            call.machine.met_quota |= code == ENOSPC
        self._storm.cluster.totals[f"failed calls to {call.target}"] += 1
        self._storm.cluster.trace.note(f"{call.machine.name} fails to {call.operation} {call.target}: errno {code}")
        raise OSError(code, os.strerror(code))

    def _fill(self, call: DiskCall) -> None:
        if self._random.random() < 0.5:
            self._storm.cluster.start_work(self._fail_for_a_while([call.machine], call.target, ENOSPC))
        self._fail(ENOSPC, call)

    def _crash(self, call: DiskCall) -> None:
        self._storm.cluster.start_work(call.machine.crash(power_lost=self._random.random() < 0.5))


def _stop(_storm: Storm, machine: Member) -> None:
    if isinstance(machine, NodeMember):
        machine.stop_cleanly()


def _product_stack() -> Iterator[tuple[str, int]]:
    """Yield the functions and lines that lead here. Blocking work has no thread, so its callers are among them."""
    frame = sys._getframe()
    while frame is not None and (module := frame.f_globals["__name__"]) != "asyncio.events":
        if module.startswith("trizone."):
            yield f"{module.split('.', 2)[-1]}.{frame.f_code.co_name}", frame.f_lineno
        frame = frame.f_back
