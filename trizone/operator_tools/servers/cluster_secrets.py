"""Creates a new cluster's id, join token and first user, for `trizone cluster init` and `generate`."""

import os
from pathlib import Path

from trizone.cluster.ids import cluster_id
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.system.files import sync_file
from trizone.errors import CommandError, explaining_os_errors

TOKEN_BYTES = 32


def make_cluster_file(path: Path, region: str) -> None:
    """Write the settings that all processes of a new cluster share. Raises CommandError."""
    random = SystemRandom()
    content = (
        "# Made by `trizone cluster init`. Every process of the cluster gets this file with --config, beside its own.\n"
        "# Keep it secret: whoever knows the join token can join.\n"
        f'cluster_id = "{cluster_id(random)}"\n'
        f'region = "{region}"\n'
        f'join_token = "{random.bytes(TOKEN_BYTES).hex()}"\n'
    )
    write_private(path, content.encode())


def make_admin(folder: Path) -> None:
    """Create the routers' credentials file with an admin user, and the key that encrypts other users' secrets.

    Files left by an interrupted run are kept. Raises CommandError.
    """
    from trizone.cluster.security.secrets import SecretError, make_key_file
    from trizone.toolkit.client.users import random_credentials

    random = SystemRandom()
    file = folder / "admin.toml"
    key_file = folder / "access-keys.key"
    access_key, secret = random_credentials("TRIZ", random)
    if not exists(file):
        write_private(
            file,
            "# A first user, for the routers' setting credentials_file. Make others with `trizone user create`.\n"
            f'[users.admin]\nadmin = true\nkeys = {{ {access_key} = "{secret}" }}\n'.encode(),
        )
    if not exists(key_file):
        try:
            make_key_file(key_file, random)
        except SecretError as error:
            raise CommandError(str(error)) from None


def write_private(path: Path, content: bytes, *, syncs: bool = True) -> None:
    """Atomically create a file that only its owner can read. Raises CommandError."""
    draft = path.with_name(path.name + ".new")
    with explaining_os_errors(f"{path} cannot be written"):
        path.parent.mkdir(parents=True, exist_ok=True)
        draft.unlink(missing_ok=True)
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            if syncs:
                sync_file(file.fileno())
        draft.replace(path)
