"""Reads the rows of an object on the event loop.

The parsers pull from a blocking file. The download stays further ahead than a record can be long, so they never wait
for it. Ion's reader waits for its worker process, and says so beforehand.

An import's job shares the router with clients: `steps.rest` pauses for them, and `steps.begin` keeps the wait for a
download from counting as the job's work.
"""

import asyncio
import io
import os
from collections import deque
from collections.abc import AsyncIterator, Iterable
from contextlib import closing
from typing import IO, Any, Final, cast

from trizone.cluster.objects.store import ObjectInfo, ObjectStore, StoreUnavailableError
from trizone.cluster.runtime.pace import JobSteps
from trizone.dynamo.errors import unavailable
from trizone.formats.bookmarks import Bookmark, BookmarkedRows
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
        self._reader: BookmarkedRows | None = None
        self._steps = steps
        self._store = store
        self._info = info
        self._ranges: deque[io.BytesIO] = deque()
        self._fetched = self.consumed = 0

    @property
    def bookmark(self) -> Bookmark | None:
        """A place at or shortly before the end of the last row, if the format has such places."""
        return self._reader.bookmark if self._reader else None

    def expansion(self, options: ReadOptions) -> int:
        """Return how many more bytes the parser has got than the object has. Call it after the last row."""
        if self._reader is None or options.compression == "NONE":
            return 0
        return self._reader.decompressed_size - self._info.size

    async def rows(
        self, options: ReadOptions, skip: int, bookmark: Bookmark | None = None
    ) -> AsyncIterator[tuple[int, FileRow]]:
        """The rows with their indexes, without the first `skip`. Raises ObjectStoreError.

        A compressed object is verified first. If it is damaged, its only row is that error. With a `bookmark`, an
        earlier run has verified it, and parsing begins there.
        """
        if options.compression != "NONE" and bookmark is None:
            try:
                await self._verify(options.compression)
            except FileError as error:  # also after `skip` rows, which an older release may have written unverified
                yield skip, error_row(1, error, malformed=True, text="{}; none of its rows is imported")
                return
        reader = BookmarkedRows(cast("IO[bytes]", self), options)
        try:
            await self._take_steps(reader.skip_to(bookmark) if bookmark else ())
        except FileError as error:
            raise StoreUnavailableError(f"The object {self._info.key} changed while it was read: {error}") from error
        await self._fetch()
        self._reader = reader
        awaited: list[int] = []
        with closing(reader.rows(awaited.append)) as rows:
            try:
                for index, row in rows:
                    # The parser yields None for input without a row, such as a blank line, which allows a pause.
                    if row is not None and index >= skip:
                        yield index, row
                    if awaited:
                        await self._wait_for(awaited.pop())
                    if self._is_short():
                        await self._fetch()
                    elif row is None or index < skip:  # the caller rests only after rows that it gets
                        await self._steps.rest()
            except ChildProcessError as error:  # no fault of the file, so the job goes on later
                raise unavailable(str(error)) from error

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

    def seek(self, offset: int, _whence: int = 0) -> int:
        """Go on at this offset from the start. Nothing can be read until the next download."""
        self._ranges.clear()
        self._fetched = self.consumed = offset
        return offset

    async def _wait_for(self, descriptor: int) -> None:
        """Wait until the descriptor is readable, which counts as rest."""
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        self._steps.end()
        loop.add_reader(descriptor, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(descriptor)
            os.set_blocking(descriptor, True)  # uvloop has changed that
        self._steps.begin()

    async def _take_steps(self, steps: Iterable[None]) -> None:
        """Run the steps of a reader, and keep the download ahead of it."""
        await self._fetch()
        for _ in steps:
            await self._steps.rest()
            await self._fetch()

    async def _verify(self, compression: Compression) -> None:
        """Read to the end, and return to the start. Only the first ranges are kept. Raises FileError."""
        await self._fetch()
        first, fetched = [each.getvalue() for each in self._ranges], self._fetched
        await self._take_steps(checking_steps(cast("IO[bytes]", self), compression))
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
