"""Stores what a peer sends, as a local snapshot from which the replica's new store is made.

`installer.py` passes each reply to `store`, and then calls `finish` and `build`. In any case it ends with `discard`, or
with `close` if it is cancelled. A peer's snapshot was verified when it was taken, and is restored from the disk. A
pinned file was not. Its pages are checked as they arrive, before LMDB sees any, and go to the new store at once.
"""

import asyncio
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import takewhile

from trizone.cluster.runtime.tasks import start, unwrap
from trizone.cluster.wire import replication_pb2
from trizone.storagenode.core.store_errors import StoreBroken, StoreError
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.copier import IDLE_SYNC_BYTES, SnapshotCopier, discarding_on_error
from trizone.storagenode.snapshots.walking import RowsDamaged, require_whole
from trizone.storagenode.storage.file_pieces import FileCheck, is_piece
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotWriter
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES, Manifest
from trizone.storagenode.storage.store import Generation, Staged

_Reply = replication_pb2.SnapshotReply


class Download:
    """A snapshot that is being fetched. `offer` is the first reply. The methods raise OSError."""

    def __init__(
        self,
        parts: NodeParts,
        copier: SnapshotCopier,
        hosted: HostedReplica,
        offer: _Reply,
        manifest: Manifest,
        writer: SnapshotWriter,
    ) -> None:
        self.manifest = manifest
        self.encoded, self.file = offer.manifest, offer.file  # each request names the download by these
        self.chunks = 0
        """How many chunks or pieces have arrived."""
        self._parts, self._copier, self._hosted = parts, copier, hosted
        self._run = parts.executor.run
        self._writer: SnapshotWriter | None = writer

    @property
    def is_complete(self) -> bool:
        """Whether everything has arrived."""
        return self.chunks == self.manifest.chunks

    def keep_alive(self) -> replication_pb2.SnapshotRequest:
        """Return a request that keeps a file's transfer open, and asks for no data."""
        return replication_pb2.SnapshotRequest(manifest=self.encoded, file=self.file, chunk=self.chunks)

    async def store(self, reply: _Reply) -> int:
        """Store what a reply has, if it comes next and is intact. Return the bytes by which the download has grown."""
        assert self._writer is not None
        if reply.chunk != self.chunks or not self.manifest.is_chunk(self.chunks, reply.data):
            return 0
        await self._run(partial(self._writer.write, reply.data, self._copier.sync_bytes))
        self.chunks += 1
        return len(reply.data)

    async def finish(self) -> Manifest:
        """Make the complete download a durable snapshot."""
        assert self._writer is not None
        manifest = await self._run(partial(self._writer.finish, self.manifest))
        self._writer = None
        return manifest

    async def build(self, snapshot: Snapshot) -> Staged:
        """Return the verified store of the finished snapshot. Raises as `SnapshotCopier.restore` does."""
        return await self._copier.restore(self._hosted, snapshot)

    async def discard(self) -> None:
        """Delete what is unfinished or left over. It may be repeated."""
        writer, self._writer = self._writer, None
        if writer is not None:
            with suppress(OSError):  # the next start deletes it
                await self._run(writer.abort)

    def close(self) -> None:
        """Close the files without waiting. The next start deletes what is unfinished."""
        if self._writer is not None:
            self._writer.close()


class FileDownload(Download):
    """A pinned file that is being fetched. The methods also raise RowsDamaged, for damage that its sender has."""

    _check: FileCheck | None = None
    _generation: Generation | None = None
    _staged: Staged | None = None
    _writing: asyncio.Task[Exception | None] | None = None
    """Stores the last reply while the next one is on its way."""

    @property
    def is_complete(self) -> bool:
        """Whether everything has arrived."""
        return self.chunks * CHUNK_BYTES >= self.manifest.size

    async def store(self, reply: _Reply) -> int:
        """Begin to store a reply's pieces up to the first that is not the next or not intact. Return their bytes."""
        numbered = takewhile(lambda each: is_piece(each[1], each[0]), enumerate(reply.pieces, self.chunks))
        pieces = [piece for _, piece in numbered] if reply.file == self.file else []
        await self._written()
        self._writing = start(partial(self._write, pieces))
        before, self.chunks = self.chunks, self.chunks + len(pieces)
        return min(self.chunks * CHUNK_BYTES, self.manifest.size) - before * CHUNK_BYTES

    async def _written(self) -> None:
        if self._writing is not None:
            result = await self._writing
            self._writing = None
            unwrap(result)

    async def _write(self, pieces: list[bytes]) -> None:
        if self._check is None or self._generation is None:
            self._check = FileCheck(self.manifest.size)
            ids = self._hosted.partition_id, self._hosted.replica.replica
            self._generation = await self._run(partial(self._parts.stores.stage, *ids))
        assert self._writer is not None
        for piece in pieces:
            is_busy = self._copier.pace.is_busy()
            await self._run(partial(_write_piece, piece, self._check, self._writer, self._generation, is_busy))

    async def finish(self) -> Manifest:
        """Account for every page, and then make the download a durable snapshot of the paged form."""
        await self._written()
        assert self._writer is not None
        assert self._check is not None
        try:
            steps = self._check.finish(await self._run(partial(self._check.read_free_list, self._writer.read_at)))
            while await self._run(partial(next, steps, False)):
                pass
        except StoreBroken as error:
            raise RowsDamaged(str(error)) from error
        self._check, self.manifest = None, replace(self.manifest, chunk_bytes=CHUNK_BYTES)
        return await super().finish()

    async def build(self, snapshot: Snapshot) -> Staged:  # noqa: ARG002
        """Return the new store. The first call opens and verifies it, and raises StoreLocked without its keys."""
        assert self._generation is not None
        if self._staged is None:
            with discarding_on_error(self._generation):
                store = await self._copier.open_restored(self._hosted, self._generation)
                await require_whole(store, self._parts.executor, self._hosted.pages, _no_pause)
            self._staged = Staged(self._generation, store)
        return self._staged

    async def discard(self) -> None:
        """Delete what is unfinished or left over. It may be repeated."""
        with suppress(OSError, StoreError):
            await self._written()
        await super().discard()
        generation, self._generation = self._generation, None
        if generation is not None:
            await self._run(generation.discard)

    def close(self) -> None:
        """Close the files without waiting. The next start deletes what is unfinished."""
        if self._writing is not None:
            self._writing.cancel()
        if self._generation is not None:
            self._generation.discard()
        super().close()


def _write_piece(piece: bytes, check: FileCheck, writer: SnapshotWriter, generation: Generation, is_busy: bool) -> None:
    """Check and write one piece. Beside clients it goes to the disk at once, so that a log sync waits for no more."""
    try:
        pages = check.take(piece)
    except StoreBroken as error:
        raise RowsDamaged(str(error)) from error
    writer.write(pages, IDLE_SYNC_BYTES)
    generation.decode(pages, IDLE_SYNC_BYTES)()
    # The verification and the clients will need the branches, and each would cost a read of its own.
    generation.keep_cached(check.branches(check.taken_bytes - len(pages), check.taken_bytes))
    if is_busy:
        writer.write_back(len(pages))
        generation.write_back(check.taken_bytes - len(pages), check.taken_bytes)


async def _no_pause(_size: int) -> None:
    """Charge nothing: the file has passed the rate limit once."""
