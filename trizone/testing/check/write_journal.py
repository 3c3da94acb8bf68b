"""Undoes what a rerun has written into the project, such as snapshots, coverage and reports.

A process of the rerun notes each path's state just before it first changes that path. Only those paths are put back, so
the user may edit other files during a check. The notes are files, because a rerun can have many processes:
`command/hook/writes.cjs` makes the same ones for Node.js.

A leftover is better than a loss. So a path is left alone if its state at the start of the run is not known for sure,
or if it may hold the only copy of something.
"""

from __future__ import annotations

import filecmp
import json
import os
import shutil
import stat
import tempfile
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from hashlib import sha256
from io import FileIO  # tests replace `open`
from pathlib import Path
from threading import get_ident
from typing import Final, Literal, NamedTuple

from trizone.cluster.system.kernel import KERNEL_FOLDERS
from trizone.toolkit.terminal.text import printable

UNGUARDED_FOLDERS: Final = frozenset((".git", "__pycache__", "node_modules", "site-packages"))
"""They hold caches and other programs' state, and no results."""
COPY_BYTES_MAX: Final = 32 << 20
"""A larger file is not put back, because every rerun would have to copy it."""
LISTED_PATHS_MAX: Final = 100_000
"""Bounds the listing of what existed before the reruns, since a repository's top may be a home folder."""


class _Note(NamedTuple):
    """A path's state before its first change.

    For "prefix", all files whose paths begin with `path` are new. "unknown" and "uncopied" paths are left alone. So
    is a "displaced" file, onto which the only copy of another was moved. A "backup" is a copy of the file in `content`.
    """

    path: str
    state: Literal["absent", "file", "folder", "link", "prefix", "unknown", "uncopied", "displaced", "backup"]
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
        others = map(_as_prefix, (folder, Path(tempfile.gettempdir()), *KERNEL_FOLDERS, *temporary))
        self.unguarded = tuple(each for each in others if not any(top.startswith(each) for top in self.guarded))
        self.warnings: dict[str, str] = {}
        """What could not be undone, and why: once for each path, and once for all new files."""
        self.notes = folder / "latest"
        self._first_run: list[_Note] = []
        self._intact_results: set[str] = set()
        self._existing: set[str] = set()
        self._existing_by_size: defaultdict[int, set[str]] = defaultdict(set)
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
                        elif size := _file_size(entry.path):
                            self._existing_by_size[size].add(entry.path)

    def begin(self) -> None:
        """Forget the notes of the previous run, and see which of the first run's files have been edited since."""
        self._intact_results.clear()
        for note in (each for each in self._first_run if each.state == "file"):
            if _has_noted_content(note):
                self._intact_results.add(note.path)
            elif size := _file_size(note.path):
                self._existing_by_size[size].add(note.path)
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
                moved = target + each.removeprefix(source)
                self._note(moved)
                self._move_backup(each, moved)
                if not self._is_replaceable(each):
                    earlier = self._note_of(moved)
                    has_copy = earlier.state in ("file", "displaced")
                    self._save(earlier._replace(state="displaced" if has_copy else "unknown"), "w")

    def before_copy(self, source: str, target: str) -> None:
        """Note that the target may be a backup. It is kept if its source is changed and cannot be put back."""
        source, target = os.path.realpath(source), os.path.realpath(target)
        if self.guards(target) and os.stat(source).st_mtime_ns < self._begun_at_ns:
            self._save_backup(source, target)

    def keep_first_run(self) -> None:
        """Copy what the latest run has left. A later one may remove that unseen, as with `rm -rf` in a script."""
        self.list_existing()
        copies = self._folder / "first"
        copies.mkdir()
        for number, note in enumerate(each for each in self._read() if each.state != "backup"):
            for index, path in enumerate(_paths_of(note)):
                with suppress(OSError):
                    self._first_run.append(_state_of(path, copies / f"{number}.{index}"))

    def undo(self) -> None:
        """Put back what the run has changed. A new folder stays if somebody else has put a file into it."""
        notes = self._read()
        found_absent = {path for each in notes if each.state in ("absent", "prefix") for path in _paths_of(each)}
        new = set(filter(os.path.lexists, found_absent - self._existing))
        lost = next(filter(self._may_be_lost, notes), None)
        if lost is None:
            _remove_new(new - self._backups_among(new, notes, found_absent))
        elif new:  # any of them may hold its content, as an archive does
            warning = f"Warning: a rerun's new files stay, such as {min(new)}: one may be a backup of {lost.path}."
            self.warnings.setdefault("new files", printable(warning))
        for note in notes:
            self._restore(note)
        for note in self._first_run:
            was_edited = note.state == "file" and note.path not in self._intact_results
            if not os.path.lexists(note.path) or (note.path in found_absent and not was_edited):
                self._restore(note)

    def _may_be_lost(self, note: _Note) -> bool:
        """Return whether the run has changed or removed a file of the user that the journal has no copy of."""
        if note.state == "unknown":
            return note.path in self._existing and not _is_folder(note.path)
        return note.state == "uncopied"

    def _backups_among(self, new: set[str], notes: list[_Note], found_absent: set[str]) -> set[str]:
        """Return the new files that may be backups of files which have changed and cannot be put back.

        A copy that is made by reading and writing has no note, so a file of the same size counts as a backup too.
        """
        restorable = {each.path for each in notes if each.state == "file"}
        copies = (each for each in notes if each.state == "backup" and each.content not in restorable)
        backups = {each.path for each in copies if self._is_changed_or_gone(each.content)}

        restorable |= {path for path in self._intact_results if path in found_absent or not os.path.lexists(path)}
        sizes = {path: _file_size(path) for path in new}
        for size in set(sizes.values()):
            if any(path not in restorable and self._is_changed_or_gone(path) for path in self._existing_by_size[size]):
                backups.update(path for path in new if sizes[path] == size)
        return backups

    def _is_changed_or_gone(self, path: str) -> bool:
        with suppress(OSError):
            return self._has_changed(path)
        return True

    def _save_backup(self, original: str, backup: str) -> None:
        with FileIO(f"{self._file_of(backup)}.backup.json", "w") as file:
            file.write(json.dumps(_Note(backup, "backup", original)._asdict()).encode())

    def _move_backup(self, source: str, target: str) -> None:
        """Let a backup stay one under its new name."""
        with suppress(FileNotFoundError), FileIO(f"{self._file_of(source)}.backup.json") as file:
            self._save_backup(json.loads(file.read())["content"], target)

    def _note(self, path: str) -> None:
        """Note the path and its folders, unless that has been done."""
        if not self.guards(path) or os.access(file := self._file_of(path), os.F_OK):
            return
        self._note(os.path.dirname(path))
        if os.path.lexists(path) and self._has_changed(path):  # by an unseen process
            self._save(_Note(path, "unknown"), "x")
            return
        # The copy comes first, so that no other thread or process can find the note and write meanwhile.
        self._save(_state_of(path, file.with_suffix(f".{os.getpid()}.{get_ident()}")), "x")

    def _is_replaceable(self, path: str) -> bool:
        """Return whether nothing is lost if the file is deleted after a move: it is put back, or is this run's own."""
        if not self.guards(path):
            return os.lstat(path).st_mtime_ns >= self._begun_at_ns
        return self._note_of(path).state not in ("unknown", "uncopied", "displaced")

    def _has_changed(self, path: str) -> bool:
        return os.lstat(path).st_ctime_ns > self._begun_at_ns

    def _note_of(self, path: str) -> _Note:
        with suppress(OSError, ValueError), FileIO(self._file_of(path)) as file:
            return _Note(**json.loads(file.read()))
        return _Note(path, "unknown")

    def _file_of(self, path: str) -> Path:
        return self.notes / f"{sha256(os.fsencode(path)).hexdigest()}.json"

    def _save(self, note: _Note, mode: Literal["x", "w"]) -> None:
        with suppress(FileExistsError), FileIO(self._file_of(note.path), mode) as file:
            file.write(json.dumps(note._asdict()).encode())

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
        elif note.state == "displaced":
            if not _has_noted_content(note):
                problem = "it may now be the only copy of a file that was moved there"
        elif note.state in ("file", "folder", "link") and _entry(note.path) != note.path:
            problem = "one of its folders has become a link"
        else:
            try:
                _put_back(note)
            except OSError as error:
                problem = str(error.strerror)
        if not problem or note.path in self.warnings:
            return
        warning = f"Warning: a rerun has changed {note.path}, which cannot be put back: {problem}."
        if note.state in ("file", "displaced"):
            with suppress(OSError):
                warning += f" Its earlier content is in {_rescue(note)}."
        self.warnings[note.path] = printable(warning)


def _as_prefix(folder: Path) -> str:
    return os.path.join(os.path.realpath(folder), "")


def _entry(path: str) -> str:
    """Return the absolute path of a folder's entry, without following that entry if it is a link."""
    folder, name = os.path.split(os.path.abspath(path))
    return os.path.join(os.path.realpath(folder), name)


def _is_folder(path: str) -> bool:
    return os.path.isdir(path) and not os.path.islink(path)


def _file_size(path: str) -> int:
    """Return the size of a regular file, and 0 for any other path."""
    with suppress(OSError):
        status = os.lstat(path)
        return status.st_size if stat.S_ISREG(status.st_mode) else 0
    return 0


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


def _remove_new(paths: set[str]) -> None:
    for path in sorted(paths, reverse=True):
        with suppress(OSError):
            if _entry(path) == path:  # no link has taken the place of one of its folders
                _remove(path)


def _remove(path: str) -> None:
    if _is_folder(path):
        os.rmdir(path)
    else:
        os.unlink(path)


def _has_noted_content(note: _Note) -> bool:
    filecmp.clear_cache()
    with suppress(OSError):
        return filecmp.cmp(note.path, note.content, shallow=False)
    return False


def _rescue(note: _Note) -> str:
    """Give a file's copy a place that outlasts the check, and return that."""
    saved = os.path.join(tempfile.mkdtemp(prefix="saved-by-trizone-"), os.path.basename(note.path))
    try:
        os.link(note.content, saved)  # the disk may have no room for another copy
    except OSError:
        shutil.copyfile(note.content, saved)
    return saved


def _put_back(note: _Note) -> None:
    """Give an existing path its noted state again. A file keeps its inode, since it may be open."""
    path = Path(note.path)
    if note.state not in ("file", "folder", "link"):
        return
    if path.is_symlink():
        path.unlink()
    if note.state == "folder":
        path.mkdir(parents=True, exist_ok=True)
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.exists() and str(path.stat().st_ino) != note.inode:  # it may be a hard link to another file
        path.unlink()
    if note.state == "link":
        path.symlink_to(note.content)
        return
    if not _has_noted_content(note):
        shutil.copyfile(note.content, path)
    with suppress(PermissionError):  # it belongs to another user
        path.chmod(note.mode)
        os.utime(path, (note.modified_s, note.modified_s))
