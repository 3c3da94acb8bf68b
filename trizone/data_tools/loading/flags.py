"""The text form of `ImportOptions`, such as `--key id --trim`.

The command line, a seed's options files and the console's dialog share it. It is quick to import.
"""

import argparse
from collections.abc import Sequence
from dataclasses import fields
from pathlib import Path
from typing import Any, Final, NoReturn

from trizone.data_tools.loading.options import DIALECTS, ImportOptions

_FORMATS: Final = ("json", "ion", "csv", "xlsx", *DIALECTS)


class _RaisingParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise ValueError(message)


def parse_flags(words: Sequence[str]) -> ImportOptions:
    """Return the options that these flags give. They may not be abbreviated. Raises ValueError."""
    parser = _RaisingParser(add_help=False, allow_abbrev=False)
    add_import_flags(parser)
    return options_from(parser.parse_args(words))


def options_from(arguments: argparse.Namespace) -> ImportOptions:
    """Return the options that a parser with `add_import_flags` has read."""
    given: dict[str, Any] = {field.name: getattr(arguments, field.name) for field in fields(ImportOptions)}
    given |= {name: tuple(each) for name, each in given.items() if isinstance(each, list)}
    return ImportOptions(**given)


def add_import_flags(load: argparse.ArgumentParser) -> None:
    """Add a flag for each field of `ImportOptions`."""
    load.add_argument(
        "--name", help="load into this table (default: the one that the files name, or the file's or folder's name)"
    )
    schema = load.add_mutually_exclusive_group()
    schema.add_argument(
        "--schema",
        type=Path,
        metavar="FILE",
        help="create the table from this output of DescribeTable or input of CreateTable (default: the files' schema)",
    )
    schema.add_argument(
        "--key",
        type=key_attribute,
        metavar="NAME[:TYPE]",
        help="create the table with this partition key; TYPE is S, N or B (default: the files' schema)",
    )
    load.add_argument(
        "--sort-key", type=key_attribute, metavar="NAME[:TYPE]", help="add this sort key to --key (default: none)"
    )
    load.add_argument("--append", action="store_true", help="write to a table that has items; equal keys are replaced")
    load.add_argument(
        "--keep-last", action="store_true", help="accept that of different rows with one key, the last wins"
    )
    load.add_argument(
        "--format",
        choices=_FORMATS,
        metavar="FORMAT",
        help="read all files in this format; a warning suggests a dialect that may apply "
        "(one of: %(choices)s; default: by their extensions)",
    )
    load.add_argument(
        "--delimiter", type=_delimiter, default="", help="split CSV at this character, or at tab (default: detected)"
    )
    load.add_argument(
        "--header",
        type=_header,
        default=(),
        metavar="NAME,NAME",
        help="name the columns of CSV that has no header (default: the file's header)",
    )
    load.add_argument(
        "--number",
        action="append",
        default=[],
        metavar="COLUMN",
        help="read this CSV column as numbers (repeatable; default: none)",
    )
    load.add_argument(
        "--boolean",
        action="append",
        default=[],
        metavar="COLUMN",
        help="read this column as true and false (repeatable; default: none)",
    )
    load.add_argument(
        "--json",
        action="append",
        default=[],
        metavar="COLUMN",
        help="read this column as plain JSON (repeatable; default: none)",
    )
    load.add_argument(
        "--thousands",
        choices=("comma", "dot"),
        default="",
        help="expect this thousands separator, as in 1,234.5 or 1.234,5 (default: detected)",
    )
    load.add_argument("--trim", action="store_true", help="remove the spaces around cells")
    load.add_argument("--skip-totals", action="store_true", help="leave out rows that begin with a cell such as Total")
    load.add_argument("--sheet", default="", metavar="NAME", help="read this sheet of a workbook (default: the first)")
    load.add_argument(
        "--encoding",
        type=_encoding,
        default="",
        help="read files without a byte order mark in this encoding, such as cp1252 or shift_jis (default: UTF-8)",
    )


def key_attribute(text: str) -> tuple[str, str]:
    """Parse NAME[:TYPE] into a name and a type, which is empty if none is given."""
    name, _, kind = text.rpartition(":")
    return (name, kind.upper()) if name and kind.upper() in ("S", "N", "B") else (text, "")


def _delimiter(text: str) -> str:
    if text in ("tab", "\\t"):
        return "\t"
    if len(text) > 1 or text in ('"', "\r", "\n"):
        raise argparse.ArgumentTypeError(f"{text!r} is not a delimiter, such as ; or tab")
    return text


def _header(text: str) -> tuple[str, ...]:
    names = tuple(name.strip() for name in text.split(","))
    if not all(names) or len(set(names)) < len(names):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of distinct names, such as id,town")
    return names


def _encoding(text: str) -> str:
    try:
        "a".encode(text or "utf-8")
    except LookupError, ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not an encoding, such as cp1252") from None
    return text
