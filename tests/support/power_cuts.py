"""Power cuts for real LMDB files, on a file system that forgets nothing.

The disk keeps an image of each file at its last sync, and of each folder's names at theirs. A cut gives each sector one
of the versions since then, and each file one of its lengths, or a shorter one.
"""

import os
import shutil
from contextlib import nullcontext
from copy import deepcopy
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.simulated.loop_guard import note_disk_wait
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system.files import _SMALL_BYTES

SECTOR = 512
PAGE = 8 * SECTOR
VERSIONS_MAX = 8


@dataclass
class Inode:
    durable: bytes = b""
    later: list = field(default_factory=list)
    is_damaged: bool = False
    dropped: dict = field(default_factory=dict)
    """The cached pages that a failed sync has marked clean, by offset. Only a new write sends one to the disk."""

    def sync(self, content):
        image = bytearray(content) if self.dropped else content
        self.dropped = {at: page for at, page in self.dropped.items() if content[at : at + PAGE] == page}
        for at, page in self.dropped.items():
            image[at : at + len(page)] = self.durable[at : at + len(page)].ljust(len(page), b"\0")
        self.durable, self.later = bytes(image), []

    def evict(self, path):
        """The dropped pages leave the cache, so that reads see the disk."""
        dropped, self.dropped = self.dropped, {}
        with path.open("r+b", buffering=0) if dropped else nullcontext() as file:
            for at, page in dropped.items():
                if os.pread(file.fileno(), PAGE, at) == page:
                    os.pwrite(file.fileno(), self.durable[at : at + len(page)].ljust(len(page), b"\0"), at)

    def observe(self, path):
        self.later = [*self.later[-VERSIONS_MAX:], path.read_bytes()]

    def after_cut(self, random):
        versions = [self.durable, *self.later]
        if all(each == self.durable for each in versions) or random.random() < 0.1:
            return random.choice(versions)
        size = len(random.choice(versions))
        if size > len(self.durable) and random.random() < 0.3:
            size = random.randint(len(self.durable), size)
        unit, image = random.choice((SECTOR, PAGE)), bytearray()
        for offset in range(0, size, unit):
            image += (random.choice(versions)[offset : offset + unit] or self.durable[offset : offset + unit]).ljust(
                unit, b"\0"
            )
        return bytes(image[:size])


class WatchedFile:
    def __init__(self, file, disk, path):
        self._file, self._disk, self._path, self._inode = file, disk, path, disk.inode(path)

    def __getattr__(self, name):
        return getattr(self._file, name)

    def write_at(self, offset, data):
        self._disk.before("write", self._path)
        self._disk.before_growth(self._path, offset + len(data) - self._file.size())
        self._inode.evict(self._path)
        self._file.write_at(offset, data)
        self._disk.changed(self._path)

    def truncate(self, length):
        self._disk.before("truncate", self._path)
        self._file.truncate(length)
        self._disk.changed(self._path)

    def uncache(self, _start, _end):
        self._inode.evict(self._path)

    def write_back(self, _start, _end):
        """Nothing becomes durable."""
        note_disk_wait("write-back", self._path)

    def allocate(self, length):
        if self._file.size() or length > _SMALL_BYTES:
            note_disk_wait("allocation", self._path)
        self._disk.before_growth(self._path, length - self._file.size())
        self._file.allocate(length)

    def sync(self):
        note_disk_wait("sync", self._path)
        self._disk.before("sync", self._path)
        self._inode.sync(self._file.read_at(0, self._file.size()))
        self._disk.changed(self._path)


class PowerCutDisk(LocalDisk):
    """`stores` is the folder of the stores' folders.

    `before` is called before each change, and `before_growth` with the bytes that it adds; both may raise. `changed` is
    called after it, and `lost` after damage.
    """

    def __init__(self, stores):
        self._stores = Path(stores)
        self._inodes = {}
        self._durable_names = {}
        self.before = lambda _operation, _path: None
        self.before_growth = lambda _path, _size: None
        self.changed = self.lost = lambda _path: None

    def inode(self, path):
        return self._inodes.setdefault(Path(path), Inode())

    def open(self, path, *, create=False):
        return WatchedFile(super().open(path, create=create), self, Path(path))

    def note_synced(self, path):
        """LMDB has synced this file through its own descriptor."""
        self.inode(path).sync(Path(path).read_bytes())

    def drop_dirty_pages(self, path):
        """A sync of this file fails as on Linux: its unsynced pages stay readable, but no later sync writes them."""
        inode, content = self.inode(path), Path(path).read_bytes()
        pages = {at: content[at : at + PAGE] for at in range(0, len(content), PAGE)}
        inode.dropped = {at: page for at, page in pages.items() if page != inode.durable[at : at + PAGE]}

    def note_damage(self, path):
        """A test has damaged this file."""
        self.inode(path).is_damaged = True
        self.lost(Path(path))

    def is_damaged(self, path):
        return path in self._inodes and self._inodes[path].is_damaged

    def durable(self, path):
        """Return the synced content of a store's file, or None if a power cut could take the file."""
        inode, folder = self._inodes.get(path), path.parent
        if inode is None or folder.name not in self._durable_names.get(self._stores, ()):
            return None
        return inode.durable if self._durable_names.get(folder, {}).get(path.name) is inode else None

    def observe(self):
        """The kernel may write the files back as they are now."""
        for path in sorted(self._stores.glob("*/*")):
            self.inode(path).observe(path)

    def rename(self, source, target, **options):
        self.before("rename", Path(source))
        if Path(source).is_dir():
            self._forget(source)
        else:
            self._unlink(target)
            self._inodes[Path(target)] = self._inodes.pop(Path(source), Inode())
        super().rename(source, target, **options)
        self.changed(Path(source))
        self.changed(Path(target))

    def remove(self, path):
        self.before("remove", Path(path))
        self._unlink(path)
        super().remove(path)
        self.changed(Path(path))

    def remove_tree(self, path):
        self._forget(path)
        super().remove_tree(path)
        self.changed(Path(path))

    def sync_directory(self, path):
        note_disk_wait("sync", path)
        self.before("sync_directory", Path(path))
        self._note_names(Path(path))
        self.changed(Path(path))

    def _note_names(self, folder):
        names = {each.name: None if each.is_dir() else self.inode(each) for each in folder.iterdir()}
        self._durable_names[folder] = names

    def _unlink(self, path):
        if Path(path).exists():
            self.inode(path).observe(Path(path))
            del self._inodes[Path(path)]

    def _forget(self, folder):
        self._durable_names.pop(Path(folder), None)
        self._durable_names.get(self._stores, {}).pop(Path(folder).name, None)
        self._inodes = {path: inode for path, inode in self._inodes.items() if path.parent != Path(folder)}

    def drop_unsynced(self, *, keeps_names):
        """Decide the next `cut_power`: no unsynced sector survives it, and either all changes of names or none."""
        for folder in sorted(self._stores.glob("*")):
            if keeps_names:
                self._note_names(folder)
            elif folder.name not in self._durable_names.get(self._stores, ()):
                self.remove_tree(folder)
                continue
            for path in list(folder.iterdir()):
                self._inodes.pop(path, None)
                path.unlink()
            for name, inode in self._durable_names.get(folder, {}).items():
                self._inodes[folder / name], inode.later, inode.dropped = inode, [], {}
                (folder / name).write_bytes(inode.durable)
        if self._stores.exists():
            self._note_names(self._stores)

    def cut_power(self, random):
        """All stores are closed. Afterwards, everything is durable."""
        self.observe()
        for folder in sorted(self._stores.glob("*")):
            if folder.name not in self._durable_names.get(self._stores, ()) and random.random() < 0.3:
                self.remove_tree(folder)
                continue
            now = {path.name: self.inode(path) for path in folder.iterdir()}
            durable = self._durable_names.get(folder, {})
            for name in sorted(now.keys() | durable.keys()):
                inode, path = random.choice((now, durable)).get(name), folder / name
                self._inodes.pop(path, None)
                if inode is None:
                    path.unlink(missing_ok=True)
                else:
                    path.write_bytes(inode.after_cut(random))
                    self.note_synced(path)
                    self.inode(path).is_damaged = inode.is_damaged
            self._note_names(folder)
        if self._stores.exists():
            self._note_names(self._stores)
        self.changed(self._stores)

    def image(self):
        """Return all folders and files, and what is durable of them, by their paths within the node's folder."""
        root = self._stores.parent
        files = {path: path.read_bytes() if path.is_file() else None for path in sorted(root.rglob("*"))}
        parts = files, *deepcopy((self._inodes, self._durable_names))
        return [{path.relative_to(root): each for path, each in part.items()} for part in parts]

    def replaced_by(self, image):
        """Wipe this disk, and return a new one in its folder that holds an `image` of any disk."""
        self.wipe()
        disk, root = PowerCutDisk(self._stores), self._stores.parent
        root.mkdir(parents=True)
        parts = [{root / path: each for path, each in part.items()} for part in deepcopy(image)]
        files, disk._inodes, disk._durable_names = parts
        for path, content in files.items():
            if content is None:
                path.mkdir()
            else:
                path.write_bytes(content)
        return disk

    def wipe(self):
        shutil.rmtree(self._stores.parent, ignore_errors=True)
        self._inodes, self._durable_names = {}, {}
        self.lost(self._stores)
