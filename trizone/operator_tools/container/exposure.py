"""Keeps the image from serving lasting data to everybody, unless its user has chosen that.

A container cannot see who reaches its port. PostgreSQL's image demands a password or "trust" for the same reason.
"""

import os
from pathlib import Path

from trizone.cluster.runtime.image import PLAIN, START_VARIABLE
from trizone.errors import CommandError
from trizone.operator_tools.container.dynamodb_local import is_on_volume
from trizone.toolkit.local.data_directory import DataDirectory


def check_default_auth(data: Path) -> None:
    """Check a start that names no mode of authentication. Raises CommandError if it would expose a volume's tables.

    In place of DynamoDB Local, the image must run with that one's command line alone, and so accepts any credentials.
    """
    if os.environ.get(START_VARIABLE, PLAIN) != PLAIN or not any(map(is_on_volume, (data, data / "nodes"))):
        return
    files = [*data.glob("cluster.json"), *data.glob("*/cluster.json")]  # of one region, or of several
    clusters = [DataDirectory(file.parent).cluster() for file in files]
    if not clusters or any(each is None or each.auth != "enforce" for each in clusters):
        raise CommandError(
            "With a data volume, set TRIZONE_AUTH: to enforce, or to off if everybody who reaches the container's "
            "port may read and delete its tables."
        )
