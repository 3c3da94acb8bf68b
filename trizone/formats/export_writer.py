"""Writes an export's data files and manifests, and resumes after the last complete file.

The checkpoint has a constant size. It names the last file's receipt, a temporary object that holds the file's manifest
entry and names the receipt before it. Data files have random names, so a replaced worker cannot overwrite one.
Only a worker that resumes reads from the bucket. If it may not, it starts over.

The pages of a node of release 0.7.0 are verified only some time after they were read. If that fails, the writer goes
back to the last file that ended with a verified page. The later files are then in no chain of receipts, and are deleted
at the end.
"""

import asyncio
import contextlib
import hashlib
import io
from base64 import b64encode
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

import msgspec
from isal import isal_zlib

from trizone.cluster.objects.store import AccessDeniedError, ObjectStore
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.runtime.tasks import read_ahead
from trizone.formats.export_lines import RecordPage, Records, RecordsLostError, export_lines
from trizone.formats.manifests import FILES, DataFile, Export, data_files, manifests

FILE_BYTES = 16 << 20
"""A data file ends once it has this much text. It is held in memory, compressed, until then."""
READ_FILES: Final = 4
"""It also ends once the items for so many files were read, so that an export with a filter saves checkpoints too."""
SLICE_RECORDS: Final = {"DYNAMODB_JSON": 500, "ION": 32}
"""How many records are encoded before other requests get their turn."""
_RECEIPTS: Final = "_receipts/"
_GZIP: Final = 31
"""The `wbits` that selects the gzip format."""

type RecordSource = Callable[[bytes], AsyncIterator[RecordPage]]
"""A function that yields the pages after a `RecordPage.position`, or all pages for an empty position."""


class ExportState(msgspec.Struct, frozen=True, omit_defaults=True):
    """A checkpoint of an export.

    `position` is where the source resumes. `fraction`, `items` and `size` measure the progress up to there.
    `receipt` names the last complete data file's receipt, and is empty before the first.
    `written` says that all data files are complete, and `published` that the manifests are too.
    `ahead` is the state after a later file, whose last records came from its `source` and are not verified yet.
    The checkpoints of release 0.6.0 and older lack `is_verified`.
    """

    position: bytes = b""
    fraction: float = 0.0
    items: int = 0
    size: int = 0
    receipt: str = ""
    written: bool = False
    published: bool = False
    ahead: ExportState | None = None
    source: bytes = b""
    is_verified: bool = False


class _Receipt(msgspec.Struct, frozen=True):
    file: DataFile
    previous: str


class _OpenFile:
    """A data file that is being compressed in memory. `length` counts its uncompressed bytes."""

    def __init__(self, export: Export) -> None:
        self._format = export.format
        self._compressor = isal_zlib.compressobj(2, wbits=_GZIP)
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._data = io.BytesIO()  # it hands over its buffer, where joining chunks would copy them all in one turn
        self.items = self.length = 0

    async def add(self, records: Records) -> None:
        step = SLICE_RECORDS[self._format]
        for at in range(0, len(records), step):
            text = export_lines(records[at : at + step], self._format)
            self._append(self._compressor.compress(text))
            self.length += len(text)
            await asyncio.sleep(0)
        self.items += len(records)

    async def upload(self, store: ObjectStore, key: str) -> DataFile:
        self._append(self._compressor.flush())
        etag = await store.put(key, self._data.getvalue())
        return DataFile(self.items, b64encode(self._md5.digest()).decode(), etag, key)

    def _append(self, chunk: bytes) -> None:
        self._data.write(chunk)
        self._md5.update(chunk)


class ExportWriter:
    """Writes one export. `save` makes a checkpoint durable, and raises if another writer has taken over."""

    def __init__(
        self,
        export: Export,
        store: ObjectStore,
        clock: Clock,
        random: RandomSource,
        save: Callable[[ExportState], Awaitable[None]],
    ) -> None:
        self._export = export
        self._store = store
        self._clock = clock
        self._random = random
        self._save = save
        self._receipts: dict[str, _Receipt] = {}
        self._checkpoint = ExportState()

    async def write(self, source: RecordSource, state: ExportState) -> ExportState:
        """Complete the export from a checkpoint. Raises ObjectStoreError and the errors of `source`."""
        if not state.published:
            try:  # find out now whether the earlier receipts can be read, and cache them
                await self._files(state.ahead or state)
            except AccessDeniedError:  # a write-only bucket does not give the receipts back
                state = ExportState()
        if not state.written:
            await self._store.put(self._export.key("_started"), b"")
            state = await self._write_data(source, state)
        files = None
        if not state.published:
            files = await self._files(state)
            for key, data in manifests(self._export, files, state.size, self._clock.wall()).items():
                await self._store.put(key, data)
            state = msgspec.structs.replace(state, published=True)
            await self._save(state)
        with contextlib.suppress(AccessDeniedError):  # the export is valid in a bucket that forbids deleting or listing
            await self._delete_leftovers(files)
        return state

    async def _write_data(self, source: RecordSource, state: ExportState) -> ExportState:
        """Write the data files for all records after the checkpoint, and return the last checkpoint."""
        self._checkpoint, has_gone_back = state, False
        while True:
            try:
                return await self._write_pages(source, has_gone_back=has_gone_back)
            except RecordsLostError:
                self._checkpoint, has_gone_back = msgspec.structs.replace(self._checkpoint, ahead=None), True

    async def _write_pages(self, source: RecordSource, *, has_gone_back: bool) -> ExportState:
        """Try to write all remaining data files. Raises RecordsLostError.

        A file also ends early at a verified page, if going back would otherwise lose whole files or may recur.
        """
        file, state = _OpenFile(self._export), self._checkpoint.ahead or self._checkpoint
        size_before = state.size
        async with read_ahead(source(state.position)) as pages:
            async for page in pages:
                if state.source not in (b"", page.source):
                    raise RecordsLostError
                may_go_back_again = has_gone_back and not page.is_verified
                ends_early = not state.source and (may_go_back_again or self._checkpoint.ahead is not None)
                if file.length >= FILE_BYTES or state.size - size_before >= READ_FILES * FILE_BYTES or ends_early:
                    state = await self._finish(file, state)
                    file, size_before = _OpenFile(self._export), state.size
                await file.add(page.records)
                items, size = state.items + len(page.records), state.size + page.size
                unverified = b"" if page.is_verified else page.source
                state = ExportState(page.position, page.fraction, items, size, state.receipt, source=unverified)
        assert not state.source, "a source's last page is verified"
        return await self._finish(file, msgspec.structs.replace(state, written=True))

    async def _finish(self, file: _OpenFile, state: ExportState) -> ExportState:
        """Upload a data file and its receipt, then save a checkpoint. Return the state that names the receipt."""
        if file.items or state.written:
            name = self._random.bytes(8)
            receipt = _Receipt(await file.upload(self._store, self._export.data_key(name)), state.receipt)
            await self._store.put(self._export.key(_RECEIPTS + name.hex()), msgspec.json.encode(receipt))
            self._receipts[name.hex()] = receipt
            state = msgspec.structs.replace(state, receipt=name.hex())
        self._checkpoint = msgspec.structs.replace(self._checkpoint, ahead=state) if state.source else state
        await self._save(self._checkpoint)
        return state

    async def _files(self, state: ExportState) -> list[DataFile]:
        """Return the complete data files, oldest first, by following the chain of receipts."""
        files = []
        name = state.receipt
        while name:
            if name not in self._receipts:
                data = await self._store.get(self._export.key(_RECEIPTS + name))
                self._receipts[name] = msgspec.json.decode(data, type=_Receipt)
            receipt = self._receipts[name]
            files.append(receipt.file)
            name = receipt.previous
        return files[::-1]

    async def _delete_leftovers(self, files: list[DataFile] | None) -> None:
        """Delete the receipts, and the data files of interrupted workers that the manifest does not list.

        ImportTable reads the whole folder, so it would import those files too. `files` is None if an earlier worker
        wrote the manifest, which is then read back.
        """
        kept = {file.key for file in files or data_files(await self._store.get(self._export.key(FILES)))}
        for prefix in (self._export.data_prefix, self._export.key(_RECEIPTS)):
            leftovers = [each.key async for each in self._store.list(prefix) if each.key not in kept]
            for key in leftovers:
                await self._store.delete(key)
