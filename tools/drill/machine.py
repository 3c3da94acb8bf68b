"""Watches whether the machine has enough CPU for the drill's cluster."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from trizone.cluster.impairments import Shortage
from trizone.errors import ClientError, CommandError
from trizone.scenario.threads import RepeatingThread
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.terminal.text import counted

INTERVAL_S = 2.0
LOAD_PER_CORE_MAX = 4.0


class MachineTooBusyError(CommandError):
    """The cluster does not work well even without a fault, so a verdict would say nothing about it."""


class MachineWatch:
    """Collects the signs of a shortage of CPU. `silence` says who has missed the last two statuses, if anybody."""

    def __init__(self, status: Callable[[], Status]) -> None:
        self._status = status
        self._short_nodes: dict[str, str] = {}
        self._silent: set[str] = set()
        self._load = 0.0
        self.silence = ""

    @contextmanager
    def running(self) -> Iterator[None]:
        """Observe in the background during the block."""
        thread = RepeatingThread(self.observe, INTERVAL_S)
        try:
            yield
        finally:
            thread.stop()

    def observe(self) -> None:
        """Read the status, and the load average, because a starved node may be unable to report."""
        self._load = max(self._load, os.getloadavg()[0])
        try:
            status = self._status()
        except ClientError:
            silent = {"the router"}
        else:
            silent = {each.name for each in status.processes if each.address in status.silent}
            short = {each.node: each.detail for each in status.shortages if each.resource == Shortage.CPU}
            self._short_nodes = short | self._short_nodes
        lasting, self._silent = silent & self._silent, silent
        self.silence = f"{min(lasting)} does not answer" if lasting else ""

    @property
    def shortage(self) -> str:
        """A sentence on the shortage of CPU so far, or "" if there was no sign of one."""
        if nodes := self._short_nodes:
            return f"CPU was short on {counted(len(nodes), 'node')} ({min(nodes)}: {nodes[min(nodes)]})."
        cores = os.cpu_count() or 1
        if self._load > LOAD_PER_CORE_MAX * cores:
            return f"CPU was probably short: the load average reached {self._load:.0f} on {counted(cores, 'core')}."
        return ""

    def require_calm(self, problem: str = "") -> None:
        """Raise MachineTooBusyError if the caller has found a `problem`, or a process is silent."""
        if problem := problem or self.silence:
            cause = self.shortage or "No node has reported a shortage of CPU, so check the disk and the logs too."
            raise MachineTooBusyError(
                f"The drill stops, because this machine is too busy: before any fault, {problem}. {cause} "
                "End other work, or give Docker more cores, and try again."
            )
