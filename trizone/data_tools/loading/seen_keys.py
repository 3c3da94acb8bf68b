"""Remembers the keys that an import, a seed or a copy has written, to notice rows that replace each other."""

import hashlib
import sqlite3
from typing import Any, Final

from trizone.errors import CommandError

CACHE_KIB: Final = 32 << 10
"""The memory for about 700,000 keys. SQLite moves further ones to a temporary file."""


class SeenKeys:
    """A digest of the last row with each key, and the time of the last change. Its methods raise CommandError."""

    def __init__(self) -> None:
        self._database = sqlite3.connect("")
        self._execute(f"PRAGMA cache_size = -{CACHE_KIB}")
        self._execute("PRAGMA journal_mode = OFF")
        self._execute("CREATE TABLE rows (key PRIMARY KEY, content) WITHOUT ROWID")
        self._execute("CREATE TABLE changes (key PRIMARY KEY, time) WITHOUT ROWID")

    def collides(self, table: str, key: bytes, content: bytes) -> bool:
        """Remember a row, and return whether the previous one with its key had another content."""
        row = _key_digest(table, key), _digest(content)
        if self._execute("INSERT OR IGNORE INTO rows VALUES (?, ?)", *row).rowcount:
            return False
        return bool(self._execute("UPDATE rows SET content = ?2 WHERE key = ?1 AND content != ?2", *row).rowcount)

    def forget(self, table: str, key: bytes) -> None:
        """Forget a row that was deleted or changed on purpose."""
        self._execute("DELETE FROM rows WHERE key = ?", _key_digest(table, key))

    def is_outdated(self, table: str, key: bytes, time: float) -> bool:
        """Remember the time of a change, and return whether a later change of its key came before it."""
        statement = "INSERT INTO changes VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET time = ?2 WHERE time <= ?2"
        return not self._execute(statement, _key_digest(table, key), time).rowcount

    def close(self) -> None:
        """Delete the temporary file."""
        self._database.close()

    def _execute(self, statement: str, *values: Any) -> sqlite3.Cursor:
        try:
            return self._database.execute(statement, values)
        except sqlite3.Error as error:
            advice = "set TMPDIR to a folder with free space"
            raise CommandError(f"The keys of the rows cannot be remembered: {error}; {advice}.", code=1) from None


def _key_digest(table: str, key: bytes) -> bytes:
    return _digest(b"%b\0%b" % (table.encode(), key))


def _digest(data: bytes) -> bytes:
    return hashlib.blake2b(data, digest_size=16).digest()
