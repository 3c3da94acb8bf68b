"""Sends a file's unsynced pages to the disk ahead of its sync: a few at once, and many in slices.

A sync queues all of them at once, and so does the kernel when they are old. The log's next sync waits behind them: for
200 ms behind 100 MB.
"""

import ctypes
import errno
import math
import os
from typing import Final

from trizone.cluster.system.kernel import c_function

SLICE_BYTES: Final = 512 << 10
SLICES_MAX: Final = 128
"""Slices grow beyond this number, because after each one the thread may wait 5 ms for the interpreter's lock."""
_WRITE_AND_WAIT: Final = 7
"""All three flags of sync_file_range(2)."""
_UNSUPPORTED: Final = (errno.ENOSYS, errno.EPERM, errno.EINVAL, errno.ESPIPE, errno.EOPNOTSUPP)

_sync_file_range = c_function("sync_file_range")


def write_back(descriptor: int, start: int, end: int, *, at_once: bool = False) -> None:
    """Write the pages from `start` to `end`, if the system can. This blocks, and makes nothing durable.

    Treat an OSError as that of a sync, because the sync that follows would not report it again.
    """
    if _sync_file_range is None:
        return
    step = max(SLICE_BYTES, math.ceil((end - start) / (1 if at_once else SLICES_MAX)))
    for offset in range(start, end, step):
        length = min(step, end - offset)
        if _sync_file_range(descriptor, ctypes.c_int64(offset), ctypes.c_int64(length), _WRITE_AND_WAIT):
            code = ctypes.get_errno()
            if code in _UNSUPPORTED:
                return
            raise OSError(code, os.strerror(code))
