"""The options and the results of an import."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import counted

DIALECTS: Final = ("aws-console", "tagged-json", "lists")
"""The values of --format that choose another reading of CSV or JSON."""
_FORMATS_OF_OPTIONS: Final = {
    "delimiter": {"CSV"},
    "header": {"CSV"},
    "sheet": {"XLSX"},
    "encoding": {"CSV", "DYNAMODB_JSON", "ION"},
    **{name: {"CSV", "XLSX"} for name in ("number", "boolean", "json", "thousands", "trim", "skip_totals")},
}
"""The options that only the readers of some formats use."""


@dataclass(frozen=True, kw_only=True)
class ImportOptions:
    """The options of `trizone table import`. A key is a name and a type, which may be empty."""

    name: str | None = None
    schema: Path | None = None
    key: tuple[str, str] | None = None
    sort_key: tuple[str, str] | None = None
    append: bool = False
    keep_last: bool = False
    format: str | None = None
    delimiter: str = ""
    header: tuple[str, ...] = ()
    number: tuple[str, ...] = ()
    boolean: tuple[str, ...] = ()
    json: tuple[str, ...] = ()
    thousands: str = ""
    trim: bool = False
    skip_totals: bool = False
    sheet: str = ""
    encoding: str = ""

    def unused_by(self, formats: set[str]) -> list[str]:
        """Return the given flags that have no effect on files of these formats."""
        unused = (name for name, used in _FORMATS_OF_OPTIONS.items() if getattr(self, name) and not used & formats)
        return [f"--{name.replace('_', '-')}" for name in unused]


@dataclass
class ImportedTable:
    """The counts of one table: `rows` were written, including `deletes`, and `bad_rows` were skipped."""

    name: str
    files: int
    created: bool
    rows: int = 0
    bad_rows: int = 0
    deletes: int = 0
    samples: list[str] = field(default_factory=list)
    """Under --encoding, a sentence for each file with its first text that is not ASCII, to show a wrong choice."""

    def summary(self) -> list[str]:
        """Return a sentence for the user, followed by the samples."""
        if not self.files:
            return [f"Created the table {self.name}." if self.created else f"The table {self.name} exists."]
        deletes = f", of which {self.deletes} deleted an item" if self.deletes else ""
        skipped = f"; skipped {counted(self.bad_rows, 'bad row')}" if self.bad_rows else ""
        rows = counted(self.rows, "row")
        files = counted(self.files, "file")
        lines = [f"Imported {rows} from {files} into {self.name}{deletes}{skipped}.", *self.samples]
        if self.samples:
            lines.append("If a text is garbled, import its file again by itself: UTF-8 files need no --encoding.")
        return lines


@dataclass(frozen=True)
class ImportResult:
    """The outcome of an import. It is not `complete` if a table may differ from the files; `problem` first says why."""

    tables: list[ImportedTable]
    complete: bool
    problem: str = ""


@dataclass
class ImportReporter:
    """Passes an import's warnings to `on_progress`, and remembers whether one made the import incomplete."""

    on_progress: ProgressCallback
    complete: bool = True
    problem: str = ""
    archive: tuple[str, str] = ("", "")
    """The temporary folder into which an archive is unpacked, and the archive's path."""

    def warn(self, text: str) -> None:
        """Report a warning, which may quote a file."""
        self.on_progress(ProgressEvent("warning", self.with_archive_path(text)))

    def warn_incomplete(self, text: str) -> None:
        """Report why a table may differ from what the files mean."""
        self.warn(text)
        self.complete = False
        self.problem = self.problem or self.with_archive_path(text)[:2_000]

    def with_archive_path(self, text: str) -> str:
        """Return the text with the archive's path in place of the temporary folder, which the user does not know."""
        return text.replace(*self.archive)
