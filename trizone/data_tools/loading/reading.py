"""Reads an import's files: parses their rows, recognises their formats, and checks compressed ones for damage."""

import io
from collections.abc import Iterator, Mapping
from pathlib import Path

from trizone.data_tools.loading.options import DIALECTS, ImportOptions
from trizone.dynamo.table import ScalarType
from trizone.formats.json_items import BUFFERS_DIALECT
from trizone.formats.reader import read_rows
from trizone.formats.rows import FileError, FileRow, Findings, Format, ReadOptions
from trizone.formats.signatures import START_BYTES, FileSignature, is_text, signature_of
from trizone.formats.streams import COMPRESSED_SUFFIXES, Decompressor, checking_steps, compression_of


def file_rows(
    file: io.BufferedReader,
    kind: Format,
    options: ImportOptions,
    findings: Findings,
    keys: tuple[str, ...],
    types: Mapping[str, ScalarType],
) -> Iterator[FileRow]:
    """Read a file's rows, without the empty ones.

    `keys` and `types` describe the table's key attributes, as far as they are known. The parser adds its warnings, and
    any table definitions in the file, to `findings`.
    """
    how = ReadOptions(
        format=kind,
        compression=compression_of(file.peek(4)),
        delimiter=options.delimiter,
        header=options.header,
        types=dict(types),
        keys=keys,
        encoding=options.encoding,
        lenient=True,
        dialect=options.format if options.format in (*DIALECTS, BUFFERS_DIALECT) else "",
        numbers=options.number,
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
    return signature_of(start_of(path))


def start_of(path: Path) -> bytes:
    """Return a file's first bytes after decompression, or none if they are damaged. Raises OSError."""
    with path.open("rb") as file:
        try:
            compression = compression_of(file.peek(4))
            return io.BufferedReader(Decompressor(file, compression)).read(START_BYTES)
        except FileError:
            return b""


def damage_in(path: Path) -> str:
    """Read a compressed file to its end, and say what is wrong with it, if anything. Raises OSError."""
    with path.open("rb") as file:
        compression = compression_of(file.peek(4))
        if compression == "NONE":
            is_broken = path.name.lower().endswith(COMPRESSED_SUFFIXES) and not is_text(file.read(START_BYTES))
            return "The file is cut off or damaged: it does not begin as a compressed file does" if is_broken else ""
        try:
            for _ in checking_steps(file, compression):
                pass
        except FileError as error:
            return str(error)
    return ""
