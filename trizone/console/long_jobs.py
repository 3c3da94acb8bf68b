"""Gives jobs that may take minutes threads of their own, so that pages never wait for them."""

import asyncio
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Final

JOBS_MAX: Final = 4
"""For all users together. They share one core with the pages."""
_THREADS: Final = ThreadPoolExecutor(JOBS_MAX, "long-job")
_PLACES: Final = threading.Semaphore(JOBS_MAX)


async def run_long_job[T](job: Callable[[], T]) -> T:
    """Run the blocking `job` and return its result. Raises ValueError instead if too many are running."""
    _take_place()
    future = _THREADS.submit(job)
    future.add_done_callback(lambda _: _PLACES.release())  # a cancelled caller leaves the thread running
    return await asyncio.wrap_future(future)


@contextmanager
def counted_as_long_job() -> Iterator[None]:
    """Count the block towards `JOBS_MAX`, for work that needs no thread. Raises ValueError if too many are running."""
    _take_place()
    try:
        yield
    finally:
        _PLACES.release()


def _take_place() -> None:
    if not _PLACES.acquire(blocking=False):
        raise ValueError(
            f"The console is already reading, emptying or filling {JOBS_MAX} tables; try again when one is done."
        )
