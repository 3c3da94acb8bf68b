"""Reads the rows of an object on the event loop.

The parsers pull from a blocking file. The download stays further ahead than a record can be long, so they never wait.

An import's job shares the router with clients: `steps.rest` pauses for them, and `steps.begin` keeps the wait for a
download from counting as the job's work.
"""

from __future__ import annotations

import io
from collections import deque
from collections.abc import AsyncIterator
from typing import IO, Any, Final, cast

from trizone.cluster.objects.store import ObjectInfo, ObjectStore, StoreUnavailableError
from trizone.cluster.runtime.pace import JobSteps
from trizone.formats.reader import read_rows
from trizone.formats.rows import (
    RECORD_BYTES_MAX,
    RECORD_TOO_LARGE,
    Compression,
    FileError,
    FileRow,
    ReadOptions,
    error_row,
)
from trizone.formats.streams import checking_steps

RANGE_BYTES: Final = 4 << 20
AHEAD_BYTES: Final = 2 * RECORD_BYTES_MAX


class ObjectRows(io.RawIOBase):
    """One object of a bucket, as the file that its parser reads. `consumed` counts the bytes taken so far."""

    def __init__(self, store: ObjectStore, info: ObjectInfo, steps: JobSteps) -> None:
        self._steps = steps
        self._store = store
        self._info = info
        self._ranges: deque[io.BytesIO] = deque()
        self._fetched = self.consumed = 0

    async def rows(self, options: ReadOptions, skip: int) -> AsyncIterator[tuple[int, FileRow]]:
        """The rows with their indexes, without the first `skip`. Raises ObjectStoreError.

        A compressed object is verified first. If it is damaged, its only row is that error.
        """
        if options.compression != "NONE":
            try:
                await self._verify(options.compression)
            except FileError as error:  # also after `skip` rows, which an older release may have written unverified
                yield skip, error_row(1, error, malformed=True, text="{}; none of its rows is imported")
                return
        await self._fetch()
        index = 0
        for row in read_rows(cast("IO[bytes]", self), options):
            # The parser yields None for input without a row, such as a blank line, which allows a pause.
            if row is not None:
                if index >= skip:
                    yield index, row
                index += 1
            if self._is_short():
                await self._fetch()
            elif row is None or index <= skip:  # the caller rests only after rows that it gets
                await self._steps.rest()

    def readinto(self, buffer: Any) -> int:
        """Give the parser downloaded bytes. Raises FileError if it runs out of them."""
        while self._ranges:
            if count := self._ranges[0].readinto(buffer):
                self.consumed += count
                return count
            self._ranges.popleft()
        if self._fetched < self._info.size:
            raise FileError(RECORD_TOO_LARGE)
        return 0

    def tell(self) -> int:
        """Return `consumed`."""
        return self.consumed

    async def _verify(self, compression: Compression) -> None:
        """Read to the end, and return to the start. Only the first ranges are kept. Raises FileError."""
        await self._fetch()
        first, fetched = [each.getvalue() for each in self._ranges], self._fetched
        for _ in checking_steps(cast("IO[bytes]", self), compression):
            await self._steps.rest()
            await self._fetch()
        self._ranges, self._fetched, self.consumed = deque(map(io.BytesIO, first)), fetched, 0

    def _is_short(self) -> bool:
        """Return whether the download is unfinished, and less than `AHEAD_BYTES` ahead of the parser."""
        return self._fetched < self._info.size and self._fetched < self.consumed + AHEAD_BYTES

    async def _fetch(self) -> None:
        while self._is_short():
            end = min(self._info.size, self._fetched + RANGE_BYTES)
            data = await self._store.get(self._info.key, self._fetched, end)
            if len(data) != end - self._fetched:
                raise StoreUnavailableError(f"The object {self._info.key} changed while it was read")
            self._ranges.append(io.BytesIO(data))
            self._fetched = end
            self._steps.begin()
