"""Runs `trizone design init`, which drafts a design file from a model, a template or live tables.

A design file describes tables and their access patterns in TOML, for `trizone design check`.
"""

import argparse
import os
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path

import msgspec

from trizone.cli.design.sources import FileSource, live_table
from trizone.cli.first_region import first_region
from trizone.data_tools.design.drafts.draft import TABLES_MAX, Draft, TableSource
from trizone.data_tools.design.file.reading import FILE_BYTES_MAX
from trizone.data_tools.design.model import DesignError
from trizone.dynamo.definition.members import used_attributes
from trizone.dynamo.table import Table
from trizone.errors import CommandError
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.stacks import StackSource
from trizone.toolkit.local.output_files import write_output
from trizone.toolkit.terminal.progress import warn
from trizone.toolkit.terminal.text import counted, printable


def init(arguments: argparse.Namespace) -> int:
    """Write the design; the exit code is 1 if a part of the source was skipped. Raises CommandError and ClientError."""
    output: Path | None = None if arguments.output == Path("-") else arguments.output
    if output and os.path.lexists(output) and not arguments.force:
        raise _exists(output)
    if output and arguments.source and os.path.realpath(output) == os.path.realpath(arguments.source):
        raise CommandError(f"{output} is the source; name another file.")
    tables, is_incomplete = _tables(arguments)
    if len(tables) > TABLES_MAX:
        raise CommandError(f"A design may have {TABLES_MAX} tables, and these are {len(tables)}.")
    name, occurrences = Counter(each.table.name for each in tables).most_common(1)[0]
    if occurrences > 1:
        raise CommandError(f"Two tables have the name {name}.")
    try:
        draft = Draft([replace(each, table=_without_vector_indexes(each.table)) for each in tables])
    except DesignError as error:
        raise CommandError(f"{'.'.join(map(str, error.path[:2]))}: {error}".removeprefix(": ")) from None
    for note in draft.notes:
        warn(note)
    content = draft.text.encode()
    if len(content) > FILE_BYTES_MAX:
        raise CommandError(f"The design would exceed {FILE_BYTES_MAX >> 20} MB; take fewer tables at once.")
    if output is None:
        sys.stdout.flush()
        sys.stdout.buffer.write(content)  # TOML is UTF-8, whatever the terminal's encoding
    else:
        _write(output, content, replaces=arguments.force)
        print(printable(f"Wrote {counted(len(tables), 'table')} to {output}. Run trizone design check on it."))
    return int(is_incomplete or any(each.table.vector_indexes for each in tables))


def _tables(arguments: argparse.Namespace) -> tuple[list[TableSource], bool]:
    """Return the tables that the arguments name, and whether a part of their source was skipped."""
    if arguments.source:
        template = StackSource(
            arguments.source,
            arguments.name,
            dict(arguments.parameter),
            arguments.stage,
            arguments.cdk_stack,
            sam_env=arguments.sam_env,
        )
        source = FileSource(template, warn)
        return source.tables(), source.incomplete
    if arguments.name or arguments.parameter or arguments.stage or arguments.cdk_stack or arguments.sam_env:
        raise CommandError(
            "--name, --parameter, --stage, --cdk-stack and --sam-env are for a template, not for --table."
        )
    with routers_of(first_region(arguments)).api() as client:
        return [live_table(client, name) for name in dict.fromkeys(arguments.table)], False


def _without_vector_indexes(table: Table) -> Table:
    """Return the table without its vector indexes and the attributes that only they use, and warn of each index."""
    for index in table.vector_indexes:
        warn(f"The vector index {index.name} of {table.name} is left out, because a design has none.")
    rest = table.with_derived(table.global_indexes)  # replaces both its global and its vector indexes
    used = used_attributes(rest)
    types = {name: kind for name, kind in table.attribute_types.items() if name in used}
    return msgspec.structs.replace(rest, attribute_types=types) if table.vector_indexes else table


def _write(path: Path, content: bytes, *, replaces: bool) -> None:
    try:
        write_output(path, content, replaces=replaces)
    except FileExistsError:
        raise _exists(path) from None
    except OSError as error:
        raise CommandError(f"{path} cannot be written: {error.strerror}.") from None


def _exists(path: Path) -> CommandError:
    return CommandError(f"{path} exists; add --force to replace it.")
