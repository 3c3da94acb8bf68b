"""Keeps the machine's other accounts from a cluster whose routers check signatures.

Without a join token, anybody could start a router that checks none. The data directory itself stays as it is, because
clients read the certificate authority in it, and a container's volume may belong to another user id.
"""

import fcntl
import os
import stat
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from trizone.cluster.configuration import PREFIX
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.random_source import SystemRandom

TOKEN_FILE: Final = "join-token"
TOKEN_BYTES: Final = 32


def effective(settings: Mapping[str, str], name: str, default: str = "") -> str:
    """Return the value that the services will see: the environment's, or else that of --set."""
    given = {key.lower(): value for key, value in settings.items()}
    return os.environ.get(PREFIX + name.upper()) or given.get(name, default)


def tokens(data: Path, settings: Mapping[str, str], *, has_auth: bool, has_regions: bool) -> dict[str, str]:
    """Return the tokens that the user's `settings` lack. Raises OSError."""
    if effective(settings, "join_token"):
        return {}
    found = {"join_token": _token(data)} if has_auth else {}
    # Regions may be started one by one, and with different options. Once one needs a token, all use it.
    if has_regions and not effective(settings, "regions_token") and (has_auth or exists(data.parent / TOKEN_FILE)):
        found["regions_token"] = _token(data.parent)
    return found


def _token(folder: Path) -> str:
    """Return the token in the folder. Draw a new one if it is missing, incomplete, or was open to everybody."""
    descriptor = os.open(folder / TOKEN_FILE, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    with open(descriptor, "r+b") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        token = file.read(2 * TOKEN_BYTES)
        is_exposed = os.fstat(descriptor).st_mode & stat.S_IROTH and close_to_others(folder / TOKEN_FILE)
        if is_exposed or len(token) < 2 * TOKEN_BYTES or not token.isalnum():
            token = SystemRandom().bytes(TOKEN_BYTES).hex().encode()
            file.seek(0)
            file.write(token)
        return token.decode()


def close_to_others(path: Path) -> bool:
    """Take all rights from the group and from others. Return False if others keep some, as on another user's file."""
    with suppress(PermissionError):
        path.chmod(stat.S_IMODE(path.stat().st_mode) & ~(stat.S_IRWXG | stat.S_IRWXO))
    return not path.stat().st_mode & stat.S_IRWXO


def close_folders(folders: Iterable[Path]) -> list[Path]:
    """Create these folders if needed, and close them to other accounts. Return those that stay open."""
    still_open = []
    for folder in folders:
        folder.mkdir(0o700, exist_ok=True)
        if not close_to_others(folder):
            still_open.append(folder)
    return still_open
