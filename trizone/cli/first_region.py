"""Chooses a region for the commands that need one, in the data directory of `trizone up --regions`."""

import argparse
import os
import shlex
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from trizone.toolkit.client import client_for, connect
from trizone.toolkit.client.target import locate
from trizone.toolkit.terminal.text import printable

if TYPE_CHECKING:
    from trizone.toolkit.client.cluster_client import ClusterClient


def client_for_action(arguments: argparse.Namespace) -> ClusterClient:
    """Return a client of the named cluster. Among several regions, only the action `list` takes the first."""
    return client_of_first_region(arguments) if arguments.action == "list" else client_for(arguments)


def client_of_first_region(arguments: argparse.Namespace) -> ClusterClient:
    """Return a client of the named cluster. Among several regions it takes the first, even if that one is down."""
    from trizone.toolkit.local.data_directory import REGIONS_FILE, known_replicators  # late, so that --help is quick

    target = locate(arguments)
    if isinstance(target, Path) and os.path.exists(target / REGIONS_FILE):
        match list(known_replicators(target)):  # the regions' names, in the order of the last start
            case [first, second, *_]:
                other = shlex.quote(str(target / second))
                print(printable(f"Using the first region, {first}; --data {other} chooses another."), file=sys.stderr)
                target /= first
    return connect(target)
