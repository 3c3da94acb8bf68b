"""Reads a file of any import format, row by row."""

from __future__ import annotations

import csv
from typing import IO

from trizone.router.formats.csv_rows import csv_rows
from trizone.router.formats.json_rows import DOCUMENT_LENGTH_MAX, json_rows
from trizone.router.formats.rows import RECORD_BYTES_MAX, FileError, FileRow, ReadOptions, Rows
from trizone.router.formats.streams import decompressed, text_lines


def read_rows(file: IO[bytes], options: ReadOptions) -> Rows:
    """The file's rows. Bad content gives rows with an error, never an exception.

    As on DynamoDB, a malformed row is the last of its file, unless the options are lenient.
    """
    line = 0
    try:
        for row in _rows(file, options):
            yield row
            line = line + 1 if row is None else row.line
            if row is not None and row.malformed and not options.lenient:
                return
    except (FileError, csv.Error) as error:
        yield FileRow(line + 1, error=f"{error}; the rest of the file is skipped", malformed=True)


def _rows(file: IO[bytes], options: ReadOptions) -> Rows:
    content = decompressed(file, options.compression)
    if options.format == "ION":
        from trizone.router.formats.ion_rows import ion_rows  # the library is slow to import

        return ion_rows(content, options)
    if options.format == "CSV":
        return csv_rows(text_lines(content, options.encoding), options)
    length_max = DOCUMENT_LENGTH_MAX if options.lenient else RECORD_BYTES_MAX
    return json_rows(text_lines(content, options.encoding, length_max), options)
