"""Finds or creates the encryption key file of `trizone up`.

Tables are encrypted with the keys of either a local file or KMS. cluster.json (`ClusterFile`) records the choice, so
that a later start with the wrong keys is refused. `root` is the data directory, which may hold several regions.

In that record, `encryption_key` is the id of the key file's first key, and is empty unless a key file has been used.
"""

import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from trizone.cluster.encryption.key_file import KeyFileError, create_key_file, read_keys
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.settings import Settings
from trizone.cluster.system.block_devices import is_under_dm_crypt
from trizone.cluster.system.fscrypt import can_encrypt
from trizone.errors import CommandError
from trizone.operator_tools.launcher import privacy
from trizone.operator_tools.launcher.options import UpOptions
from trizone.operator_tools.launcher.overrides import overridden
from trizone.toolkit.client.users import default_key_file
from trizone.toolkit.local.data_directory import REGIONS_FILE, ClusterFile, DataDirectory, clusters_in

SETTING = "encryption_key_file"
SUFFIX = ".encryption-keys"


def with_key_file(directory: DataDirectory, cluster: ClusterFile, options: UpOptions) -> ClusterFile:
    """Return `cluster` with its key file or `uses_kms` set, if it is encrypted or is to be. Raises CommandError."""
    named = options.encryption_key_file or options.settings.get(SETTING)
    root = directory.path.parent if exists(directory.path.parent / REGIONS_FILE) else directory.path
    if endpoint := options.settings.get("kms_endpoint"):
        if options.encrypt or named:
            raise CommandError("Choose either a key file (--encrypt, --encryption-key-file) or kms_endpoint.")
        overridden(Settings(cluster_id="-"), {"kms_endpoint": endpoint})  # raises if the URL is malformed
        # A cluster that has used a key file keeps that record, so that one start with KMS does not lock its file out.
        # Auto-admin, the control plane, knows which key service the existing tables need.
        return replace(cluster, uses_kms=not cluster.encryption_key)
    # The recorded choice that applies: this cluster's, or else that of a sibling region.
    known = cluster
    if not (cluster.encryption_key or cluster.uses_kms or named):
        known = _encrypted_region(root) or cluster
    if known.uses_kms:
        raise CommandError(
            f"The cluster in {directory} uses KMS, so it needs --set kms_endpoint=URL and the other kms_ "
            "settings, without --encrypt. For a cluster without KMS, name a new data directory with --data."
        )
    if not (options.encrypt or named or known.encryption_key):
        return cluster
    path = Path(named or known.encryption_key_file or _default_path(root, cluster, options)).absolute()
    if Path(os.path.realpath(path)).is_relative_to(os.path.realpath(root)):
        raise CommandError(f"The encryption key file {path} must not lie in the data directory, which it encrypts.")
    if known.encryption_key and not os.path.exists(path):
        raise CommandError(
            f"The cluster in {directory} is encrypted, and its key file {path} is missing. Its data cannot be read "
            "without that file: put it back, or name its place with --encryption-key-file."
        )
    try:
        if not os.path.lexists(path):
            create_key_file(path, SystemRandom())
            if named:  # perhaps a mistyped name
                with suppress(OSError):
                    print(f"{path} did not exist, so it was created with a new key.", file=sys.stderr, flush=True)
        default_key = read_keys(path)[0].id
    except KeyFileError as error:
        raise CommandError(str(error)) from None
    if known.encryption_key not in ("", default_key):
        raise CommandError(
            f"{path} is not the key file of the cluster in {directory}, which has the key {known.encryption_key}; "
            "name that file with --encryption-key-file. Another key file needs a new data directory (--data)."
        )
    return replace(cluster, encryption_key_file=str(path), encryption_key=default_key)


def hides_keys(directory: Path, settings: Mapping[str, str]) -> bool:
    """Return whether an encrypted cluster with these settings hides the keys of items in an existing directory."""

    def is_set(name: str) -> bool:
        return privacy.effective(settings, name).lower() in ("true", "1")  # as msgspec reads a switch

    if is_set("volume_is_encrypted") or is_under_dm_crypt(str(directory)):
        return True
    return can_encrypt(str(directory)) and not is_set("ephemeral")


def _encrypted_region(root: Path) -> ClusterFile | None:
    """Return an encrypted region of the data directory, preferring one whose key file exists.

    The regions share a key file, so that each can restore the backups of the others.
    """
    regions = [each.cluster() for each in clusters_in(root)] if any(root.glob("*/cluster.json")) else []
    encrypted = [each for each in regions if each is not None and (each.encryption_key or each.uses_kms)]
    return max(encrypted, key=lambda each: os.path.exists(each.encryption_key_file), default=None)


def _default_path(root: Path, cluster: ClusterFile, options: UpOptions) -> Path:
    """Return where to create a key file that the user has not named. Raises CommandError in a container."""
    if options.ephemeral:
        return root.parent / f"cluster{SUFFIX}"
    if options.container:
        raise CommandError(
            "A key file inside the container would be lost with it, and the data too: mount another volume, and name a "
            "file there with --encryption-key-file or TRIZONE_ENCRYPTION_KEY_FILE."
        )
    return default_key_file(cluster.cluster_id).with_suffix(SUFFIX)
