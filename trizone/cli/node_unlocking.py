"""`trizone node unlock`: lets other programs read the encrypted files of stopped nodes and auto-admins."""

import argparse
import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from trizone.autoadmin.consensus.state import STATE_FILE
from trizone.cluster.encryption.folder_encryption import FolderEncryption, FolderLockedError
from trizone.cluster.encryption.folder_keys import KEYS_FOLDER
from trizone.cluster.encryption.key_ring import key_service_of
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.file_kinds import is_dir
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.settings import AutoAdminSettings, Settings, SettingsError, StorageNodeSettings
from trizone.errors import CommandError
from trizone.storagenode.space.folder_contents import CONTENTS
from trizone.toolkit.client.located_cluster import settings_in

_CONTENTS: Final = (*CONTENTS, STATE_FILE)


def unlock(arguments: argparse.Namespace) -> None:
    """Unlock all folders of one process, or of a data directory of `trizone up`. One that fails stops no other."""
    failures, folders = [], list(_folders(arguments.data, arguments.config))
    for folder, settings in folders:
        try:
            unlocked_disk(str(folder), settings)
            print(f"{folder} is unlocked until its volume is unmounted.")
        except CommandError as error:
            failures.append(str(error))
    if failures:
        raise CommandError(" ".join(failures), code=1)
    if not folders:
        print("The kernel encrypts no file there, so nothing is locked.")


def unlocked_disk(folder: str, settings: Settings) -> LocalDisk:
    """Unlock a process's folder, and return a disk that creates files as that process would. Raises CommandError."""
    disk = LocalDisk()
    try:
        if _is_encrypted(Path(folder)):
            asyncio.run(_unlock(disk, folder, settings))
    except FolderLockedError as error:
        raise CommandError(str(error), code=1) from None
    except (KeyRefusedError, KeyUnreachableError, SettingsError, OSError) as error:
        raise CommandError(f"{folder} cannot be unlocked: {str(error).rstrip('.')}.", code=1) from None
    return disk


async def _unlock(disk: LocalDisk, folder: str, settings: Settings) -> None:
    service = key_service_of(settings, SystemClock(), SystemRandom())
    try:
        await FolderEncryption(disk, folder, _CONTENTS, service).unlock()
    finally:
        if service is not None:
            await service.aclose()


def _folders(data: Path, files: list[str]) -> Iterator[tuple[Path, Settings]]:
    """Yield each folder that has keys, with the settings of its key service. Raises CommandError."""
    if files:
        kinds: list[type[StorageNodeSettings | AutoAdminSettings]] = [StorageNodeSettings, AutoAdminSettings]
        settings = settings_in(files, kinds)
        if not is_dir(Path(settings.data)):
            raise CommandError(f"There is no data directory {settings.data}.")
        yield from ((folder, settings) for folder in _with_keys(Path(settings.data)))
        return
    configs = sorted([*data.glob("config/auto-admin.toml"), *data.glob("*/config/auto-admin.toml")])  # one per region
    if not configs:
        raise CommandError(f"There is no cluster in {data}; name it with --data, or a process with --config.")
    for config in configs:
        # In a copied or moved directory, the settings still name the former folders until the next start.
        region, settings = config.parents[1], settings_in([str(config)], [AutoAdminSettings], {})
        for process in sorted([*region.glob("auto-admin*/"), *region.glob("nodes/*/")]):
            yield from ((folder, settings) for folder in _with_keys(process))


def _with_keys(directory: Path) -> list[Path]:
    """Return the folders that have keys in a data directory: itself, its slots, and what was set aside in either."""
    inner = [keys.parent for depth in ("*", "*/*") for keys in sorted(directory.glob(f"{depth}/{KEYS_FOLDER}"))]
    return [directory, *inner] if _is_encrypted(directory) else inner


def _is_encrypted(folder: Path) -> bool:
    """Return whether a process's folder has keys, or has files that need the keys which it has lost."""
    return (
        is_dir(folder / KEYS_FOLDER)
        or FolderEncryption(LocalDisk(), str(folder), _CONTENTS, None).has_encrypted_files()
    )
