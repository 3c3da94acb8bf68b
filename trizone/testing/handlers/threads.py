"""Runs blocking calls that may hang in daemon threads.

Unlike the threads of `asyncio.to_thread`, these delay neither the shutdown of an event loop nor Python's exit.
"""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future


def in_daemon_thread[T](work: Callable[[], T]) -> asyncio.Future[T]:
    """Start `work` in a new thread, and return a future for its result. A cancellation leaves the thread running."""
    done: Future[T] = Future()
    done.set_running_or_notify_cancel()

    def run() -> None:
        try:
            done.set_result(work())
        except BaseException as error:
            done.set_exception(error)

    threading.Thread(target=run, name="trizone-trigger", daemon=True).start()
    return asyncio.wrap_future(done)
