"""Turns the replies of one source into a new generation of a replica's store, and verifies its rows."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from trizone.cluster.runtime.tasks import start, unwrap
from trizone.cluster.wire.replication_pb2 import SnapshotReply, SnapshotRequest
from trizone.migration.old_snapshots import SnapshotUnpacker
from trizone.storagenode.core.store_errors import StoreError, StoreLocked
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.walking import as_damaged_rows, require_whole
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.received_file import ReceivedFile
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES, Manifest

NO_FILE: Final = 1
"""No pinned file has this id. With any id, a request that wants no pieces gets no snapshot from release 0.7.0."""


class Download:
    """What one source has offered. It owns `generation`, so it must end with `discard`, or `close` if cancelled.

    The methods raise OSError, StoreError, and RowsDamaged for damage that is not due to the way.
    """

    def __init__(
        self, parts: NodeParts, node: int, offer: SnapshotReply, manifest: Manifest, generation: LmdbGeneration
    ) -> None:
        self.node = node
        """That of the source."""
        self.manifest = manifest
        self.generation = generation
        self.received_bytes = 0
        """Of the file, with its free pages."""
        self._parts = parts
        self._run = parts.executor.run
        self._encoded, self._file = offer.manifest, offer.file
        self._needed_bytes = needed_bytes(offer, manifest)
        self._count = 0  # of the pieces that have arrived
        self._form = ReceivedFile(generation, manifest.size) if offer.file else SnapshotUnpacker(generation, manifest)
        self._writing: asyncio.Task[Exception | None] | None = None  # the last reply, while the next one is on its way

    @property
    def is_complete(self) -> bool:
        """Whether everything has arrived."""
        return self.received_bytes == self.manifest.size

    @property
    def owed_bytes(self) -> int:
        """About how much more of the disk it will take."""
        return self._needed_bytes * (self.manifest.size - self.received_bytes) // self.manifest.size

    def next_request(self) -> SnapshotRequest:
        """Return a request that names this download and its next piece."""
        return SnapshotRequest(manifest=self._encoded, file=self._file, chunk=self._count)

    def notice(self, node: int) -> SnapshotRequest:
        """Return a request that names this download to a node, and asks for no data."""
        if self._file or node != self.node:
            return SnapshotRequest(manifest=self._encoded, file=self._file or NO_FILE, chunk=self._count)
        return SnapshotRequest(manifest=self._encoded, chunk=self.manifest.chunks)  # beyond the snapshot's end

    async def store(self, reply: SnapshotReply, is_busy: Callable[[], bool]) -> int:
        """Begin to write a reply's pieces up to the first that is not the next or not intact. Return their bytes."""
        pieces = self._form.intact_parts(reply, self._count) if reply.file == self._file else []
        await self._written()
        self._writing = start(partial(self._run, partial(self._write, pieces, is_busy())))
        self._count += len(pieces)
        before, self.received_bytes = self.received_bytes, min(self._count * CHUNK_BYTES, self.manifest.size)
        return self.received_bytes - before

    def _write(self, pieces: list[bytes], is_busy: bool) -> None:
        for piece in pieces:
            self._form.write(piece, is_busy=is_busy)

    async def _written(self) -> None:
        if self._writing is not None:
            result = await self._writing
            self._writing = None
            with as_damaged_rows():
                unwrap(result)

    async def open(self, hosted: HostedReplica, on_step: Callable[[], object]) -> LmdbStore:
        """Check the complete file's structure, open it, and have the replica learn its encryption keys."""
        await self._written()
        with as_damaged_rows():
            steps = self._form.finish()
            while await self._run(partial(next, steps, False)):
                on_step()
            store = await self._run(self.generation.open)
            if isinstance(self._form, ReceivedFile):
                await self._run(partial(store.expect_pages, self._form.checksums))
            store.keys = hosted.store.keys
            if (row := store.row(layout.ENCRYPTION_KEY)) is not None:
                store.keys.learn_stored(row)
                hosted.lifecycle.lock_if_keyless()
        return store

    async def verify(self, store: LmdbStore, on_step: Callable[[], object]) -> bool:
        """Verify all rows of the opened store, or return False if the keys for that are missing."""

        async def count(_size: int) -> None:  # the file has passed the rate limit once
            on_step()

        if store.encrypted:
            await self._parts.keys.wait_for(store.keys)
        try:
            with as_damaged_rows():
                walk = store.begin_walk()
            walk.inflates = False  # a second checksum covers the stored bytes
            await require_whole(store, self._parts.executor, self._parts.pages, count, walk)
        except StoreLocked:
            return False
        return True

    async def prove(self, store: LmdbStore) -> None:
        """Accept the pages of a store whose rows were verified, here or by its source."""
        with as_damaged_rows():
            await self._run(store.prove)

    async def discard(self) -> None:
        """Delete the generation, unless it has become the replica's store."""
        with suppress(OSError, StoreError):
            await self._written()
        await self._run(self.generation.discard)

    def close(self) -> None:
        """Do the same without yielding to the event loop."""
        if self._writing is not None:
            self._writing.cancel()
        self.generation.discard()


def needed_bytes(offer: SnapshotReply, manifest: Manifest) -> int:
    """Return the space that the store of an offer will take. A source of release 0.7.0 does not tell it."""
    return offer.used_bytes or manifest.store_bytes
