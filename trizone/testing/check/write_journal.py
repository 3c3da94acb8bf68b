"""Undoes what a rerun has written into the project, such as snapshots, coverage and reports.

A process of the rerun notes each path's state just before it first changes that path. Only those paths are put back, so
the user may edit other files during a check. The notes are files, because a rerun can have many processes:
`command/hook/writes.cjs` makes the same ones for Node.js.

No file is deleted or overwritten before it is in `SavedFiles`, since it may be the only copy of something. A path is
left alone if its state at the start of the run is not known.
"""

from __future__ import annotations

import filecmp
import json
import os
import shutil
import stat
import tempfile
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from hashlib import sha256
from io import FileIO  # tests replace `open`
from pathlib import Path
from secrets import token_hex
from threading import get_ident
from typing import Final, Literal, NamedTuple

from trizone.cluster.system.kernel import KERNEL_FOLDERS
from trizone.testing.check.saved_files import SavedFiles
from trizone.toolkit.terminal.text import printable

UNGUARDED_FOLDERS: Final = frozenset((".git", "__pycache__", "node_modules", "site-packages"))
"""They hold caches and other programs' state, and no results."""
COPY_BYTES_MAX: Final = 32 << 20
"""A larger file is not put back, because every rerun would have to copy it."""
LISTED_PATHS_MAX: Final = 100_000
"""Bounds the listing of what existed before the reruns, since a repository's top may be a home folder."""


class _Note(NamedTuple):
    """A path's state before its first change.

    For "prefix", all files whose paths begin with `path` are new. "unknown" and "uncopied" paths are left alone.
    """

    path: str
    state: Literal["absent", "file", "folder", "link", "prefix", "unknown", "uncopied"]
    content: str = ""
    """The path of a file's copy, or a link's target."""
    mode: int = 0
    modified_s: float = 0.0
    inode: str = ""


def project_folders(root: Path) -> list[Path]:
    """Return the folder in which a check runs, and the top of its git repository."""
    repository = next((each for each in (root, *root.parents) if (each / ".git").exists()), root)
    return [root, repository]


class WriteJournal:
    """The notes of one run at a time, in `folder`. It guards the `project` folders, except for `temporary` ones."""

    def __init__(self, folder: Path, project: Iterable[Path], temporary: Iterable[Path] = ()) -> None:
        self._folder = folder
        self.guarded = tuple(map(_as_prefix, project))
        self._saved = SavedFiles()
        others = map(_as_prefix, (folder, self._saved.top, Path(tempfile.gettempdir()), *KERNEL_FOLDERS, *temporary))
        self.unguarded = tuple(each for each in others if not any(top.startswith(each) for top in self.guarded))
        self._warnings: dict[str, str] = {}  # by path, and under "" for all files that could not be saved
        self.notes = folder / "latest"
        self._first_run: list[_Note] = []
        self._intact_results: set[str] = set()
        self._existing: set[str] = set()
        self._runs = 0
        self._begun_at_ns = 0

    def list_existing(self) -> None:
        """Remember which paths exist before the reruns. `undo` never removes those.

        A rerun may find one absent only because another program has moved it aside, and will move it back.
        """
        folders = deque(dict.fromkeys(self.guarded))
        while folders and len(self._existing) < LISTED_PATHS_MAX:
            with suppress(OSError), os.scandir(folders.popleft()) as entries:
                for entry in entries:
                    if entry.path not in self._existing and self.guards(entry.path):
                        self._existing.add(entry.path)
                        if entry.is_dir(follow_symlinks=False):
                            folders.append(entry.path)

    def begin(self) -> None:
        """Forget the notes of the previous run, and see which of the first run's files have been edited since."""
        self._intact_results = {each.path for each in self._first_run if each.state == "file" and _is_unchanged(each)}
        self._runs += 1
        shutil.rmtree(self.notes, ignore_errors=True)
        self.notes.mkdir(parents=True, exist_ok=True)
        marker = self.notes / "begun"
        marker.touch()
        self._begun_at_ns = marker.stat().st_ctime_ns  # the clock of files is coarse, and tests freeze the others

    def guards(self, path: str) -> bool:
        """Return whether changes of this absolute path are undone."""
        if path == os.sep or f"{path}{os.sep}".startswith(self.unguarded):
            return False
        inner = (path.removeprefix(top) for top in self.guarded if path.startswith(top))
        return any(UNGUARDED_FOLDERS.isdisjoint(each.split(os.sep)) for each in inner)

    def before_write(self, path: str) -> None:
        """Note a file that is about to be opened for writing, through any links."""
        self._note(os.path.realpath(path))

    def before_entry_change(self, path: str) -> None:
        """Note one entry that is about to be made or removed, without a link's target or a folder's content."""
        self._note(_entry(path))

    def before_tree_removal(self, path: str) -> None:
        """Note a path that is about to be removed, with all that it contains."""
        if self.guards(top := _entry(path)):
            for each in _tree(top):
                self._note(each)

    def before_move(self, source: str, target: str) -> None:
        """Note both sides of a rename."""
        self.before_tree_removal(source)
        source = _entry(source)
        if self.guards(target := _entry(target)):
            for each in _tree(source):
                self._note(target + each.removeprefix(source))

    def keep_first_run(self) -> None:
        """Copy what the latest run has left. A later one may remove that unseen, as with `rm -rf` in a script."""
        self.list_existing()
        copies = self._folder / "first"
        copies.mkdir()
        for number, note in enumerate(self._read()):
            for index, path in enumerate(_paths_of(note)):
                with suppress(OSError):
                    self._first_run.append(_state_of(path, copies / f"{number}.{index}"))

    def undo(self) -> None:
        """Put back what the run has changed. A new folder stays if somebody else has put a file into it."""
        notes = self._read()
        found_absent = {path for each in notes if each.state in ("absent", "prefix") for path in _paths_of(each)}
        for path in sorted(found_absent - self._existing, reverse=True):
            if os.path.lexists(path) and _entry(path) == path:  # no link has taken the place of one of its folders
                self._remove_new(path)
        for note in notes:
            self._restore(note)
        for note in self._first_run:
            was_edited = note.state == "file" and note.path not in self._intact_results
            if not os.path.lexists(note.path) or (note.path in found_absent and not was_edited):
                self._restore(note)

    def save(self, path: str, transfer: Callable[[str, Path], object] = shutil.move) -> bool:
        """Move the file to the saved ones, or let `transfer` copy it. If that fails, warn and return False."""
        try:
            self._saved.save(path, f"run-{self._runs}{path}", transfer)
        except OSError as error:
            warning = f"Warning: files of reruns stay in the project, such as {path}: {error.strerror or error}."
            self._warnings.setdefault("", warning)
            return False
        return True

    def summary(self) -> list[str]:
        """Return the lines that say what could not be undone, and where the files of the reruns are."""
        saved = [f"The check has moved the files of its reruns to {self._saved.folder}"] if self._saved.folder else []
        return [printable(each) for each in (*self._warnings.values(), *saved)]

    def _remove_new(self, path: str) -> None:
        with suppress(OSError):
            if _is_folder(path):
                os.rmdir(path)
            elif os.path.isfile(path) or os.path.islink(path):
                self.save(path)
            else:  # a socket or pipe has no content
                os.unlink(path)

    def _note(self, path: str) -> None:
        """Note the path and its folders, unless that has been done."""
        if not self.guards(path):
            return
        file = self.notes / f"{sha256(os.fsencode(path)).hexdigest()}.json"
        if os.access(file, os.F_OK):
            return
        self._note(os.path.dirname(path))
        if os.path.lexists(path) and os.lstat(path).st_ctime_ns > self._begun_at_ns:  # an unseen process has changed it
            note = _Note(path, "unknown")
        else:  # the copy comes first, so that no other thread or process can find the note and write meanwhile
            note = _state_of(path, file.with_suffix(f".{os.getpid()}.{get_ident()}"))
        with suppress(FileExistsError), FileIO(file, "x") as opened:
            opened.write(json.dumps(note._asdict()).encode())

    def _read(self) -> list[_Note]:
        """Return the notes, with each folder before its content."""
        notes = []
        for file in self.notes.glob("*.json"):
            with suppress(ValueError):  # a process was killed before it could change the path
                notes.append(_Note(**json.loads(file.read_bytes())))
        return sorted(notes)

    def _restore(self, note: _Note) -> None:
        """Put the path back. If that fails, leave a warning, and a copy that outlasts the check."""
        problem = ""
        if note.state == "uncopied":
            problem = f"it has over {COPY_BYTES_MAX >> 20} MB, or could not be copied"
        elif note.state not in ("file", "folder", "link"):
            return
        elif _entry(note.path) != note.path:
            problem = "one of its folders has become a link"
        else:
            try:
                self._make_way(note)
                _put_back(note)
            except OSError as error:
                problem = str(error.strerror)
        if not problem or note.path in self._warnings:
            return
        self._warnings[note.path] = f"Warning: a rerun has changed {note.path}, which cannot be put back: {problem}."
        if note.state == "file":
            with suppress(OSError):
                earlier = self._saved.place(f"earlier{note.path}")  # beyond any bound, as it is the only copy
                _link_or_copy(note.content, earlier)
                self._warnings[note.path] += f" Its earlier content is in {earlier}."

    def _make_way(self, note: _Note) -> None:
        """Save what has taken the place of the noted entry. Without room for that, rename it. Raises OSError."""
        path = note.path
        if not os.path.lexists(path) or _is_folder(path):
            return
        # A file keeps its inode, since it may be open. Another inode may be a hard link to another file.
        is_same_file = not os.path.islink(path) and str(os.stat(path).st_ino) == note.inode
        is_in_the_way = not _is_unchanged(note) or (not is_same_file and os.lstat(path).st_nlink > 1)
        if is_in_the_way and not self.save(path, shutil.copy if is_same_file else shutil.move):
            os.rename(path, f"{path}.rerun-{token_hex(4)}")


def _as_prefix(folder: Path) -> str:
    return os.path.join(os.path.realpath(folder), "")


def _entry(path: str) -> str:
    """Return the absolute path of a folder's entry, without following that entry if it is a link."""
    folder, name = os.path.split(os.path.abspath(path))
    return os.path.join(os.path.realpath(folder), name)


def _is_folder(path: str) -> bool:
    return os.path.isdir(path) and not os.path.islink(path)


def _tree(path: str) -> Iterator[str]:
    yield path
    if _is_folder(path):
        for name in os.listdir(path):
            yield from _tree(os.path.join(path, name))


def _paths_of(note: _Note) -> list[str]:
    if note.state != "prefix":
        return [note.path]
    folder, prefix = os.path.split(note.path)
    with suppress(OSError):
        return [os.path.join(folder, name) for name in os.listdir(folder) if name.startswith(prefix)]
    return []


def _state_of(path: str, copy: Path) -> _Note:
    """Return the path's present state, with a file's content in `copy`. That of a socket or device is unknown."""
    if not os.path.lexists(path):
        return _Note(path, "absent")
    status = os.lstat(path)
    if stat.S_ISLNK(status.st_mode):
        return _Note(path, "link", os.readlink(path))
    if stat.S_ISDIR(status.st_mode):
        return _Note(path, "folder")
    if not stat.S_ISREG(status.st_mode):
        return _Note(path, "unknown")
    if status.st_size <= COPY_BYTES_MAX:
        with suppress(OSError), FileIO(path) as source, FileIO(copy, "w") as target:
            shutil.copyfileobj(source, target)
            if target.tell() == status.st_size:  # else the disk is full
                return _Note(path, "file", str(copy), stat.S_IMODE(status.st_mode), status.st_mtime, str(status.st_ino))
        copy.unlink(missing_ok=True)
    return _Note(path, "uncopied")


def _is_unchanged(note: _Note) -> bool:
    """Return whether the path is a link with the noted target, or a file with the noted content."""
    filecmp.clear_cache()
    with suppress(OSError):
        if os.path.islink(note.path):
            return note.state == "link" and os.readlink(note.path) == note.content
        return note.state == "file" and filecmp.cmp(note.path, note.content, shallow=False)
    return False


def _link_or_copy(source: str, target: Path) -> None:
    try:
        os.link(source, target)  # the disk may have no room for another copy
    except OSError:
        shutil.copyfile(source, target)


def _put_back(note: _Note) -> None:
    """Give the path its noted state again."""
    path = Path(note.path)
    if note.state == "folder":
        path.mkdir(parents=True, exist_ok=True)
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    if note.state == "link":
        if not path.is_symlink():
            path.symlink_to(note.content)
        return
    if not _is_unchanged(note):
        shutil.copyfile(note.content, path)
    with suppress(PermissionError):  # it belongs to another user
        path.chmod(note.mode)
        os.utime(path, (note.modified_s, note.modified_s))
