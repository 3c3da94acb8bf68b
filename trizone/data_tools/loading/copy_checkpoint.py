"""Saves the progress of `trizone table copy`, so that an interrupted copy can resume.

The file holds a `CopyCheckpoint`, in the format of `trizone.toolkit.local.checkpoint_format`.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from trizone.cluster.runtime.text_files import read_limited
from trizone.errors import CommandError
from trizone.toolkit.local.checkpoint_file import CheckpointFile, CheckpointInUseError
from trizone.toolkit.local.checkpoint_format import decode_progress, encode_progress
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

FORMAT: Final = 1
_OTHER_BYTES_MAX: Final = 16 << 20
"""The size limit for the checkpoints that `SavedCopy.nearby` reads."""


class ItemCounts(msgspec.Struct, omit_defaults=True):
    """The numbers of items by outcome.

    `kept` items were in the destination already. `expired` items, and `unindexed` ones that do not fit the key of an
    index, were copied nevertheless.
    """

    copied: int = 0
    kept: int = 0
    refused: int = 0
    expired: int = 0
    unindexed: int = 0

    def add(self, other: ItemCounts) -> None:
        """Add the other's counts to these."""
        for name in self.__struct_fields__:
            setattr(self, name, getattr(self, name) + getattr(other, name))


class TableProgress(msgspec.Struct, omit_defaults=True):
    """The progress of one table's copy.

    The ids tell apart tables of the same name; `destination_id` is empty while the table is being created.

    In the stage "items", all items up to the key `after` are finished and counted. If a copy has `created` the table,
    the stage "schema" then adds what CreateTable left out. `lacking` names what the destination refused of that.
    """

    source_id: str
    destination_id: str
    created: bool
    stage: Literal["items", "schema", "done"] = "items"
    after: dict[str, Any] | None = None
    counts: ItemCounts = msgspec.field(default_factory=ItemCounts)
    lacking: list[str] = []


class CopyCheckpoint(msgspec.Struct):
    """The file's content: the table names on the command line (`subject`), and the progress of each begun table."""

    subject: list[str]
    tables: dict[str, TableProgress] = {}


class SavedCopy:
    """A copy's checkpoint and its file, until `close`. Its methods raise CommandError.

    A file that `is_optional` and cannot be written gets a warning instead, so that a copy also runs in a read-only
    folder or on a full disk.
    """

    def __init__(self, path: Path, subject: list[str], on_progress: ProgressCallback, *, is_optional: bool) -> None:
        self.path = path
        self._checkpoint = CopyCheckpoint(subject)
        self._on_progress = on_progress
        self._is_optional = is_optional
        self._has_warned = False
        self._file: CheckpointFile | None = None
        self.can_resume = False
        try:
            self._file = CheckpointFile(path, "copy")
        except CommandError as error:
            self._failed(error)

    @property
    def tables(self) -> dict[str, TableProgress]:
        """The copies that were begun, by their names."""
        return self._checkpoint.tables

    def load(self, *, restart: bool) -> None:
        """Read the file, if there is one. A restart only keeps which tables still wait for a part of their schema."""
        if self._file is None:
            return
        data = self._file.read()
        if data is None:
            return
        try:
            saved = decode_progress(data, CopyCheckpoint, FORMAT)
        except ValueError as error:
            if restart:
                return
            raise self._file.unusable(str(error)) from None
        if restart:
            for name, each in saved.tables.items():
                if each.created and each.stage != "done":
                    # An empty `source_id` marks restarted progress, which fits any source.
                    self.tables[name] = TableProgress("", each.destination_id, created=True)
        elif saved.subject != self._checkpoint.subject:
            raise self._file.unusable("is for a copy of other tables")
        else:
            self._checkpoint = saved
            self.can_resume = True

    def nearby(self) -> Iterator[tuple[Path, TableProgress]]:
        """Yield the tables' progress in this checkpoint and in the readable ones with default names beside it."""
        for path in sorted({self.path, *self.path.parent.glob("trizone-copy-*.json")}):
            with suppress(OSError, ValueError, CommandError):
                saved = decode_progress(read_limited(path, _OTHER_BYTES_MAX), CopyCheckpoint, FORMAT)
                yield from ((path, each) for each in saved.tables.values())

    def save(self) -> None:
        """Replace the file."""
        try:
            if self._file:
                self._file.save(encode_progress(self._checkpoint, FORMAT))
                self.can_resume = True
        except CommandError as error:
            self._failed(error)

    def finish(self) -> None:
        """Delete the file."""
        if self._file:
            self._file.finish()

    def close(self) -> None:
        """Let other runs use the file."""
        if self._file:
            with suppress(CommandError):  # an empty lock file that stays does no harm
                self._file.close()

    def _failed(self, error: CommandError) -> None:
        """Raise the error, or warn once if the copy can go on without the file."""
        if not self._is_optional or isinstance(error, CheckpointInUseError):
            raise error
        if not self._has_warned:
            advice = "The copy goes on without it; --checkpoint names another file."
            self._on_progress(ProgressEvent("warning", f"{error} {advice}"))
        self._has_warned = True
