"""Detects whether the start command of Trizone's container image has started this process, and names its variables.

A server without authentication may listen only on loopback. That start command is the one exception.

Published ports reach a container at an address other than loopback, and `docker run -p` decides who can connect. The
exception is deliberately not a setting, so that no settings file can carry it to a server.
"""

import sys
from collections.abc import Mapping
from pathlib import Path

from trizone.cluster.system.files import MEMORY_FOLDER

MARKER = "container-image"
"""A file that deploy/Dockerfile puts into the image's virtual environment."""
START_VARIABLE = "TRIZONE_CONTAINER_START"
"""Set by `trizone container` for its children, to one of the following."""
PLAIN, IMITATES, IMITATES_SHARED = "1", "dynamodb-local", "dynamodb-local-shared"
"""The container got Trizone's own command, or DynamoDB Local's without or with -sharedDb."""
CONSOLE_VARIABLE, SEED_VARIABLE, STACK_VARIABLE = "TRIZONE_CONSOLE", "TRIZONE_SEED", "TRIZONE_STACK"
"""The container's forms of --console, --seed and --stack."""
DAX_VARIABLE, SINGLE_PROCESS_VARIABLE, ISOLATE_VARIABLE = "TRIZONE_DAX", "TRIZONE_SINGLE_PROCESS", "TRIZONE_ISOLATE"
"""The container's forms of --dax, --single-process and --isolate."""
PORT_FILE = MEMORY_FOLDER / "trizone-container-port"
"""Holds the cluster's port, so that a command in `docker exec` finds a cluster that is not in ./data.

The folder is writable, and empty at each start.
"""


def is_image() -> bool:
    """Whether this installation is the one in the container image."""
    return (Path(sys.prefix) / MARKER).exists()


def image_start(environment: Mapping[str, str]) -> str:
    """How the image's start command started this process; "" if it did not."""
    return environment[START_VARIABLE] if START_VARIABLE in environment and is_image() else ""


def container_port() -> int | None:
    """The port in `PORT_FILE`, inside the image."""
    try:
        return int(PORT_FILE.read_bytes()) if is_image() else None
    except OSError, ValueError:
        return None
