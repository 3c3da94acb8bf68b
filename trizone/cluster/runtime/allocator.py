"""Tunes glibc's malloc in a service's process."""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from trizone.cluster.runtime.cpu import cpu_seconds_of
from trizone.cluster.system.heap import holding_free_blocks, malloc_trim, mallopt

MMAP_BYTES = 2 << 20
TRIM_BYTES = 16 << 20
RELEASE_INTERVAL_S = 30.0
RELEASE_SHARE_MAX = 0.001  # the most of the time that `malloc_trim` may take
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_ARENA_MAX = -1, -3, -8
_DEFAULT_MMAP_BYTES = 128 << 10

_tuned = threading.Event()
_lock = threading.Lock()


def keep_freed_memory() -> None:
    """Make malloc keep up to `TRIM_BYTES` of freed memory, and use mmap only from `MMAP_BYTES` on.

    By default it returns each large message's buffers to the kernel, which clears and maps the pages again; that
    doubled the time of a scan. Only glibc has these settings (mallopt(3)). Larger buffers are rare, and the 2 MB that
    LMDB allocates per environment and barely touches must stay in separate mappings.

    All threads share one heap. With a heap each, every thread would keep the memory of its largest burst, up to
    `TRIM_BYTES`, because `malloc_trim` shortens only the first heap.
    """
    if mallopt is not None:
        mallopt(_M_ARENA_MAX, 1)
        mallopt(_M_MMAP_THRESHOLD, MMAP_BYTES)
        mallopt(_M_TRIM_THRESHOLD, TRIM_BYTES)
        _tuned.set()


def release_freed_memory() -> None:
    """Return the heap's free pages to the kernel, now and at intervals while the event loop runs.

    By itself, malloc returns only the end of the heap, so one live block there would keep the memory of a whole burst.
    A large, fragmented heap can block the loop for 100 ms, so the interval grows with that cost.
    """
    if malloc_trim is not None:
        interval = max(RELEASE_INTERVAL_S, cpu_seconds_of(lambda: malloc_trim(0)) / RELEASE_SHARE_MAX)
        asyncio.get_running_loop().call_later(interval, release_freed_memory)


@contextmanager
def separate_mappings() -> Iterator[None]:
    """Keep large new blocks out of the heap, while an LMDB environment opens.

    If the heap had room for its 2 MB, as after a burst, calloc would clear them, and they would stay resident. A new
    mapping needs no clearing. An environment also allocates 1 MB, which in the heap would leave such room behind.
    """
    if mallopt is None or not _tuned.is_set():
        yield
        return
    with _lock:
        mallopt(_M_MMAP_THRESHOLD, _DEFAULT_MMAP_BYTES)
        try:
            # malloc prefers a free block in the heap to a new mapping, so occupy those meanwhile.
            with holding_free_blocks(MMAP_BYTES):
                yield
        finally:
            mallopt(_M_MMAP_THRESHOLD, MMAP_BYTES)
