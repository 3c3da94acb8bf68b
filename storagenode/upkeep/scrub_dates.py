"""Remembers when the scrub last checked each replica, so that a restart does not begin with the same ones again.

The file has a CRC-32, and then a JSON object with each `ScrubDate` by replica id, in the order of the checks. That
order decides whose turn it is, so a clock that jumps affects only the ages.
"""

import logging
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final, NamedTuple

import msgspec

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout

FILE_NAME: Final = "scrubbed"
SAVE_INTERVAL_S: Final = 2.0
"""A node may check thousands of small replicas in this time, which a restart then repeats."""

_log = logging.getLogger(__name__)


class ScrubDate(NamedTuple):
    """When a replica was last checked, or else when the scrub first saw it, in seconds since the epoch."""

    at: float
    is_checked: bool


class ScrubDates:
    """The dates of a node's replicas. Without a `folder`, they stay in memory."""

    def __init__(self, clock: Clock, disk: Disk, executor: BlockingExecutor, folder: str | None) -> None:
        self._clock = clock
        self._disk = disk
        self._executor = executor
        self._folder = folder
        self._dates: dict[int, ScrubDate] = {}
        self._is_saved = True
        self._saved_at = -inf

    async def load(self) -> None:
        """Read the file. If it is damaged or unreadable, all replicas count as new."""
        if self._folder is None:
            return
        path = f"{self._folder}/{FILE_NAME}"
        try:
            if (content := await self._executor.run(partial(read_file, self._disk, path))) is not None:
                self._dates = msgspec.json.decode(layout.unchecked(content), type=dict[int, ScrubDate])
        except (OSError, StoreBroken, msgspec.DecodeError) as error:
            _log.warning("%s is ignored, so the scrub checks all replicas as if they were new: %s", path, error)

    def turns(self, replicas: Iterable[int]) -> list[int]:
        """Keep the dates of just these replicas, and return them in order: the unchecked first, and then the oldest."""
        present = dict.fromkeys(replicas, ScrubDate(self._clock.wall(), is_checked=False))
        dates = {replica: date for replica, date in self._dates.items() if replica in present}
        dates |= {replica: date for replica, date in present.items() if replica not in dates}
        self._is_saved &= dates == self._dates
        self._dates = dates
        return sorted(dates, key=lambda replica: dates[replica].is_checked)

    def checked(self, replica: int) -> None:
        """Record that a check of all the replica's rows has just ended."""
        self._dates.pop(replica, None)
        self._dates[replica], self._is_saved = ScrubDate(self._clock.wall(), is_checked=True), False

    def oldest_age_s(self, replicas: Iterable[int]) -> float:
        """Return the age of the oldest date of these replicas. One in the future counts by its distance too."""
        now = self._clock.wall()
        return max((abs(now - self._dates[each].at) for each in replicas if each in self._dates), default=0.0)

    async def save(self, *, at_once: bool = False) -> None:
        """Write the changes, unless that was just done. After an error, the next call tries again."""
        now = self._clock.boottime()
        if self._folder is None or self._is_saved or not (at_once or now - self._saved_at >= SAVE_INTERVAL_S):
            return
        content, self._saved_at = layout.checked(msgspec.json.encode(self._dates)), now
        with suppress(OSError):
            await self._executor.run(partial(replace_file, self._disk, self._folder, FILE_NAME, content))
            self._is_saved = True
