"""The options, results and limits that the readers of all import formats share.

A record is one entry of a file, such as a line of JSON. A reader turns it into a row, which has an item or an error.
"""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

import msgspec

from trizone.dynamo.table import ScalarType

type Format = Literal["DYNAMODB_JSON", "ION", "CSV", "XLSX"]
type Compression = Literal["NONE", "GZIP", "ZSTD"]

RECORD_BYTES_MAX: Final = 4 << 20
"""An item of 400 KB takes up to 2.9 MB as JSON."""
RECORD_TOO_LARGE: Final = "The record is larger than 4 MB"
NESTED_TOO_DEEPLY: Final = "The value is nested too deeply"
VALUES_MAX: Final = 420_000
"""The most values in one item's record. Each takes at least a byte of the 400 KB, and the surplus is for wrappers."""
TOO_MANY_VALUES: Final = "The record has more values than an item of 400 KB can hold"


class FileError(Exception):
    """The rest of a file cannot be read."""


class TooManyValuesError(ValueError):
    """A JSON record is too large for an item, though it may be well-formed."""


class ReadOptions(msgspec.Struct, frozen=True, kw_only=True):
    """How to read a file. `types` has the CSV columns that are not strings, and `keys` the table's key attributes.

    Without `lenient` the rules are ImportTable's. With it, reading continues after a malformed row, the delimiter and
    the header of CSV are detected, and JSON may be plain, in an array, or what another tool wrote. The fields below it
    are the options of `trizone table import`: `dialect` is a value of --format that selects a variant of CSV or JSON.
    """

    format: Format
    compression: Compression = "NONE"
    delimiter: str = ""
    header: tuple[str, ...] = ()
    types: dict[str, ScalarType] = {}
    keys: tuple[str, ...] = ()
    encoding: str = ""
    lenient: bool = False
    dialect: str = ""
    numbers: tuple[str, ...] = ()
    booleans: tuple[str, ...] = ()
    json_columns: tuple[str, ...] = ()
    thousands: str = ""
    trim: bool = False
    skip_totals: bool = False
    sheet: str = ""

    @property
    def values_max(self) -> int:
        """The most values that one record may have. A record of an incremental export may have two items."""
        return VALUES_MAX * (2 if self.lenient else 1)


class SeedFile(NamedTuple):
    """A file of a seed, with the table that it fills, if a project names that.

    With `has_buffers`, its top-level Buffers are binary values, as serverless-dynamodb-local reads its `sources`.
    """

    table: str
    path: Path
    has_buffers: bool = False


class FileRow(msgspec.Struct, omit_defaults=True):
    """An `item` that is not validated yet, or an `error`. `line` is its first line; in Ion, the value's number."""

    line: int
    item: Any = None
    error: str = ""
    malformed: bool = False
    """The error is one of syntax."""
    deleted: bool = False
    """`item` is the key of an item to delete."""
    key_names: tuple[str, ...] = ()
    """For a change from a stream or an incremental export, the key attributes of its table."""
    time: float = 0
    """The time of a stream record in epoch seconds, or 0 if it is unknown."""
    table: str = ""
    """The table that the file names for this row."""
    request: tuple[str, dict[str, Any]] | None = None
    """An operation and its input without the table, for a write that no batch can make. `item` is its item or key."""
    facet: str = ""
    """The name of the item's facet in a NoSQL Workbench model."""


class Findings(msgspec.Struct):
    """What a lenient reader learns besides the rows."""

    notes: dict[str, tuple[int, str]] = {}
    """Warnings with their lines, by kind. Line 0 stands for the whole file."""
    losses: set[str] = set()
    """The kinds of the notes which say that something is missing from the rows."""
    definitions: dict[str, dict[str, Any]] = {}
    """CreateTable's input or a table's description, by the table's name."""
    cursor: str | None = None
    """For a file of saved Scan or Query responses, the name of the last one's paging member, such as LastEvaluatedKey.

    It is "" if that response is the final page, and None if the file has no such response.
    """
    late_table: str = ""
    """The table that a response names only after so many items that their rows do not have it."""

    def note(self, kind: str, line: int, text: str) -> None:
        """Keep the first warning of each kind."""
        self.notes.setdefault(kind, (line, text))

    def note_loss(self, kind: str, line: int, text: str) -> None:
        """Keep a warning that makes the import incomplete."""
        self.note(kind, line, text)
        self.losses.add(kind)


type Rows = Iterator[FileRow | None]
"""A file's rows. Readers yield None for skipped input, such as a blank line, so that no `next` call takes long."""
type OnWait = Callable[[int], None]
"""Gets a file descriptor, just before a reader yields None. The next `next` call blocks until that is readable."""


def error_row(line: int, error: Exception, *, malformed: bool = False, text: str = "{}") -> FileRow:
    """Return the row that reports an exception. Its message takes the place of the braces in `text`."""
    return FileRow(line, error=text.format(error), malformed=malformed)


def row_of(
    line: int, record: object, options: ReadOptions, convert: Callable[[Any], Any] = lambda item: item
) -> FileRow:
    """Return the row for a record of an export. `convert` turns its attribute maps into DynamoDB JSON."""
    if isinstance(record, dict):
        if len(record) == 1 and "Item" in record:
            return FileRow(line, convert(record["Item"]))
        if options.lenient and is_change(record):
            item = convert(record.get("NewImage", record["Keys"]))
            return FileRow(line, item, deleted="NewImage" not in record, key_names=names_in(record["Keys"]))
    return FileRow(line, error="Expected an object with the single member 'Item'", malformed=True)


def is_change(record: dict[str, Any]) -> bool:
    """Return whether this is a record of an incremental export."""
    return "Keys" in record and record.keys() - {"NewImage", "OldImage"} == {"Keys", "Metadata"}


def names_in(key: object) -> tuple[str, ...]:
    """Return the names of a key's attributes, or none if it is malformed."""
    return tuple(key) if isinstance(key, dict) else ()
