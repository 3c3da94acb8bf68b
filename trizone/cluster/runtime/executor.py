"""The interface through which services run blocking work outside the event loop."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread
from typing import Any, Protocol


class BlockingExecutor(Protocol):
    """Runs blocking functions away from the event loop."""

    async def run[T](self, function: Callable[[], T]) -> T:
        """The function's result, or its exception."""
        ...

    def close(self) -> None:
        """Wait for running calls and reject new ones."""
        ...


class InlineExecutor:
    """Runs functions on the event loop. For writes without a sync, which take less time than the way to a thread."""

    async def run[T](self, function: Callable[[], T]) -> T:
        """Run `function` once the callbacks that are due have run, so that their messages leave first."""
        await asyncio.sleep(0)
        return function()

    def close(self) -> None:
        """No call is running."""


class LoopThreads:
    """Runs functions in the event loop's own threads, which start when they are first needed."""

    async def run[T](self, function: Callable[[], T]) -> T:
        """Run `function` in a thread."""
        return await asyncio.to_thread(function)

    def close(self) -> None:
        """The threads end with their loop."""


class ThreadExecutor:
    """Runs blocking functions in a pool of threads. One thread gives strict order.

    `run_in_executor` with a `ThreadPoolExecutor` needs two futures, a lock and three conditions per call. That overhead
    matters: every write waits for two calls, the log flushes of its leader and of a follower.
    """

    def __init__(self, name: str, threads: int = 1) -> None:
        self._calls: SimpleQueue[tuple[Callable[[], Any], asyncio.Future[Any]] | None] = SimpleQueue()
        self._threads = [Thread(target=self._work, name=f"{name}_{at}", daemon=True) for at in range(threads)]
        self._closed = False
        for thread in self._threads:
            thread.start()

    async def run[T](self, function: Callable[[], T]) -> T:
        """Run `function` in the pool. Raises RuntimeError when it is closed."""
        if self._closed:
            raise RuntimeError("the threads have ended")
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._calls.put((function, future))
        return await future

    def close(self) -> None:
        """Wait for running calls and reject new ones."""
        self._closed = True
        for _ in self._threads:
            self._calls.put(None)
        for thread in self._threads:
            thread.join()

    def _work(self) -> None:
        while (call := self._calls.get()) is not None:
            function, future = call
            if not future.cancelled():  # skip a call that was cancelled before it started
                _run(function, future)
            del call, function, future  # an idle thread keeps nothing alive


def _run(function: Callable[[], Any], future: asyncio.Future[Any]) -> None:
    result, error = None, None
    try:
        result = function()
    except BaseException as raised:  # raised again in the caller
        error = raised
    with suppress(RuntimeError):  # the loop has ended
        future.get_loop().call_soon_threadsafe(_settle, future, result, error)


def _settle(future: asyncio.Future[Any], result: Any, error: BaseException | None) -> None:
    if future.cancelled():
        return
    if error is None:
        future.set_result(result)
    else:
        future.set_exception(error)
