"""Has the kernel encrypt a member's state, whose catalog holds tables' definitions and the keys at which they split."""

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.autoadmin.consensus.state import LmdbState
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.encryption.folder_encryption import FolderEncryption
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.folder_upkeep import RETRY_INTERVAL_S, begin_while_serving, keep_key
from trizone.cluster.features import Feature
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.random_source import RandomSource

CHECK_SECONDS: Final = 0.2

_log = logging.getLogger(__name__)


async def encrypt_state(
    folder: FolderEncryption,
    store: LmdbState,
    topology: Callable[[], Topology],
    random: RandomSource,
    executor: BlockingExecutor,
) -> None:
    """Get the folder a key once no older release can return, and rewrite a plain state. `executor` writes the store."""
    while folder.state is FolderState.WAITING and topology().required_level < Feature.ENCRYPTED_FOLDERS:  # noqa: ASYNC110
        await asyncio.sleep(CHECK_SECONDS)
    await begin_while_serving(folder, random, executor)
    while folder.state is FolderState.MOVING:
        try:
            if await executor.run(folder.plain_files):
                await executor.run(partial(store.replace_file, folder.rewrite))
                _log.info("the state in %s is now encrypted", folder.folder)
            folder.state = FolderState.ENCRYPTED
        except OSError as error:
            _log.warning("the state in %s cannot be encrypted now: %s", folder.folder, error)
            await asyncio.sleep(RETRY_INTERVAL_S)
    await keep_key(folder, executor)
