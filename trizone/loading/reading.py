"""Reads the files of a source with an import's options."""

from __future__ import annotations

import io
from collections.abc import Iterator, Mapping
from pathlib import Path

from trizone.dynamo.table import ScalarType
from trizone.formats.reader import read_rows
from trizone.formats.rows import FileError, FileRow, Findings, Format, ReadOptions
from trizone.formats.signatures import START_BYTES, FileSignature, signature_of
from trizone.formats.streams import Decompressor, compression_of
from trizone.loading.options import DIALECTS, ImportOptions


def file_rows(
    file: io.BufferedReader,
    kind: Format,
    options: ImportOptions,
    findings: Findings,
    keys: tuple[str, ...],
    types: Mapping[str, ScalarType],
) -> Iterator[FileRow]:
    """Read a file's rows, without the empty ones. `types` are those of the table's key attributes."""
    numbers: dict[str, ScalarType] = dict.fromkeys(options.number, "N")
    how = ReadOptions(
        format=kind,
        compression=compression_of(file.peek(4)),
        delimiter=options.delimiter,
        types=numbers | dict(types),
        keys=keys,
        encoding=options.encoding,
        lenient=True,
        dialect=options.format if options.format in DIALECTS else "",
        booleans=options.boolean,
        json_columns=options.json,
        thousands=options.thousands,
        trim=options.trim,
        skip_totals=options.skip_totals,
        sheet=options.sheet,
    )
    return filter(None, read_rows(file, how, findings))


def content_of(path: Path) -> FileSignature:
    """Recognise a file by its first bytes. Raises OSError."""
    with path.open("rb") as file:
        try:
            return signature_of(io.BufferedReader(Decompressor(file, compression_of(file.peek(4)))).read(START_BYTES))
        except FileError:
            return signature_of(b"")
