"""Reads the objects of one table in the archive. Objects never change, and the manifest with the last name counts."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Final, TypeVar

import msgspec

from trizone.cluster.archive.encoding import INDEX, ArchiveDamagedError, Block, decode_document, unpack
from trizone.cluster.archive.manifest import Period, Run, RunList, TableManifest
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore, StoreUnavailableError

T = TypeVar("T")
LISTINGS_MAX: Final = 5


def root_prefix(root: str) -> str:
    """The start of the keys of one cluster's tables."""
    return f"clusters/{root}/"


class TableFolder:
    """The table with the id `table` in the cluster's folder `root`. Every method raises ObjectStoreError."""

    def __init__(self, store: ObjectStore, root: str, table: int) -> None:
        self.store = store
        self.root = root
        self.table = table
        self.manifests = f"{root_prefix(root)}manifests/{table}/"
        self.data = f"{root_prefix(root)}data/{table}/"

    async def manifest(self) -> TableManifest:
        """The newest manifest, or an empty one. A listing can miss a manifest that is being replaced."""
        for _ in range(LISTINGS_MAX):
            if key := max([each.key async for each in self.store.list(self.manifests)], default=""):
                with contextlib.suppress(NoSuchKeyError):
                    return decode_document(key, await self.store.get(key), TableManifest)
        if key:
            raise StoreUnavailableError("The table's manifest is replaced faster than it can be read")
        return TableManifest()

    async def get(self, name: str, start: int = 0, end: int | None = None) -> bytes:
        """A range of an object that a manifest names."""
        try:
            return await self.store.get(self.data + name, start, end)
        except NoSuchKeyError:
            raise ArchiveDamagedError(name) from None

    async def runs(self, listed: RunList) -> list[Run]:
        """The runs of a list or a snapshot."""
        return decode_document(listed.name, await self.get(listed.name), list[Run])

    async def change_runs(self, manifest: TableManifest, period: Period) -> list[Run]:
        """The runs with changes of this period, oldest first."""
        lists = [each for each in manifest.older if period.overlaps(each.first, each.last)]
        older = [run for each in lists for run in await self.runs(each)]
        return [run for run in (*older, *manifest.runs) if period.overlaps(run.first, run.last)]

    async def index(self, run: Run) -> list[Block]:
        """The run's blocks."""
        return unpack(run.name, await self.get(run.name, run.index_at, run.size), run.index_crc, INDEX)

    async def rows(self, run: Run, blocks: list[Block], decoder: msgspec.msgpack.Decoder[T]) -> AsyncIterator[T]:
        """The rows of each of these consecutive blocks. Other tasks run between two blocks."""
        if blocks:
            start = blocks[0].start
            data = await self.get(run.name, start, blocks[-1].end)
            for block in blocks:
                yield unpack(run.name, data[block.start - start : block.end - start], block.crc, decoder)
                await asyncio.sleep(0)
