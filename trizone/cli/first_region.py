"""Chooses a region for the commands that need one, in the data directory of `trizone up --regions`."""

import argparse
import os
import shlex
import sys
from pathlib import Path

from trizone.toolkit.client.target import Target, locate
from trizone.toolkit.terminal.text import printable


def region_for_action(arguments: argparse.Namespace) -> Target:
    """Return the named cluster. Among several regions, only the action `list` takes the first."""
    return first_region(arguments) if arguments.action == "list" else locate(arguments)


def first_region(arguments: argparse.Namespace) -> Target:
    """Return the named cluster. Among several regions it takes the first, even if that one is down."""
    from trizone.toolkit.local.data_directory import REGIONS_FILE, known_replicators  # late, so that --help is quick

    target = locate(arguments)
    if isinstance(target, Path) and os.path.exists(target / REGIONS_FILE):
        match list(known_replicators(target)):  # the regions' names, in the order of the last start
            case [first, second, *_]:
                other = shlex.quote(str(target / second))
                print(printable(f"Using the first region, {first}; --data {other} chooses another."), file=sys.stderr)
                target /= first
    return target
