"""Tunes glibc's malloc in a service's process."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from trizone.cluster.runtime.cpu import cpu_seconds_of
from trizone.cluster.system.kernel import malloc_trim, mallopt

MMAP_BYTES = 2 << 20
TRIM_BYTES = 16 << 20
RELEASE_INTERVAL_S = 30.0
RELEASE_SHARE_MAX = 0.001
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3
_DEFAULT_MMAP_BYTES = 128 << 10

_tuned = threading.Event()
_lock = threading.Lock()


def keep_freed_memory() -> None:
    """Make malloc keep up to `TRIM_BYTES` of freed memory, and use mmap only from `MMAP_BYTES` on.

    By default it returns each large message's buffers to the kernel, which clears and maps the pages again; that
    doubled the time of a scan. Only glibc has these settings (mallopt(3)). Larger buffers are rare, and the 2 MB that
    LMDB allocates per environment and barely touches must stay in separate mappings.
    """
    if mallopt is not None:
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
    """Suspend the effect of `keep_freed_memory` on new blocks, while an LMDB environment opens.

    An environment also allocates 1 MB. In the heap, those of closed environments would merge into free space, from
    which calloc would take the next one's 2 MB and clear them, so that they stay resident.
    """
    if mallopt is None or not _tuned.is_set():
        yield
        return
    with _lock:
        mallopt(_M_MMAP_THRESHOLD, _DEFAULT_MMAP_BYTES)
        try:
            yield
        finally:
            mallopt(_M_MMAP_THRESHOLD, MMAP_BYTES)
