"""The one exception to "no authentication, loopback only": the start command of the container image.

Published ports reach a container at an address other than loopback, and `docker run -p` decides who can connect. The
exception is deliberately not a setting, so that no settings file can carry it to a server.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path

MARKER = "container-image"
"""A file that deploy/Dockerfile puts into the image's virtual environment."""
START_VARIABLE = "TRIZONE_CONTAINER_START"
"""Set by `trizone container` for its children."""


def is_image() -> bool:
    """Whether this installation is the one in the container image."""
    return (Path(sys.prefix) / MARKER).exists()


def started_by_image(environment: Mapping[str, str]) -> bool:
    """Whether the image's start command started this process."""
    return START_VARIABLE in environment and is_image()
