"""Stores a backfill's checkpoint and its list of failed items. The list's file is also the lock against other runs.

A backfill applies the user's transform to every item of a table. The checkpoint's `subject` identifies both. Its
`failed_bytes` and `undo_bytes` are the sizes that the list and the undo file (the old values) had when it was saved.
"""

import json
import os
from itertools import islice
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from trizone.cluster.system.files import sync_file
from trizone.data_tools.backfill.checkpoint import BackfillCheckpoint, decode_checkpoint
from trizone.dynamo.values import Item
from trizone.toolkit.local.checkpoint_file import CheckpointFile
from trizone.toolkit.local.data_directory import draft_of


class CheckpointFiles(CheckpointFile):
    """The two files of one backfill, locked until `close`. All methods raise CommandError."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, "backfill", ".failed.jsonl")
        # The base class has opened and locked the file with that suffix.
        self.failed_path = self._lock_path
        self._failed = self._lock

    def load(self, fresh: BackfillCheckpoint, *, restart: bool, has_undo_file: bool) -> BackfillCheckpoint:
        """Return the saved checkpoint, or `fresh` if there is none. One of another table or transform is an error."""
        with self._reporting():
            data = self.read()
            if data is None or restart:
                return fresh
            try:
                saved = decode_checkpoint(data)
            except ValueError as error:
                raise self.unusable(str(error)) from None
            if difference := saved.subject.difference(fresh.subject):
                is_same_table = replace(saved.subject, transform=fresh.subject.transform) == fresh.subject
                if is_same_table and not saved.count("changed"):
                    return fresh  # the earlier transform changed nothing, so a corrected one may simply start over
                raise self.unusable(f"is for {difference}")
            if self.failed_path.stat().st_size < saved.failed_bytes:
                raise self.unusable(f"has lost its list of failed items, {self.failed_path}")
            if saved.undo_bytes and not has_undo_file:
                raise self.unusable("is for a run with --undo-file, which this command lacks")
            return saved

    def uses(self, path: Path) -> bool:
        """Return whether the path is that of the checkpoint, its temporary file or the list."""
        return os.path.realpath(path) in map(os.path.realpath, (self.path, draft_of(self.path), self.failed_path))

    def drop_failures_after(self, size: int) -> None:
        """Cut the list to `size` bytes, because the items beyond the checkpoint will be seen again."""
        with self._reporting():
            self._failed.truncate(size)

    def add_failure(self, key: Item, error: str) -> int:
        """Append an item to the list, and return the number of bytes added."""
        rest = line = json.dumps({"Key": key, "Error": error}).encode() + b"\n"
        with self._reporting():
            while rest:
                written = self._failed.write(rest)
                rest = rest[written:]
        return len(line)

    def first_failures(self, count: int) -> list[tuple[Item, str]]:
        """Return the keys and errors of the first failed items."""
        with self._reporting(), self.failed_path.open("rb") as file:
            try:
                return [(each["Key"], each["Error"]) for each in map(json.loads, islice(file, count))]
            except ValueError, LookupError, TypeError:  # somebody has edited it
                return []

    def save(self, content: dict[str, Any]) -> None:
        """Replace the checkpoint atomically, once the failures that it counts are durable."""
        with self._reporting():
            sync_file(self._failed.fileno())
        super().save(content)
