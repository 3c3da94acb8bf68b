"""Supervises background tasks, so that none ends unnoticed.

Every loop of a service runs under one of two policies. An `essential` task guards state that an error may have left
half changed, so its failure stops the process. A `restarting` task can begin afresh, so its failure is logged and
counted, and it runs again after a pause. Work whose caller waits for the outcome uses `start` instead.
"""

import asyncio
import contextlib
import logging
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from typing import Any, Final

from trizone.cluster.features import TooOldError
from trizone.dynamo.backoff import Backoff

PAUSE_MIN_S: Final = 0.1
PAUSE_MAX_S: Final = 10.0
"""The pause before a restart doubles up to this. A task that ran for longer begins with the shortest pause again."""

RESTARTS: Final[Counter[str]] = Counter()
"""The failures of restarting tasks in this process, by name."""

_log = logging.getLogger(__name__)


class Tasks:
    """The background tasks of one service, or of one part of it. An owner of essential tasks must await `wait`."""

    def __init__(self) -> None:
        self.error: BaseException | None = None
        """The first failure of an essential task."""
        self._running: dict[asyncio.Task[None], None] = {}  # ordered, to keep the simulation deterministic
        self._cancelled = asyncio.Event()

    def essential(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run `work` as a task.

        If it raises, all tasks are cancelled and `wait` raises. After `cancel` no work begins.
        """
        task = asyncio.create_task(work)
        self._running[task] = None
        task.add_done_callback(self._ended)
        if self._cancelled.is_set():
            task.cancel()
        return task

    def restarting(self, name: str, work: Callable[[], Awaitable[None]]) -> asyncio.Task[None]:
        """Start a task that calls `work` again after each error, until it returns normally.

        `name` labels a metric, so it must not contain an id.
        """
        RESTARTS[name] += 0  # Prometheus's rate() misses the first value of a series
        return self.essential(_restart_on_error(name, work))

    def repeating(
        self, name: str, work: Callable[[], Awaitable[None]], pause_s: Callable[[], float]
    ) -> asyncio.Task[None]:
        """Start a restarting task that calls `work` forever, and sleeps for `pause_s()` after each call."""

        async def repeat() -> None:
            while True:
                await work()
                await asyncio.sleep(pause_s())

        return self.restarting(name, repeat)

    def fail(self, error: BaseException) -> None:
        """Act as if an essential task had raised this error."""
        self.error = self.error or error
        self.cancel()

    def cancel(self) -> None:
        """Cancel all tasks, and those that are started later."""
        if not self._cancelled.is_set():
            self._cancelled.set()
            for task in self._running:
                task.cancel()

    async def stop(self) -> None:
        """Cancel all tasks and wait for them."""
        self.cancel()
        while self._running:
            await asyncio.wait(self._running)

    async def wait(self) -> None:
        """Return once the tasks were cancelled and have ended. Raises the first failure of an essential task."""
        await self._cancelled.wait()
        await self.stop()
        if self.error is not None:
            raise self.error

    def _ended(self, task: asyncio.Task[None]) -> None:
        """Forget a task that has ended. If it raised, log the error and cancel all others."""
        del self._running[task]
        if task.cancelled() or (error := task.exception()) is None:
            return
        if not isinstance(error, TooOldError):  # the process reports that error itself, in one sentence
            _log.error("an essential task failed, so the service stops: %r", error)  # `wait` has the traceback
        self.fail(error)


async def _restart_on_error(name: str, work: Callable[[], Awaitable[None]]) -> None:
    """Call `work` until it returns normally. Log and count each error, and back off before the next call."""
    loop, backoff = asyncio.get_running_loop(), Backoff(PAUSE_MIN_S, PAUSE_MAX_S)
    while True:
        began = loop.time()
        try:
            return await work()
        except Exception:
            if loop.time() - began > PAUSE_MAX_S:
                backoff.reset()
            pause_s = backoff.next()
            RESTARTS[name] += 1
            _log.exception("the task %s failed, and starts again in %.1f s", name, pause_s)
            if (task := asyncio.current_task()) is not None and task.cancelling():
                return None  # it failed while it was being cancelled
        await asyncio.sleep(pause_s)


# --- work whose caller waits for it ---


def start[T](work: Callable[[], Awaitable[T]]) -> asyncio.Task[T | Exception]:
    """Run `work` as a task that returns its exception instead of raising it. Pass the task's result to `unwrap`.

    This keeps expected errors apart from bugs: the simulation counts any task that raises as a bug.
    """

    async def run() -> T | Exception:
        try:
            return await work()
        except Exception as error:
            return error

    return asyncio.create_task(run())


def unwrap[T](result: T | Exception) -> T:
    """Return the value of a task from `start`, or raise its error."""
    if isinstance(result, Exception):
        try:
            raise result
        finally:
            del result  # its traceback holds this frame, and the cycle would keep the callers' data too
    return result


async def stop(*tasks: asyncio.Future[Any]) -> None:
    """Cancel the tasks, wait for them, and discard their results."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


@contextlib.asynccontextmanager
async def read_ahead[T](source: AsyncIterator[T]) -> AsyncIterator[AsyncIterator[T]]:
    """Provide an iterator that fetches the next value of `source` while the caller works on the current one.

    Leaving the context cancels the fetch in progress.
    """
    iterator = _ReadAhead(source)
    try:
        yield iterator
    finally:
        await stop(iterator.pending)


class _ReadAhead[T]:
    """The iterator of `read_ahead`. `pending` is the task that fetches the next value."""

    def __init__(self, source: AsyncIterator[T]) -> None:
        self._source = source
        self.pending = start(self._source.__anext__)

    def __aiter__(self) -> _ReadAhead[T]:
        return self

    async def __anext__(self) -> T:
        value = unwrap(await self.pending)
        self.pending = start(self._source.__anext__)
        return value


class TurnLimit:
    """Lets only `count` tasks proceed per event loop iteration, so that a burst of them holds up nothing else."""

    def __init__(self, count: int) -> None:
        self._free = asyncio.Semaphore(count)

    async def take(self) -> None:
        """Wait for one of the `count` slots. The slot frees itself in the loop's next iteration."""
        await self._free.acquire()
        asyncio.get_running_loop().call_soon(self._free.release)
