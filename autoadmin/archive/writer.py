"""Writes one table's runs and manifests."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from operator import itemgetter

import msgspec
from msgspec.structs import replace

from trizone.autoadmin.archive.claim import FolderClaim
from trizone.cluster.archive.encoding import CHANGES, ChangeRow, RunBuilder, encode_document, in_blocks
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.manifest import Run, RunList, TableManifest, runs_to_merge

LISTED_RUNS = 64
"""Old runs move from the manifest into lists of this length."""


class TableWriter:
    """`saved` is the last manifest known to be durable. Every method raises ObjectStoreError or NotLeader."""

    def __init__(self, claim: FolderClaim, table: int) -> None:
        self.claim = claim
        self.folder = TableFolder(claim.store, claim.root, table)
        self.saved = TableManifest()
        self.saved_name = ""

    async def open(self) -> None:
        """Take over the newest manifest. Writing it again supersedes any that an earlier leader still uploads."""
        await self.claim.check()
        await self.save(await self.folder.manifest())

    async def save(self, manifest: TableManifest) -> None:
        """Replace the manifest."""
        name, previous = self.claim.next_name(), self.saved_name
        await self.claim.put(self.folder.manifests + name, encode_document(manifest))
        await self.claim.check()
        self.saved, self.saved_name = manifest, name
        if previous:
            await self.claim.store.delete(self.folder.manifests + previous)

    async def put_run(self, builder: RunBuilder) -> Run:
        """Upload a run."""
        await self.claim.check()
        run, data = builder.finish(self.claim.next_name())
        await self.claim.put(self.folder.data + run.name, data)
        return run

    async def put_changes(self, rows: list[ChangeRow], level: int = 0) -> Run:
        """Upload changes. The sort is stable, so each item's stay in order."""
        builder, times = RunBuilder(), list(map(itemgetter(1), rows))
        for block in in_blocks(sorted(rows, key=itemgetter(0))):
            builder.add(msgspec.msgpack.encode(block), block[0][0], block[-1][0])
            await asyncio.sleep(0)
        return replace(await self.put_run(builder), first=min(times), last=max(times), level=level)

    async def put_list(self, runs: Sequence[Run], first: int, last: int) -> RunList:
        """Upload a list of runs."""
        name = self.claim.next_name()
        await self.claim.put(self.folder.data + name, encode_document(runs))
        return RunList(name, sum(run.size for run in runs), sum(run.raw_size for run in runs), first, last)

    async def compacted(self, manifest: TableManifest) -> TableManifest:
        """The same changes in fewer objects and a shorter manifest."""
        while count := runs_to_merge(manifest):
            rows: list[ChangeRow] = []
            for run in manifest.runs[-count:]:
                async for block in self.folder.rows(run, await self.folder.index(run), CHANGES):
                    rows += block
            merged = await self.put_changes(rows, manifest.runs[-1].level + 1)
            manifest = replace(manifest, runs=(*manifest.runs[:-count], merged))
        while len(manifest.runs) >= 2 * LISTED_RUNS:
            old = manifest.runs[:LISTED_RUNS]
            listed = await self.put_list(old, min(run.first for run in old), max(run.last for run in old))
            manifest = replace(manifest, older=(*manifest.older, listed), runs=manifest.runs[LISTED_RUNS:])
        return manifest
