"""Authentication settings for the routers of `trizone up`, and the rules for the key file's location.

The key file encrypts the users' secret access keys, which the cluster stores. `credentials` is a file of users.
"""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from trizone.cluster.runtime.random_source import SystemRandom
from trizone.errors import CommandError
from trizone.toolkit.client.users import KEY_VARIABLE, default_key_file, keyring_at


@dataclass(frozen=True)
class Access:
    """The routers' authentication settings. The paths of key file and users file are empty if unused."""

    auth: Literal["off", "warn", "enforce"] = "off"
    key_file: str = ""
    credentials_file: str = ""


def access_of(auth: str, cluster_id: str, data: Path, key_file: Path | None, credentials: Path | None) -> Access:
    """Return the authentication settings of the cluster in `data`. Create a missing key file. Raises CommandError."""
    named = key_file or os.environ.get(KEY_VARIABLE)
    if auth == "off" and credentials is not None:
        raise CommandError("--credentials is of no use with --auth off; say --auth enforce.")
    if auth == "off" and not named:
        return Access()
    path = Path(named or default_key_file(cluster_id)).absolute()
    if path.resolve().is_relative_to(data.resolve()):
        raise CommandError(f"The key file {path} must not lie in the data directory, whose secrets it encrypts.")
    keyring_at(path, SystemRandom())  # creates the file if it is missing, and checks that it can be read
    file = "" if credentials is None else str(credentials.absolute())
    mode: Literal["off", "warn", "enforce"] = "enforce"  # `auth`, narrowed for the type checker
    if auth == "off":
        mode = "off"
    elif auth == "warn":
        mode = "warn"
    return Access(mode, str(path), file)
