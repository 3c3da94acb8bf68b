"""The options of `trizone table export` and `trizone table import`."""

from __future__ import annotations

import argparse
from pathlib import Path

from trizone.client import connect
from trizone.client.target import add_target, locate, parse_endpoint
from trizone.local.arguments import Parser

_FORMATS = ("json", "ion", "csv", "xlsx", "aws-console", "tagged-json", "lists")


def add_file_commands(actions: argparse._SubParsersAction[Parser]) -> None:
    """Add both to `trizone table`."""
    export = actions.add_parser("export", help="write a table's items, schema, tags and time to live to a folder")
    export.add_argument("name", metavar="NAME", help="the table")
    export.add_argument("folder", type=Path, metavar="FOLDER", help="it gets the layout of a DynamoDB export")
    export.add_argument("--format", choices=("json", "ion"), default="json", help="of the data files (json)")
    add_target(export, url=parse_endpoint)
    export.set_defaults(run=_export)

    load = actions.add_parser("import", help="create tables from an export, a model, or CSV, JSON, Ion or Excel files")
    load.add_argument("folder", type=Path, metavar="FOLDER", help="a folder, an archive or one file")
    add_import_options(load)
    add_target(load, url=parse_endpoint)
    load.set_defaults(run=_import)


def add_import_options(load: argparse.ArgumentParser) -> None:
    """Add an option for each field of `ImportOptions`."""
    load.add_argument("--name", help="the table (the one that the files name, or the folder's name)")
    schema = load.add_mutually_exclusive_group()
    schema.add_argument("--schema", type=Path, metavar="FILE", help="DescribeTable's output or CreateTable's input")
    schema.add_argument("--key", type=_attribute, metavar="NAME[:TYPE]", help="or: the partition key")
    load.add_argument("--sort-key", type=_attribute, metavar="NAME[:TYPE]", help="with --key; TYPE is S, N or B")
    load.add_argument("--append", action="store_true", help="write to a table that has items; equal keys are replaced")
    load.add_argument(
        "--format",
        choices=_FORMATS,
        help="of all files (by their extensions); a warning names the last three where they may apply",
    )
    load.add_argument("--delimiter", type=_delimiter, default="", help="of CSV: one character, or tab (detected)")
    load.add_argument("--number", action="append", default=[], metavar="COLUMN", help="a CSV column of numbers")
    load.add_argument("--boolean", action="append", default=[], metavar="COLUMN", help="a column of true and false")
    load.add_argument("--json", action="append", default=[], metavar="COLUMN", help="a column of plain JSON")
    load.add_argument("--thousands", choices=("comma", "dot"), default="", help="as in 1,234.5 or 1.234,5 (detected)")
    load.add_argument("--trim", action="store_true", help="remove the spaces around cells")
    load.add_argument("--skip-totals", action="store_true", help="leave out rows that begin with a cell such as Total")
    load.add_argument("--sheet", default="", metavar="NAME", help="of a workbook (the first)")
    load.add_argument("--encoding", type=_encoding, default="", help="of the files, such as cp1252 (UTF-8)")


def _attribute(text: str) -> tuple[str, str]:
    name, _, kind = text.rpartition(":")
    return (name, kind.upper()) if name and kind.upper() in ("S", "N", "B") else (text, "")


def _delimiter(text: str) -> str:
    if text in ("tab", "\\t"):
        return "\t"
    if len(text) > 1 or text in ('"', "\r", "\n"):
        raise argparse.ArgumentTypeError(f"{text!r} is not a delimiter, such as ; or tab")
    return text


def _encoding(text: str) -> str:
    try:
        "a".encode(text or "utf-8")
    except (LookupError, ValueError):
        raise argparse.ArgumentTypeError(f"{text!r} is not an encoding, such as cp1252") from None
    return text


def _export(arguments: argparse.Namespace) -> int:
    from trizone.loading.exporting import export_table

    with connect(locate(arguments)).api() as client:
        export_table(client, arguments.name, arguments.folder, "ION" if arguments.format == "ion" else "DYNAMODB_JSON")
    return 0


def _import(arguments: argparse.Namespace) -> int:
    from trizone.loading.importing import import_path, summary
    from trizone.loading.options import ImportOptions

    with connect(locate(arguments)).api() as client:
        result = import_path(client, arguments.folder, ImportOptions.of(arguments))
    for table in result.tables:
        print(summary(table))
    return 0 if result.complete else 1
