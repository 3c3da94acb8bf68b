"""Runs the steps of long computations (`steps.py`) in short turns of the event loop.

A computation, such as decoding a large request, is a generator, and a *step* runs it to its next `yield`. A *turn* is
one callback that runs steps for a few milliseconds. In the pause between two turns, other requests are served.
"""

import asyncio
from collections import deque
from typing import Any, Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.steps import Steps

TURN_MIN_S: Final = 0.002
TURN_MAX_S: Final = 0.02
"""A turn is as long as the pause before it, within these bounds, so that a busy router does not starve the steps."""
PAUSE_ITERATIONS: Final = 4
"""The event loop's iterations in a pause. Reading a small request, handling it and sending its call take one each."""
OVERRUN_PAUSE_SHARE: Final = 0.5
"""A turn's time beyond `TURN_MAX_S` adds this share to the pause, so that the requests which it held up can end."""


class StepRunner:
    """Gives a router's long computations their steps in rotation. They share one turn, however many there are."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._waiting: deque[tuple[Steps[Any], asyncio.Future[Any]]] = deque()
        self._is_scheduled = False

    def run[Result](self, steps: Steps[Result]) -> asyncio.Future[Result]:
        """Return the future of the steps' result or exception. Cancelling it drops the remaining steps."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[Result] = loop.create_future()
        self._waiting.append((steps, future))
        if not self._is_scheduled:
            self._is_scheduled = True
            loop.call_soon(self._turn, TURN_MIN_S)
        return future

    async def run_eagerly[Result](self, steps: Steps[Result]) -> Result:
        """Take the first step at once, so that a short computation does not wait, and `run` the others."""
        try:
            next(steps)
        except StopIteration as end:
            result: Result = end.value
            return result
        return await self.run(steps)

    def _turn(self, seconds: float) -> None:
        """Run steps for about `seconds`, and then begin a pause."""
        began = now = self._clock.boottime()
        while self._waiting and now - began < seconds:
            self._step(*self._waiting.popleft())
            now = self._clock.boottime()
        loop = asyncio.get_running_loop()
        overrun_s = now - began - TURN_MAX_S
        if overrun_s > 0:
            loop.call_later(OVERRUN_PAUSE_SHARE * overrun_s, self._pause, now, PAUSE_ITERATIONS)
        else:
            loop.call_soon(self._pause, now, PAUSE_ITERATIONS)

    def _step(self, steps: Steps[Any], future: asyncio.Future[Any]) -> None:
        """Run one step. Resolve the future if that was the last, and otherwise queue the computation again."""
        if future.cancelled():
            return
        try:
            next(steps)
        except StopIteration as end:
            future.set_result(end.value)
        except Exception as error:
            future.set_exception(error)
            del future  # the traceback has this frame, and a cycle would keep the request in memory
        else:
            self._waiting.append((steps, future))

    def _pause(self, began: float, iterations: int) -> None:
        """Let the event loop run `iterations` times, or until `TURN_MAX_S` after `began`. Then take the next turn."""
        paused_s = self._clock.boottime() - began
        if iterations > 1 and paused_s < TURN_MAX_S:
            asyncio.get_running_loop().call_soon(self._pause, began, iterations - 1)
        elif self._waiting:
            self._turn(min(max(paused_s, TURN_MIN_S), TURN_MAX_S))
        else:
            self._is_scheduled = False
