"""Unlocks a service's data folder at its start, and gives a new folder its key."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from trizone.cluster.encryption.folder_encryption import FolderEncryption, FolderLockedError
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.folder_upkeep import warn_of
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.monitoring.status_server import StatusServer
from trizone.cluster.monitoring.telemetry import process_registry
from trizone.cluster.process import StartError
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.random_source import SystemRandom

WAIT_INTERVAL_S: Final = 1.0
"""Between two questions to the key service, while the start waits for it."""

_log = logging.getLogger(__name__)


async def open_folder(
    folder: FolderEncryption, metrics_listen: str, report: Callable[[str], Awaitable[None]], *, is_new: bool
) -> None:
    """Unlock the folder, and give a new one its key. Raises StartError, and OSError when the port is taken.

    While that waits for the key service, the log, /readyz and `report` get the reason.
    """
    status = StatusServer(process_registry(), lambda: False)
    try:
        while reason := await _try_to_open(folder, is_new=is_new):
            if not status.address:
                await status.start(metrics_listen)
                _log.warning("%s", reason)
            status.unready_reason = reason
            await report(reason)
            await asyncio.sleep(WAIT_INTERVAL_S)
    except FolderLockedError as error:
        await report(str(error))
        raise StartError(str(error)) from error
    finally:
        await status.stop()


async def _try_to_open(folder: FolderEncryption, *, is_new: bool) -> str:
    """Return why the start must wait, or "". Raises FolderLockedError."""
    try:
        await folder.unlock()
        with suppress(OSError):
            folder.repair_key()
        if is_new and folder.state is FolderState.WAITING:
            try:
                await folder.begin(SystemRandom(), InlineExecutor())
            except (KeyRefusedError, OSError) as error:  # such a process has always started
                warn_of(folder, error)
    except (KeyRefusedError, KeyUnreachableError) as error:
        return f"The process waits for the key service, to unlock its data directory {folder.folder}: {error}"
    except OSError as error:
        raise FolderLockedError(f"The data directory {folder.folder} cannot be unlocked: {error}.") from error
    return ""
