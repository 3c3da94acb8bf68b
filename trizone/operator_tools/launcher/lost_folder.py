"""Notices that a launcher's data directory is gone, so that no cluster goes on writing to deleted files."""

import asyncio

from trizone.toolkit.local.data_directory import DataDirectory

CHECK_INTERVAL_S = 1.0
CHECKS = 5
"""How many checks in a row must miss the folder. A shared file system can deny a file for a moment."""


async def wait_until_lost(directory: DataDirectory) -> None:
    """Return once the folder has stayed lost. It counts checks and not time, because the launcher may be suspended."""
    misses = 0
    while misses < CHECKS:
        await asyncio.sleep(CHECK_INTERVAL_S)
        misses = misses + 1 if directory.is_lost() else 0
