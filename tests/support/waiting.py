"""How tests wait for a condition: `eventually` in real time, and `until` in virtual time.

A real timeout only keeps a broken test from hanging. Where a test is about a time limit, it passes a timeout that it
computes from the product's constant, with `allowing`.
"""

import asyncio
import inspect
import time

SCHEDULING_S = 5.0
"""How long a busy machine may keep a process from running."""
_FIRST_PAUSE_S = 0.002


def allowing(limit_s):
    """Return the real timeout for something that the product does within `limit_s`."""
    return limit_s + SCHEDULING_S


def eventually(condition, what="", seen=None, *, timeout=20.0, step=0.02):
    """Call `condition` at least every `step` seconds, and return its first true result.

    After `timeout` seconds, fail with `what` was expected, and with `seen`, in which the condition may keep notes.
    """
    deadline = _Deadline(what or condition, seen, timeout, step)
    while not (result := condition()):
        time.sleep(deadline.pause_after(result))
    return result


async def eventually_async(condition, what="", seen=None, *, timeout=60.0, step=0.05):  # noqa: ASYNC109
    """Wait like `eventually` without blocking the event loop. `condition` may return a coroutine.

    The defaults suit the chaos tests, which poll whole clusters under load.
    """
    deadline = _Deadline(what or condition, seen, timeout, step)
    while not (result := await _evaluate(condition)):  # noqa: ASYNC110
        await asyncio.sleep(deadline.pause_after(result))
    return result


async def until(condition, seconds=30.0, step=0.01):
    """Return whether `condition` comes true within `seconds` of virtual time. It may return a coroutine."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds
    while not await _evaluate(condition):
        if loop.time() >= deadline:
            return False
        await asyncio.sleep(step)
    return True


async def _evaluate(condition):
    result = condition()
    return await result if inspect.iscoroutine(result) else result


class _Deadline:
    """Paces the polls of one wait in real time."""

    def __init__(self, what, seen, timeout, step):
        self._what, self._seen, self._timeout, self._step = what, seen, timeout, step
        self._began = time.monotonic()

    def pause_after(self, result):
        """Return the next pause, which starts short and grows to the step. Fail if the time is up."""
        waited = time.monotonic() - self._began
        if waited >= self._timeout:
            seen = result if self._seen is None else self._seen
            raise AssertionError(f"after {self._timeout:g} s still not: {self._what}; seen: {seen!r}")
        return min(max(waited, _FIRST_PAUSE_S), self._step)
