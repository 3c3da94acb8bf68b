"""The options for one part of a seed: those of `trizone table import`, in a file beside it."""

from __future__ import annotations

import argparse
import shlex
from dataclasses import replace
from pathlib import Path
from typing import Final, NoReturn

from trizone.cli.table_files.commands import add_import_options
from trizone.cluster.runtime.text_files import decode_text
from trizone.errors import CommandError
from trizone.loading.options import ImportOptions

SUFFIX: Final = ".options"
BYTES_MAX: Final = 1 << 16


class _OptionsParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise ValueError(message)


def options_of(part: Path) -> ImportOptions:
    """A part may always add to a table. Raises CommandError."""
    file = Path(f"{part}{SUFFIX}")
    if part.is_dir() and (inner := next(part.rglob(f"*{SUFFIX}"), None)):
        raise CommandError(f"The folder is imported as a whole, so {inner.name} must become {file.name} beside it.")
    if not file.is_file():
        return ImportOptions(append=True)
    parser = _OptionsParser(add_help=False, allow_abbrev=False)
    add_import_options(parser)
    try:
        if file.stat().st_size > BYTES_MAX:
            raise ValueError("it is larger than 64 KB")
        lines = [line for line in decode_text(file.read_bytes()).splitlines() if not line.lstrip().startswith("#")]
        options = ImportOptions.of(parser.parse_args(shlex.split("\n".join(lines))))
    except (OSError, ValueError) as error:
        raise CommandError(f"{file.name} is not valid: {str(error).rstrip('.')}.") from None
    return replace(options, append=True, schema=options.schema and file.parent / options.schema)
