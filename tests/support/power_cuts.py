"""Power cuts for real LMDB files, on a file system that forgets nothing.

The disk keeps an image of each file at its last sync, and of each folder's names at theirs. A cut gives each sector one
of the versions since then, and each file one of its lengths, or a shorter one. A store's folder is renamed atomically,
and a cut may undo each rename that is not synced yet, unless a later one that stays depends on it.
"""

import os
import shutil
from contextlib import nullcontext
from copy import deepcopy
from dataclasses import dataclass, field
from itertools import product
from pathlib import Path
from typing import NamedTuple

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
        self.add_version(path.read_bytes())

    def add_version(self, content):
        self.later = [*self.later[-VERSIONS_MAX:], content]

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


class Move(NamedTuple):
    """A folder's rename, which is durable once `synced_by` is synced. `was_durable` is about its former name."""

    source: Path
    target: Path
    synced_by: Path
    was_durable: bool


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

    def write_back(self, _start, _end, **_how):
        """Nothing becomes durable, but a power cut may now leave the pages as they are."""
        note_disk_wait("write-back", self._path)
        self._inode.add_version(self._file.read_at(0, self._file.size()))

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
        self._next, self._staged = (self._stores.with_suffix(each) for each in (".next", ".staged"))
        self._inodes = {}
        self._durable_names = {}
        self._moves = []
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

    @property
    def has_damage(self):
        return any(each.is_damaged for each in self._inodes.values())

    def is_damaged(self, path):
        return path in self._inodes and self._inodes[path].is_damaged

    def path_of(self, inode):
        """Return the present name of a file, or None."""
        return next((path for path, each in self._inodes.items() if each is inode), None)

    def durable(self, path):
        """Return the synced content of a store's file, or None if a power cut could take it out of its folder."""
        inode = self._inodes.get(path)
        is_named = inode is not None and self._durable_names.get(path.parent, {}).get(path.name) is inode
        return inode.durable if is_named else None

    def layouts(self, prefix):
        """Return each way in which a cut may leave the folders with this prefix, except staged ones and new names.

        A layout maps a folder's path after the cut to its present one.
        """
        moves = [each for each in self._moves if each.source.name.startswith(prefix)]
        now = [path for place in (self._stores, self._next, self._staged) for path in place.glob(f"{prefix}*")]
        layouts = []
        for undone in product((False, True), repeat=len(moves)):
            layout = {path: path for path in now}
            sure = {path for path in now if self._has_durable_name(path)} | {each.target for each in moves}
            for move, is_undone in zip(reversed(moves), undone, strict=True):
                if is_undone and move.target in layout and move.source not in layout:
                    layout[move.source] = layout.pop(move.target)
                    sure = sure | {move.source} if move.was_durable else sure - {move.source}
            layout = {at: path for at, path in layout.items() if at in sure and self._is_lasting(at.parent)}
            if layout not in layouts:
                layouts.append(layout)
        return layouts

    def _has_durable_name(self, path):
        return path.name in self._durable_names.get(path.parent, ())

    def _is_lasting(self, place):
        return place == self._stores or (place == self._next and self._has_durable_name(place))

    def _folders(self):
        return sorted([*self._stores.glob("*"), *self._next.glob("*")])

    def observe(self):
        """The kernel may write the files back as they are now."""
        for path in sorted(self._stores.parent.glob(f"{self._stores.name}*/*/*")):
            self.inode(path).observe(path)

    def rename(self, source, target):
        self.before("rename", source := Path(source))
        target = Path(target)
        if not source.is_dir():
            self._unlink(target)
            self._inodes[target] = self._inodes.pop(source, Inode())
            super().rename(source, target)
        elif target.parent in (self._stores, self._next, self._staged):
            was_durable = self._has_durable_name(source) or any(each.target == source for each in self._moves)
            self._move(source, target)
            synced_by = source.parent if target.parent == self._staged else target.parent
            self._moves.append(Move(source, target, synced_by, was_durable))
        else:
            self._forget(source)
            super().rename(source, target)
        self.changed(source)
        self.changed(target)

    def _move(self, source, target):
        source.rename(target)
        self._durable_names.get(source.parent, {}).pop(source.name, None)
        self._durable_names[target] = self._durable_names.pop(source, {})
        for path in [path for path in self._inodes if path.parent == source]:
            self._inodes[target / path.name] = self._inodes.pop(path)

    def _undo_moves(self, is_undone):
        """Leave each renamed folder in one place, and take a new `partitions.next` if `is_undone` says so."""
        while self._moves:
            source, target, _, was_durable = self._moves.pop()
            if target.exists() and not source.exists() and source.parent.exists() and is_undone():
                self._move(target, source)
                target = source if was_durable else None
            if target is not None:
                self._durable_names.setdefault(target.parent, {})[target.name] = None
        if self._next.exists() and not self._has_durable_name(self._next) and is_undone():
            self._forget(self._next)
            shutil.rmtree(self._next)

    def _note_places(self):
        for place in filter(Path.exists, (self._stores, self._next)):
            self._note_names(place)
        if self._next.exists():
            self._durable_names.setdefault(self._next.parent, {})[self._next.name] = None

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
        self._moves = [each for each in self._moves if each.synced_by != Path(path)]
        self.changed(Path(path))

    def _note_names(self, folder):
        names = {each.name: None if each.is_dir() else self.inode(each) for each in folder.iterdir()}
        self._durable_names[folder] = names

    def _unlink(self, path):
        if Path(path).exists():
            self.inode(path).observe(Path(path))
            del self._inodes[Path(path)]

    def _forget(self, folder):
        folder = Path(folder)
        self._durable_names.get(folder.parent, {}).pop(folder.name, None)
        self._durable_names = {at: names for at, names in self._durable_names.items() if not at.is_relative_to(folder)}
        self._inodes = {path: inode for path, inode in self._inodes.items() if not path.is_relative_to(folder)}
        self._moves = [each for each in self._moves if not each.target.is_relative_to(folder)]

    def drop_unsynced(self, *, keeps_names):
        """Decide the next `cut_power`: no unsynced sector survives it, and either all changes of names or none."""
        self._undo_moves(lambda: not keeps_names)
        for folder in self._folders():
            if keeps_names:
                self._note_names(folder)
            elif not self._has_durable_name(folder):
                self.remove_tree(folder)
                continue
            for path in list(folder.iterdir()):
                self._inodes.pop(path, None)
                path.unlink()
            for name, inode in self._durable_names.get(folder, {}).items():
                self._inodes[folder / name], inode.later, inode.dropped = inode, [], {}
                (folder / name).write_bytes(inode.durable)
        self._note_places()

    def cut_power(self, random):
        """All stores are closed. Afterwards, everything is durable."""
        self.observe()
        self._undo_moves(lambda: random.random() < 0.5)
        for folder in self._folders():
            if not self._has_durable_name(folder) and random.random() < 0.3:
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
        self._note_places()
        self.changed(self._stores)

    def image(self):
        """Return all folders and files, and what is durable of them, by their paths within the node's folder."""
        root = self._stores.parent
        files = {path: path.read_bytes() if path.is_file() else None for path in sorted(root.rglob("*"))}
        parts = files, *deepcopy((self._inodes, self._durable_names))
        moves = [(*(path.relative_to(root) for path in each[:3]), each.was_durable) for each in self._moves]
        return [{path.relative_to(root): each for path, each in part.items()} for part in parts], moves

    def replaced_by(self, image):
        """Wipe this disk, and return a new one in its folder that holds an `image` of any disk."""
        self.wipe()
        disk, root = PowerCutDisk(self._stores), self._stores.parent
        root.mkdir(parents=True)
        parts = [{root / path: each for path, each in part.items()} for part in deepcopy(image[0])]
        disk._moves = [Move(*(root / path for path in each[:3]), each[3]) for each in image[1]]
        files, disk._inodes, disk._durable_names = parts
        for path, content in files.items():
            if content is None:
                path.mkdir()
            else:
                path.write_bytes(content)
        return disk

    def wipe(self):
        shutil.rmtree(self._stores.parent, ignore_errors=True)
        self._inodes, self._durable_names, self._moves = {}, {}, []
        self.lost(self._stores)
