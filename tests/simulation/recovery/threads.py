"""Runs a simulated node's blocking work in real threads, and holds one of them in the middle of a call.

The event loop waits for each thread until it ends or reaches the gate, so a run is as repeatable as any simulation. The
held thread keeps its locks and LMDB handles while the loop and later threads go on.
"""

import asyncio
import threading
from concurrent.futures import Future
from contextvars import copy_context
from functools import partial

TIMEOUT_S = 30.0


class Gate:
    """Holds the first worker thread that calls `pass_through` after `arm`, until `open`."""

    def __init__(self):
        self.held = None
        self._is_armed = False
        self._has_settled = threading.Event()
        self._is_open = threading.Event()
        self._opened = asyncio.Event()
        self._loop_thread = threading.current_thread()

    @property
    def is_holding(self):
        return self.held is not None and not self._is_open.is_set()

    def arm(self, executor):
        executor.run = partial(self._run, executor.run)
        self._is_armed = True

    def pass_through(self):
        if self._is_armed and threading.current_thread() is not self._loop_thread:
            self._is_armed = False
            self.held = threading.current_thread()
            self._has_settled.set()
            assert self._is_open.wait(TIMEOUT_S), "the event loop waits for the held thread"

    def open(self, *, waits=True):
        """Let the thread go on. Unless this `waits` for its end, it races with the event loop."""
        self._is_open.set()
        self._opened.set()
        if waits and self.held is not None:
            self.held.join(TIMEOUT_S)

    async def _run(self, run_later, function):
        result = await run_later(partial(self._start, function))
        if not result.done():
            await self._opened.wait()
        return result.result(TIMEOUT_S)

    def _start(self, function):
        result, loop = Future(), asyncio.get_running_loop()
        has_settled = self._has_settled = threading.Event()

        def work():
            asyncio._set_running_loop(loop)  # simulated clocks read its time
            try:
                result.set_result(function())
            except BaseException as error:
                result.set_exception(error)
            has_settled.set()

        threading.Thread(target=copy_context().run, args=(work,), daemon=True).start()
        assert has_settled.wait(TIMEOUT_S), "a thread waits for the held one"
        return result
