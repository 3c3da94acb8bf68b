"""Calls that may hang. Unlike those of `asyncio.to_thread`, their threads hold up neither a loop's end nor Python's."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

T = TypeVar("T")


def in_daemon_thread(work: Callable[[], T]) -> asyncio.Future[T]:
    """The result of `work`. A cancellation leaves the thread running."""
    done: Future[T] = Future()
    done.set_running_or_notify_cancel()

    def run() -> None:
        try:
            done.set_result(work())
        except BaseException as error:
            done.set_exception(error)

    threading.Thread(target=run, name="trizone-trigger", daemon=True).start()
    return asyncio.wrap_future(done)
