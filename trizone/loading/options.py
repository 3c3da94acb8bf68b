"""What an import is told, and what it tells."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

WARNINGS_KEPT: Final = 1_000
DIALECTS: Final = ("aws-console", "tagged-json", "lists")
"""The values of --format that choose another reading of CSV or JSON."""


@dataclass(frozen=True, kw_only=True)
class ImportOptions:
    """The options of `trizone table import`. A key is a name and a type, which may be empty."""

    name: str | None = None
    schema: Path | None = None
    key: tuple[str, str] | None = None
    sort_key: tuple[str, str] | None = None
    append: bool = False
    format: str | None = None
    delimiter: str = ""
    number: tuple[str, ...] = ()
    boolean: tuple[str, ...] = ()
    json: tuple[str, ...] = ()
    thousands: str = ""
    trim: bool = False
    skip_totals: bool = False
    sheet: str = ""
    encoding: str = ""

    @classmethod
    def of(cls, arguments: object) -> ImportOptions:
        """Those that the command's parser has read."""
        given: dict[str, Any] = {name: getattr(arguments, name) for name in cls.__annotations__}
        given |= {name: tuple(each) for name, each in given.items() if isinstance(each, list)}
        return cls(**given)


@dataclass
class ImportedTable:
    """`rows` were written, among them `deletes`, and `bad_rows` were skipped."""

    name: str
    files: int
    created: bool
    rows: int = 0
    bad_rows: int = 0
    deletes: int = 0


@dataclass
class ImportResult:
    """`warnings` has the first of the lines that `report` got. `complete` is false if the command would end with 1."""

    report: Callable[[str], None]
    tables: list[ImportedTable] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    complete: bool = True
    archive: tuple[str, str] = ("", "")
    """The folder into which an archive is unpacked, and the name that messages use instead."""

    def warn(self, text: str) -> None:
        """Report a line, which may quote a file."""
        text = text.replace(*self.archive)
        if len(self.warnings) < WARNINGS_KEPT:
            self.warnings.append(text[:2_000])
        self.report(text)

    def doubt(self, text: str) -> None:
        """Report why a table may differ from what the files mean."""
        self.warn(text)
        self.complete = False
