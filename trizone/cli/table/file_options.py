"""Defines `trizone table export` and `trizone table import`. `trizone.data_tools.loading` does the work."""

import argparse
from pathlib import Path
from typing import Final

from trizone.cli.first_region import first_region
from trizone.cli.table.destination import add_destination, destination_for
from trizone.data_tools.loading.flags import add_import_flags, options_from
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, folder_path
from trizone.toolkit.terminal.progress import ProgressEvent, print_progress
from trizone.toolkit.terminal.text import counted, printable


def add_file_commands(table: Parser) -> None:
    """Add `export` and `import` to `trizone table`."""
    export = table.add_subcommand("export", "write a table's items, schema, tags and time to live to a folder", _export)
    export.add_argument("name", metavar="NAME", help="the table's name")
    export.add_argument(
        "folder", type=_export_folder, metavar="FOLDER", help="the folder to write, in the layout of a DynamoDB export"
    )
    export.add_argument(
        "--format",
        choices=("json", "ion"),
        default="json",
        help="write the data files in this format (default: %(default)s)",
    )
    add_target(export, url=parse_endpoint)

    load = table.add_subcommand(
        "import", "create tables from an export, a model, or CSV, JSON, Ion or Excel files", _import
    )
    load.add_argument("folder", type=folder_path, metavar="FOLDER", help="a folder, an archive or one file")
    add_import_flags(load)
    add_destination(load, parse_endpoint)


def _export_folder(text: str) -> Path:
    return folder_path(text, "To print a table's items, use trizone sql -e 'SELECT * FROM NAME' --format typed-json")


def _export(arguments: argparse.Namespace) -> None:
    from trizone.data_tools.loading.exporting import export_table

    export_format: Final = "ION" if arguments.format == "ion" else "DYNAMODB_JSON"
    with routers_of(first_region(arguments)).api(any_server=True) as client:
        result = export_table(client, arguments.name, arguments.folder, export_format, print_progress)
    print(printable(f"Exported {counted(result.items, 'item')} of {result.table} to {result.folder}"))


def _import(arguments: argparse.Namespace) -> int:
    from trizone.data_tools.loading.importing import import_path

    with destination_for(arguments) as client:
        result = import_path(client, arguments.folder, options_from(arguments), print_progress)
    for table in result.tables:
        for line in table.summary():
            print_progress(ProgressEvent("step", line))
    return 0 if result.complete else 1
