"""Reads and deletes the snapshots that release 0.7.0 or older has left in a node's folder. Calls block.

    snapshots/PARTITION-REPLICA-POSITION.data       a copy of that replica's store, in a form of `old_snapshots.py`
    snapshots/PARTITION-REPLICA-POSITION.manifest   was written last, and makes it a snapshot

The numbers have 16 hexadecimal digits. The names of an encrypted store's snapshot have `-e` behind them.
"""

from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Final, NamedTuple

from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.generations import Ids
from trizone.storagenode.storage.snapshot_manifest import Manifest, decode_manifest

_DATA: Final = ".data"
_MANIFEST: Final = ".manifest"


class Snapshot(NamedTuple):
    """A snapshot's manifest, and the path of its data."""

    manifest: Manifest
    path: str


class SnapshotFolder:
    """The snapshots of the node whose folder is `data`."""

    def __init__(self, disk: Disk, data: str) -> None:
        self._disk = disk
        self._folder = f"{data}/snapshots"
        self.exist = disk.exists(self._folder)
        """Whether anything is left to delete."""

    def by_replica(self) -> dict[Ids, list[Snapshot]]:
        """Return each replica's complete snapshots, the newest first. Raises OSError."""
        found: dict[Ids, list[Snapshot]] = defaultdict(list)
        names = set(self._disk.list(self._folder) if self.exist else ())
        for stem in sorted((name.removesuffix(_MANIFEST) for name in names if name.endswith(_MANIFEST)), reverse=True):
            manifest = decode_manifest(read_file(self._disk, f"{self._folder}/{stem}{_MANIFEST}") or b"")
            if manifest is not None and stem + _DATA in names:
                partition, replica = (int(part, 16) for part in stem.split("-")[:2])
                found[partition, replica].append(Snapshot(manifest, f"{self._folder}/{stem}{_DATA}"))
        return found

    def chunks(self, snapshot: Snapshot) -> Iterator[bytes]:
        """Yield a snapshot's data. Raises StoreBroken if it fails its checksums, and OSError."""
        manifest = snapshot.manifest
        with closing(self._disk.open(snapshot.path)) as file:
            for number in range(manifest.chunks):
                chunk = file.read_at(number * manifest.chunk_bytes, manifest.chunk_size(number))
                if not manifest.is_chunk(number, chunk):
                    raise StoreBroken(f"{snapshot.path} is damaged in chunk {number}")
                yield chunk

    def delete(self) -> bool:
        """Durably delete them all, once `old_stores.py` has converted the stores. Return whether that has worked."""
        with suppress(OSError):
            if self._disk.exists(self._folder):
                self._disk.remove_tree(self._folder)
            self._disk.sync_directory(self._folder.rpartition("/")[0])
            self.exist = False
        return not self.exist
