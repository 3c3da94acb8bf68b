"""The checkpoint and the list of failed items on disk. The list's file also holds the lock."""

from __future__ import annotations

import fcntl
import json
import os
from contextlib import AbstractContextManager
from itertools import islice
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from trizone.backfill.checkpoint import BackfillCheckpoint, decode_checkpoint, is_other_file
from trizone.cluster.system.files import sync_file
from trizone.dynamo.values import Item
from trizone.errors import CommandError, explaining_os_errors
from trizone.local.data_directory import write_json


class CheckpointFiles:
    """One run at a time holds them, until `close`. All methods raise CommandError."""

    def __init__(self, path: Path) -> None:
        if os.path.isdir(path):
            raise CommandError(f"The checkpoint {path} is a folder; name a file.")
        self.path = path
        self.failed_path = path.with_name(f"{path.name.removesuffix('.json')}.failed.jsonl")
        with self._reporting():
            self._failed = self.failed_path.open("ab", buffering=0)
            try:
                fcntl.flock(self._failed, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if not os.fstat(self._failed.fileno()).st_nlink:  # a run that ended just now has removed it
                    raise BlockingIOError
            except BlockingIOError:
                self._failed.close()
                raise CommandError(
                    f"Another backfill is using the checkpoint {path}; wait for it, or stop it."
                ) from None

    def load(self, fresh: BackfillCheckpoint, *, restart: bool) -> BackfillCheckpoint:
        """Return the saved checkpoint of the same subject, or else `fresh`."""
        with self._reporting():
            if not self.path.exists():
                return fresh
            if is_other_file(data := self.path.read_bytes()):
                raise CommandError(f"{self.path} is not a checkpoint; move it, or name another file with --checkpoint.")
            if restart:
                return fresh
            try:
                saved = decode_checkpoint(data)
            except ValueError as error:
                raise self._unusable(str(error)) from None
            if difference := saved.subject.difference(fresh.subject):
                if (
                    not saved.count("changed")
                    and replace(saved.subject, transform=fresh.subject.transform) == fresh.subject
                ):
                    return fresh  # a corrected transform
                raise self._unusable(f"is for {difference}")
            if self.failed_path.stat().st_size < saved.failed_bytes:
                raise self._unusable(f"has lost its list of failed items, {self.failed_path}")
            return saved

    def drop_failures_after(self, size: int) -> None:
        """Cut the list to `size` bytes, because the items beyond the checkpoint will be seen again."""
        with self._reporting():
            self._failed.truncate(size)

    def add_failure(self, key: Item, error: str) -> int:
        """Append an item to the list, and return the number of bytes added."""
        rest = line = json.dumps({"Key": key, "Error": error}).encode() + b"\n"
        with self._reporting():
            while rest:
                rest = rest[self._failed.write(rest) :]
        return len(line)

    def first_failures(self, count: int) -> list[tuple[Item, str]]:
        """Return the keys and errors of the first failed items."""
        with self._reporting(), self.failed_path.open("rb") as file:
            try:
                return [(each["Key"], each["Error"]) for each in map(json.loads, islice(file, count))]
            except (ValueError, LookupError, TypeError):  # somebody has edited it
                return []

    def save(self, content: dict[str, Any]) -> None:
        """Replace the checkpoint atomically, once the failures that it counts are durable."""
        with self._reporting():
            sync_file(self._failed.fileno())
            write_json(self.path, content)

    def finish(self) -> None:
        """Delete the checkpoint, so that the next run starts from the first item."""
        with self._reporting():
            self.path.unlink(missing_ok=True)

    def close(self) -> None:
        """Give up the lock. An empty list is removed."""
        with self._reporting(), self._failed:
            if not os.fstat(self._failed.fileno()).st_size:
                self.failed_path.unlink(missing_ok=True)

    def _unusable(self, problem: str) -> CommandError:
        return CommandError(
            f"The checkpoint {self.path} {problem}; pass --restart to start from the first item, "
            "or name another file with --checkpoint."
        )

    def _reporting(self) -> AbstractContextManager[None]:
        return explaining_os_errors(f"The checkpoint {self.path} cannot be kept")
