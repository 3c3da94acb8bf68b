"""Chooses the size of the log's next segment, so that a small cluster takes little disk. Pure.

The log holds at least the writes of the last `log_keep_seconds`, so its size stands for its rate. The stores count too,
since a spare segment is the room for deletes on a full disk, and much data may need many of them.
"""

from typing import Final

from trizone.cluster.settings import FIRST_LOG_SEGMENT_BYTES

LOG_SHARE: Final = 2
STORES_SHARE: Final = 16


def segment_bytes_for(log_bytes: int, stored_bytes: int, bytes_max: int) -> int:
    """Return the size for a node whose full segments and stores have so many bytes.

    Up to `bytes_max` it is a power of two, so that a trimmed segment often fits again.
    """
    wanted = max(FIRST_LOG_SEGMENT_BYTES, log_bytes // LOG_SHARE, stored_bytes // STORES_SHARE)
    return bytes_max if wanted >= bytes_max else 1 << (wanted.bit_length() - 1)
