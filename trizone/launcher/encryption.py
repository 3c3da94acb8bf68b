"""Finds or creates the encryption key file of `trizone up`. A cluster remembers it, and never gets another key."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

from trizone.client.users import default_key_file
from trizone.cluster.encryption.key_file import KeyFileError, create_key_file, read_keys
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.errors import CommandError
from trizone.launcher.options import UpOptions
from trizone.local.data_directory import REGIONS_FILE, ClusterFile, DataDirectory, clusters_in

SETTING = "encryption_key_file"
SUFFIX = ".encryption-keys"


def with_key_file(directory: DataDirectory, cluster: ClusterFile, options: UpOptions) -> ClusterFile:
    """The cluster with its usable key file, if it is encrypted or is to be. Raises CommandError."""
    named = options.encryption_key_file or options.settings.get(SETTING)
    root = directory.path.parent if (directory.path.parent / REGIONS_FILE).exists() else directory.path
    known = cluster if cluster.encryption_key or named else _encrypted_region(root) or cluster
    if not (options.encrypt or named or known.encryption_key):
        return cluster
    if options.settings.get("kms_endpoint"):
        if named:
            raise CommandError("Set either encryption_key_file or kms_endpoint.")
        return cluster  # auto-admin knows which service the tables need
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
        default_key = read_keys(path)[0].id
    except KeyFileError as error:
        raise CommandError(str(error)) from None
    if known.encryption_key not in ("", default_key):
        raise CommandError(
            f"{path} is not the key file of the cluster in {directory}, which has the key {known.encryption_key}; "
            "name that file with --encryption-key-file."
        )
    return replace(cluster, encryption_key_file=str(path), encryption_key=default_key)


def _encrypted_region(root: Path) -> ClusterFile | None:
    """The regions of one data directory share a file, so that each can restore the backups of the others."""
    regions = [each.cluster() for each in clusters_in(root)] if any(root.glob("*/cluster.json")) else []
    encrypted = [each for each in regions if each is not None and each.encryption_key]
    return max(encrypted, key=lambda each: os.path.exists(each.encryption_key_file), default=None)


def _default_path(root: Path, cluster: ClusterFile, options: UpOptions) -> Path:
    if options.ephemeral:
        return root.parent / f"cluster{SUFFIX}"
    if options.container:
        raise CommandError(
            "A key file inside the container would be lost with it, and the data too: mount another volume, and name a "
            "file there with --encryption-key-file or TRIZONE_ENCRYPTION_KEY_FILE."
        )
    return default_key_file(cluster.cluster_id).with_suffix(SUFFIX)
