"""Enforces the fault slow-disk on one storage node, below everything that measures the disk.

A durable node's syncs wait on their own threads. An ephemeral node has neither syncs nor a thread for its log, so there
each flush waits on the event loop.
"""

import asyncio
import threading
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.local_disk import LocalDisk, LocalFile

POLL_INTERVAL_S: Final = 0.05
BLOCKED_POLLS_MAX: Final = 60
"""3 s, which is longer than any stall of the fault slow-node."""


class SyncDelay:
    """How much longer each sync takes. Create it on the node's event loop.

    A fault ends through that loop, so the delay never holds the loop for good: it spares a sync on the loop's own
    thread, and lets another one go on once the loop is blocked, since the loop may wait for a lock of that thread.
    """

    def __init__(self, clock: Clock, *, is_allowed: bool) -> None:
        self.seconds = 0.0
        """Infinity lets syncs hang. A change also applies to those that wait already."""
        self._clock = clock
        self._is_allowed = is_allowed
        self._loop = asyncio.get_running_loop()
        self._loop_thread = threading.get_ident()
        self._closed = threading.Event()

    def disk(self) -> LocalDisk:
        """Return the disk for a durable node. Where faults are not allowed, it is the plain one."""
        return _SlowDisk(self) if self._is_allowed else LocalDisk()

    def inline_executor(self) -> InlineExecutor:
        """Return the executor for an ephemeral node's log. Where faults are not allowed, it is the plain one."""
        return _SlowInlineExecutor(self) if self._is_allowed else InlineExecutor()

    def close(self) -> None:
        """End the delay for good, so that the node can stop."""
        self._closed.set()

    def block(self) -> None:
        """Hold the calling thread for the delay."""
        if not self.seconds or threading.get_ident() == self._loop_thread:
            return
        # Each poll asks the loop to set an event. If it fails to do so many times in a row, it counts as blocked.
        began, loop_has_run, blocked_polls = self._clock.boottime(), threading.Event(), 0
        while (pause_s := self._next_pause_s(began)) > 0 and blocked_polls < BLOCKED_POLLS_MAX:
            self._loop.call_soon_threadsafe(loop_has_run.set)
            self._closed.wait(pause_s)
            blocked_polls = 0 if loop_has_run.is_set() else blocked_polls + 1
            loop_has_run.clear()

    async def wait(self) -> None:
        """Hold the calling task for the delay."""
        began = self._clock.boottime()
        while (pause_s := self._next_pause_s(began)) > 0:  # noqa: ASYNC110 (`seconds` may change at any time)
            await asyncio.sleep(pause_s)

    def _next_pause_s(self, began: float) -> float:
        left_s = 0.0 if self._closed.is_set() else began + self.seconds - self._clock.boottime()
        return min(left_s, POLL_INTERVAL_S)


class _SlowFile(LocalFile):
    def __init__(self, delay: SyncDelay, descriptor: int) -> None:
        super().__init__(descriptor)
        self._delay = delay

    def sync(self) -> None:
        self._delay.block()
        super().sync()


class _SlowDisk(LocalDisk):
    def __init__(self, delay: SyncDelay) -> None:
        self._delay = delay
        self._file = partial(_SlowFile, delay)  # `LocalDisk.open` wraps each descriptor with this

    def sync_directory(self, path: str) -> None:
        self._delay.block()
        super().sync_directory(path)


class _SlowInlineExecutor(InlineExecutor):
    def __init__(self, delay: SyncDelay) -> None:
        self._delay = delay

    async def run[T](self, function: Callable[[], T]) -> T:
        await asyncio.sleep(0)  # as in the base class, callbacks that are due run first
        if self._delay.seconds:
            await self._delay.wait()
        return function()
