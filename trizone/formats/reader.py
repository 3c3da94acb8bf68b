"""Reads a file of any import format, row by row."""

import csv
import io
from collections.abc import Callable, Iterator
from importlib.util import find_spec
from typing import IO

from trizone.cluster.runtime.text_decoding import EncodingError
from trizone.formats.csv_rows import csv_rows
from trizone.formats.json_rows import PIECE_LENGTH, json_rows
from trizone.formats.rows import FileError, FileRow, Findings, OnWait, ReadOptions, Rows, error_row
from trizone.formats.streams import Decompressor, text_lines

type _Split = Callable[[io.BufferedReader, str, int], Iterator[str]]


def read_rows(
    file: IO[bytes],
    options: ReadOptions,
    findings: Findings | None = None,
    *,
    content: Decompressor | None = None,
    split: _Split = text_lines,
    on_wait: OnWait | None = None,
) -> Rows:
    """Yield the file's rows. Bad content gives rows with an error, never an exception.

    None is yielded for input without a row, such as a blank line. Warnings are added to `findings`.
    As in DynamoDB's ImportTable, a syntax error ends the file. With `options.lenient`, which `trizone table import`
    sets, reading continues. `bookmarks.py` passes the file's `content`, and its own way to `split` it into lines.
    A caller on an event loop passes `on_wait`, because Ion is parsed by another process.
    """
    line = 0  # the last row's line, to locate an error that ends the file
    content = content or Decompressor(file, options.compression)
    try:
        for row in _rows(file, content, options, findings or Findings(), split, on_wait):
            content.frames = 0  # the decompressor's limit on zstd frames applies to each row separately
            yield row
            if row is not None:
                line = row.line
                if row.malformed and not options.lenient:
                    return
            elif options.format != "ION":  # an empty line; Ion numbers its values instead
                line += 1
    except EncodingError as error:
        remedy = "save the file as UTF-8" + (", or name its --encoding" if options.lenient else "")
        problem = f"The line is not {error.encoding}, so the rest of the file is skipped; {remedy}"
        yield FileRow(error.line, error=problem, malformed=True)
    except (FileError, csv.Error) as error:
        yield error_row(line + 1, error, malformed=True, text="{}; the rest of the file is skipped")


def missing_extra(file_format: str | None) -> tuple[str, str] | None:
    """If this process cannot read the format, return the beginning of a sentence about that, and the lacking extra."""
    if file_format == "ION" and not (find_spec("amazon") and find_spec("amazon.ion")):
        return "Ion imports need amazon-ion, which C and C++ compilers build for", "ion"
    if file_format == "XLSX" and not find_spec("openpyxl"):
        return "Unless you save them as CSV, workbooks need", "excel"
    return None


def missing_library(file_format: str | None) -> str | None:
    """Say what to install, if this process cannot read the format. It names no path, so clients may see it."""
    if missing := missing_extra(file_format):
        return "{} the extra trizone[{}]; see `trizone manual install#extras`".format(*missing)
    return None


def _rows(
    file: IO[bytes],
    decompressor: Decompressor,
    options: ReadOptions,
    findings: Findings,
    split: _Split,
    on_wait: OnWait | None,
) -> Rows:
    """Return the rows from the format's own reader. Raises FileError."""
    if advice := missing_library(options.format):
        raise FileError(advice)
    if options.format == "XLSX":
        from trizone.formats.sheets.workbooks import workbook_rows  # the library is an extra

        return workbook_rows(file, options, findings)
    content: io.BufferedReader = io.BufferedReader(decompressor)
    if options.format == "ION":
        from trizone.formats.ion_rows import ion_rows  # multiprocessing is slow to import

        return ion_rows(content, options, on_wait)
    if options.format == "CSV":
        return csv_rows(split(content, options.encoding, 0), options, findings)
    # Lenient JSON may be one huge line, so it is read in pieces. 0 asks for whole lines.
    return json_rows(split(content, options.encoding, PIECE_LENGTH if options.lenient else 0), options, findings)
