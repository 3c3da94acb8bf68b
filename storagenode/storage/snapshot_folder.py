"""The snapshots on a node's disk: two files each, the data and, once that is durable, its manifest.

    PARTITION-REPLICA-POSITION.data       16 hexadecimal digits each; the replica is the one that keeps it here
    PARTITION-REPLICA-POSITION.manifest   makes it a snapshot

The name of an encrypted store's snapshot ends in `-e`, so that it can replace a plain one of the same position.

A snapshot is a copy of a replica's store as of one position of its log. A writer calls `begin`, writes the chunks,
calls `finish`, and registers the result with `add`.

All calls except `newest` block. A partition has one snapshot writer at a time. Several tasks may remove snapshots, so
one may disappear just before it is read.
"""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

from trizone.cluster.runtime.disk import Disk, File
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import is_out_of_space
from trizone.storagenode.storage.snapshot_manifest import Manifest, decode_manifest, encode_manifest
from trizone.storagenode.storage.store import SYNC_BYTES, StoreError

_DATA: Final = ".data"
_MANIFEST: Final = ".manifest"


class SnapshotCorrupt(StoreError):  # noqa: N818
    """The data is not what its manifest says: the snapshot is of no use."""

    def __init__(self, snapshot: Snapshot, chunk: int) -> None:
        super().__init__(f"snapshot {snapshot.name} is damaged in chunk {chunk}")
        self.snapshot = snapshot


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A durable snapshot that `replica` keeps."""

    replica: int
    manifest: Manifest

    @property
    def partition(self) -> int:
        """The snapshot's partition."""
        return self.manifest.partition

    @property
    def position(self) -> int:
        """The last log position that it covers."""
        return self.manifest.position

    @property
    def name(self) -> str:
        """Its files' name."""
        return _name(self.partition, self.replica, self.position, self.manifest.encrypted)

    @property
    def rank(self) -> tuple[int, bool]:
        """A snapshot replaces those of a lower rank."""
        return self.position, self.manifest.encrypted

    @property
    def own(self) -> bool:
        """Whether the replica took it, rather than downloaded it."""
        return self.manifest.replica == self.replica

    def is_installed(self, recorded_position: int) -> bool:
        """Return whether a store may be restored from it, given the last snapshot position that the log records.

        A download that the log does not record yet would put the store ahead of the log.
        """
        return self.own or self.position <= recorded_position


def _name(partition: int, replica: int, position: int, encrypted: bool) -> str:
    return f"{partition:016x}-{replica:016x}-{position:016x}{'-e' if encrypted else ''}"


class SnapshotWriter:
    """A snapshot in the making. It is durable after `finish`, and leaves nothing after `abort`."""

    def __init__(self, disk: Disk, folder: str, name: str) -> None:
        self._disk = disk
        self._folder = folder
        self._name = name
        self._file = disk.open(f"{folder}/{name}{_DATA}", create=True)
        self._file.truncate(0)
        self._checksums: list[int] = []
        self._size = self._unsynced = 0

    @property
    def chunks(self) -> int:
        """How many chunks are written."""
        return len(self._checksums)

    def write(self, chunk: bytes, sync_bytes: int = SYNC_BYTES) -> None:
        """Append a chunk, syncing periodically. All chunks but the last have the same length. Raises OSError."""
        self._file.write_at(self._size, chunk)
        self._unsynced += len(chunk)
        if self._unsynced >= sync_bytes:
            self._file.sync()
            self._unsynced = 0
        self._checksums.append(crc32(chunk))
        self._size += len(chunk)

    def write_back(self, size: int) -> None:
        """Send the last `size` bytes to the disk without a sync, and out of the page cache. Raises OSError."""
        self._file.write_back(self._size - size, self._size)
        self._file.uncache(self._size - size, self._size)

    def read_at(self, offset: int, size: int) -> bytes:
        """Return a part of what is written. Raises OSError."""
        return self._file.read_at(offset, size)

    def finish(self, manifest: Manifest) -> Manifest:
        """Complete the snapshot by writing `manifest` with the data's size and checksums. Raises OSError."""
        made = replace(manifest, size=self._size, checksums=tuple(self._checksums))
        self._file.sync()
        self._file.close()
        self._disk.sync_directory(self._folder)
        replace_file(self._disk, self._folder, self._name + _MANIFEST, encode_manifest(made))
        return made

    def close(self) -> None:
        """Close the file; what is not finished is removed at the next start."""
        self._file.close()

    def abort(self) -> None:
        """Discard the unfinished snapshot."""
        self._file.close()
        with contextlib.suppress(FileNotFoundError):
            self._disk.remove(f"{self._folder}/{self._name}{_DATA}")


class SnapshotReader:
    """A snapshot's data. It stays readable when the snapshot is removed meanwhile."""

    def __init__(self, snapshot: Snapshot, file: File) -> None:
        self.snapshot = snapshot
        self._file = file

    def chunk(self, number: int) -> bytes:
        """One chunk. Raises SnapshotCorrupt."""
        manifest = self.snapshot.manifest
        data = self._file.read_at(number * manifest.chunk_bytes, manifest.chunk_size(number))
        if not manifest.is_chunk(number, data):
            raise SnapshotCorrupt(self.snapshot, number)
        return data

    def close(self) -> None:
        """Close the file."""
        self._file.close()


class SnapshotFolder:
    """The snapshots in one folder.

    A replica has one snapshot, and a second while a replacement is being written or fetched from its leader.
    """

    def __init__(self, disk: Disk, folder: str) -> None:
        self._disk = disk
        self._folder = folder
        self._found: dict[tuple[int, int], list[Snapshot]] = {}

    def open(self) -> None:
        """Read the manifests, and delete unfinished or partly removed snapshots. Raises OSError."""
        self._disk.make_directory(self._folder)
        names = self._disk.list(self._folder)
        whole: set[str] = set()
        for name in names:
            if name.endswith(_MANIFEST) and (snapshot := self._read(name)) is not None:
                whole.add(snapshot.name)
                self._found.setdefault((snapshot.partition, snapshot.replica), []).append(snapshot)
        for name in names:
            if name.partition(".")[0] not in whole or not name.endswith((_DATA, _MANIFEST)):
                self._disk.remove(f"{self._folder}/{name}")
        for snapshots in self._found.values():
            snapshots.sort(key=lambda snapshot: snapshot.rank)

    def _read(self, name: str) -> Snapshot | None:
        manifest = decode_manifest(read_file(self._disk, f"{self._folder}/{name}") or b"")
        if manifest is None:
            return None
        snapshot = Snapshot(int(name.split("-")[1], 16), manifest)
        data = f"{self._folder}/{snapshot.name}{_DATA}"
        return snapshot if name == snapshot.name + _MANIFEST and self._disk.exists(data) else None

    def newest(self, partition: int, replica: int) -> Snapshot | None:
        """The replica's newest snapshot; from memory."""
        found = self._found.get((partition, replica))
        return found[-1] if found else None

    def all(self, partition: int, replica: int) -> list[Snapshot]:
        """The replica's snapshots, the newest last; from memory."""
        return list(self._of(partition, replica))

    def begin(self, partition: int, replica: int, position: int, encrypted: bool = False) -> SnapshotWriter:
        """Begin a snapshot at a position at which the replica keeps none. Raises OSError."""
        name = _name(partition, replica, position, encrypted)
        assert all(snapshot.name != name for snapshot in self._of(partition, replica)), "a snapshot never changes"
        return SnapshotWriter(self._disk, self._folder, name)

    def add(self, replica: int, manifest: Manifest) -> Snapshot:
        """Register a finished snapshot."""
        snapshot = Snapshot(replica, manifest)
        snapshots = self._found.setdefault((manifest.partition, replica), [])
        snapshots.append(snapshot)
        snapshots.sort(key=lambda snapshot: snapshot.rank)
        return snapshot

    def read(self, snapshot: Snapshot) -> SnapshotReader:
        """Open a snapshot's data. Raises OSError, FileNotFoundError if it was removed meanwhile."""
        return SnapshotReader(snapshot, self._disk.open(f"{self._folder}/{snapshot.name}{_DATA}"))

    def verify(self, snapshot: Snapshot) -> None:
        """Read all of it. Raises SnapshotCorrupt, OSError."""
        for _ in self.chunks(snapshot):
            pass

    def chunks(self, snapshot: Snapshot) -> Iterator[bytes]:
        """All chunks, each checked as it comes. Raises SnapshotCorrupt, OSError."""
        with contextlib.closing(self.read(snapshot)) as reader:
            for number in range(snapshot.manifest.chunks):
                yield reader.chunk(number)

    def remove_older(self, than: Snapshot) -> None:
        """Remove the snapshots of the same replica that this one replaces."""
        for snapshot in self.all(than.partition, than.replica):
            if snapshot.rank < than.rank:
                self.remove(snapshot)

    def remove_all(self, partition: int, replica: int) -> None:
        """Remove all snapshots of a dropped replica."""
        for snapshot in list(self._of(partition, replica)):
            self.remove(snapshot)

    def forget(self, partition: int, replica: int) -> None:
        """Free what is known of a dropped replica, unless it has a snapshot again. Only on the thread that adds."""
        if not self._found.get((partition, replica)):
            self._found.pop((partition, replica), None)

    def move_out(self, snapshot: Snapshot, folder: str) -> None:
        """Move a snapshot's files to another folder of the same disk, for an operator."""
        self._of(snapshot.partition, snapshot.replica).remove(snapshot)
        self._disk.make_directory(folder)
        for name in (snapshot.name + _DATA, snapshot.name + _MANIFEST):
            self._disk.rename(f"{self._folder}/{name}", f"{folder}/{name}")
        self._disk.sync_directory(folder)
        self._disk.sync_directory(self._folder)

    def remove(self, snapshot: Snapshot) -> None:
        """Remove a snapshot: its manifest first, then its data. Safe to repeat."""
        try:
            self._of(snapshot.partition, snapshot.replica).remove(snapshot)
        except ValueError:
            return
        manifest, data = (f"{self._folder}/{snapshot.name}{suffix}" for suffix in (_MANIFEST, _DATA))
        try:
            self._disk.remove(manifest)
            self._disk.sync_directory(self._folder)
            self._disk.remove(data)
        except OSError as error:
            if not is_out_of_space(error):
                raise
            # Even removing a file can fail on a full disk, so free the space by emptying them.
            for path in filter(self._disk.exists, (manifest, data)):  # the next start deletes empty files
                with contextlib.closing(self._disk.open(path)) as file:
                    file.truncate(0)
                    file.sync()

    def _of(self, partition: int, replica: int) -> list[Snapshot]:
        return self._found.get((partition, replica), [])
