"""Defines and runs `trizone support-bundle`, which collects the diagnostics of all processes in a .tar.gz file."""

import argparse
from pathlib import Path
from typing import Final

from trizone.errors import CommandError
from trizone.toolkit.client import client_for
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, folder_path, positive_number
from trizone.toolkit.terminal.progress import print_progress, warn
from trizone.toolkit.terminal.text import counted, printable

TIMEOUT_DEFAULT_S: Final = 20
MISSING_SHOWN: Final = 10


def define_support_bundle(command: Parser) -> None:
    """Define `trizone support-bundle`."""
    command.add_argument(
        "--output",
        "-o",
        type=_output,
        metavar="PATH",
        help="write this new .tar.gz file, or one in this folder (default: the current folder)",
    )
    command.add_argument(
        "--timeout",
        type=positive_number(3_600),
        default=TIMEOUT_DEFAULT_S,
        metavar="SECONDS",
        help="wait at most this long for all processes together (default: %(default)s)",
    )
    add_target(command, url=parse_endpoint)
    command.set_defaults(run=_write)


def _output(text: str) -> Path:
    """Return the path. `Path` would drop a final slash, and so make a file of a missing folder."""
    if text.endswith("/") and not Path(text).is_dir():
        raise argparse.ArgumentTypeError(f"there is no folder {text!r}")
    return folder_path(text)


def _write(arguments: argparse.Namespace) -> int:
    from trizone.operator_tools.support_bundle.engine import BundleOptions, write_support_bundle

    options = BundleOptions(arguments.output or Path(), arguments.timeout)
    bundle = write_support_bundle(client_for(arguments), options, print_progress)
    for each in bundle.missing[:MISSING_SHOWN]:
        warn(f"Missing from {each.source}, {each.part}: {each.reason}")
    if more := bundle.missing[MISSING_SHOWN:]:
        warn(f"The bundle's summary.txt lists {counted(len(more), 'further missing part')}.")
    answered = sum(process.answered for process in bundle.processes)
    if not answered:
        raise CommandError(f"Wrote {bundle.path}, but no process gave its settings or metrics.", code=1)
    print(printable(f"Wrote {bundle.path}; {answered} of {len(bundle.processes)} processes answered."))
    return 0 if all(each.is_expected for each in bundle.missing) else 1
