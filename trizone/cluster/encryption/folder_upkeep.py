"""Gives the folder of a running process its key, and keeps that key's files whole."""

import asyncio
import logging
from typing import Final

from trizone.cluster.encryption.folder_encryption import FolderEncryption
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.random_source import RandomSource

RETRY_INTERVAL_S: Final = 30.0
"""Between two tries to get a key."""
REPAIR_INTERVAL_S: Final = 5.0

_log = logging.getLogger(__name__)


async def begin_while_serving(folder: FolderEncryption, random: RandomSource, executor: BlockingExecutor) -> None:
    """Return once the folder is no longer WAITING for its key."""
    while folder.state is FolderState.WAITING:
        try:
            await folder.begin(random, executor)
            _log.info("the kernel now encrypts new files in %s, and older ones are rewritten", folder.folder)
        except (KeyRefusedError, KeyUnreachableError, OSError) as error:
            warn_of(folder, error)
            await asyncio.sleep(RETRY_INTERVAL_S)


async def keep_key(folder: FolderEncryption, executor: BlockingExecutor) -> None:
    """Repair the files of the folder's key, if it has one, until cancelled. After a reboot that would be too late."""
    while folder.has_key:
        await asyncio.sleep(REPAIR_INTERVAL_S)
        try:
            await executor.run(folder.repair_key)
        except OSError as error:
            _log.error("the key of %s cannot be written again, so a reboot may lose it: %s", folder.folder, error)


def warn_of(folder: FolderEncryption, error: Exception) -> None:
    """Log why a folder stays without a key."""
    _log.warning("%s gets no key of its own yet, so its files show the keys of items: %s", folder.folder, error)
