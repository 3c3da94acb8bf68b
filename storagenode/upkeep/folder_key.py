"""Gives the folder of an existing node its key, once no release can return that would not unlock it."""

import asyncio
from typing import Final

from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.folder_upkeep import begin_while_serving, keep_key
from trizone.cluster.features import Feature
from trizone.cluster.runtime.random_source import RandomSource
from trizone.storagenode.replicas.node_parts import NodeParts

CHECK_SECONDS: Final = 0.2


async def get_folder_key(parts: NodeParts, random: RandomSource) -> None:
    """Get the folder a key and keep it, or return if it needs none. `encrypting.py` rewrites the files."""
    plain, executor = parts.plain, parts.executor
    while plain.folder is not None and plain.folder_state is FolderState.WAITING:
        is_allowed = parts.topology().required_level >= Feature.ENCRYPTED_FOLDERS
        if is_allowed and await executor.run(parts.guard.set_lockable):
            await begin_while_serving(plain.folder, random, executor)
            if plain.found():
                await executor.run(plain.remove_marker)
        else:
            await asyncio.sleep(CHECK_SECONDS)
    if plain.folder is not None:
        await keep_key(plain.folder, executor)
