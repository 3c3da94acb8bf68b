"""Saves which of a node's replicas are damaged or under repair, so that a restart does not forget it.

`health.py` defines the states. A healthy replica is `WHOLE`, and is left out. The file has a CRC-32, and then a JSON
object with each `ReplicaHealth` by replica id.
"""

import asyncio
import logging
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.replicas.health import WHOLE, ReplicaHealth
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.storage import layout

FILE_NAME: Final = "health"
PAUSE_SECONDS: Final = 0.2
"""The pause between saves. After a power cut, thousands of replicas change their health at nearly the same time."""

_log = logging.getLogger("trizone.storagenode.health_file")  # its released name in JSON logs


class HealthFile:
    """The background writer of the file. `saved` is what the file holds, by replica id."""

    def __init__(self, disk: Disk, folder: str, space: DiskSpace) -> None:
        """Read the file. Blocks. Raises OSError."""
        self._save = partial(save_healths, disk, folder)
        self._space = space
        self._changed = asyncio.Event()
        self._current: dict[int, ReplicaHealth] = {}
        self.saved = load_healths(disk, folder)

    def note(self, replica: int, health: ReplicaHealth) -> None:
        """Save this health soon."""
        if health == self._current.get(replica, WHOLE):
            return
        if health == WHOLE:
            del self._current[replica]
        else:
            self._current[replica] = health
        self._changed.set()

    async def run(self, executor: BlockingExecutor) -> None:
        """Save changes until cancelled. A failed write is repeated."""
        while True:
            while self._current != self.saved:
                with suppress(OSError):
                    healths = dict(self._current)
                    await executor.run(partial(self._space.write_metadata, partial(self._save, healths)))
                    self.saved = healths
                await asyncio.sleep(PAUSE_SECONDS)
            self._changed.clear()
            await self._changed.wait()


def load_healths(disk: Disk, folder: str) -> dict[int, ReplicaHealth]:
    """Return the saved healths by replica id; none if the file is missing or damaged. Blocks. Raises OSError."""
    if (content := read_file(disk, f"{folder}/{FILE_NAME}")) is not None:
        try:
            return msgspec.json.decode(layout.unchecked(content), type=dict[int, ReplicaHealth])
        except StoreBroken, msgspec.DecodeError:
            _log.error("%s/%s is damaged and ignored: the scrub finds damaged replicas again", folder, FILE_NAME)
    return {}


def save_healths(disk: Disk, folder: str, healths: dict[int, ReplicaHealth]) -> None:
    """Durably replace the file. Blocks. Raises OSError."""
    replace_file(disk, folder, FILE_NAME, layout.checked(msgspec.json.encode(healths)))
