"""Defines and runs `trizone key`, which edits the file of master keys for encryption at rest.

The file's first key is the default key. A running cluster notices changes by itself.
"""

import argparse
import json
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from hashlib import sha256
from pathlib import Path

from msgspec.structs import replace

from trizone.cluster.encryption.key_file import (
    LOSS,
    MasterKey,
    MasterKeys,
    change_keys,
    create_key_file,
    find_key,
    new_key,
    read_keys,
)
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.runtime.text_files import TextError, parse_toml, read_limited
from trizone.cluster.security.secrets import KEY_BYTES
from trizone.cluster.settings import SettingsError
from trizone.errors import CommandError
from trizone.toolkit.client.target import Endpoint, SettingsFiles, add_target, locate, needs_settings
from trizone.toolkit.local.data_directory import REGIONS_FILE, clusters_in, write_json
from trizone.toolkit.terminal.arguments import Parser
from trizone.toolkit.terminal.tables import print_table

VERSIONS_FILE = "key-versions.json"
"""The file in a data directory that lists a hash of each key version that the key file is known to have had."""
type Action = Callable[[argparse.Namespace, Path], None]


def define_key(key: Parser) -> None:
    """Define `trizone key`."""

    def add(name: str, action: Action, summary: str) -> Parser:
        command = key.add_subcommand(name, summary, partial(_run, action))
        command.add_argument("--file", type=Path, metavar="FILE", help="use this key file (default: the cluster's)")
        add_target(command)
        return command

    create = add("create", _create, "add a key, which tables name as alias/NAME; without a name, make a new --file")
    create.add_argument("name", nargs="?", metavar="NAME", help="the new key's name")
    list_ = add("list", _list, "show the keys")
    list_.add_argument("--json", action="store_true", help="print the result as JSON")
    rotate = add("rotate", _rotate, "add a version to a key; the older ones stay")
    rotate.add_argument("name", nargs="?", metavar="KEY", help="the key's name, id or ARN (default: the default key)")
    for name, enabled, summary in (("disable", False, "lock"), ("enable", True, "unlock")):
        switch = add(name, partial(_switch, enabled=enabled), f"{summary} the tables that use a key")
        switch.add_argument("name", metavar="KEY", help="the key's name, id or ARN")


def _run(action: Action, arguments: argparse.Namespace) -> None:
    try:
        path = arguments.file or _key_file_of(arguments)
        with _version_record(arguments, path):
            action(arguments, path)
    except SettingsError as error:
        raise CommandError(str(error)) from None


@contextmanager
def _version_record(arguments: argparse.Namespace, path: Path) -> Iterator[None]:
    """Refuse an outdated copy of the key file before the block, and record its key versions if the block changes them.

    Rotating an outdated copy would create a version that differs from the one that tables already use. The check
    applies only to a cluster that is found through its data directory.
    """

    def versions() -> list[str]:
        return [sha256(version).hexdigest()[:16] for key in read_keys(path) for version in key.versions]

    target = None if arguments.file else locate(arguments)
    if not isinstance(target, Path):
        yield
        return
    parent = target.absolute().parent
    regions = clusters_in(parent if exists(parent / REGIONS_FILE) else target)
    records = []
    for region in regions:
        cluster = region.cluster()
        if cluster and cluster.encryption_key_file == str(path):
            records.append(region.path / VERSIONS_FILE)
    before = versions()
    for record in records:
        with suppress(OSError, ValueError, TypeError):  # a missing or damaged record must not block the command
            if not set(json.loads(record.read_bytes())) <= set(before):
                raise CommandError(f"{path} lacks a key or version that it once had; put its newest copy back.")
    yield
    after = versions()
    if after != before:
        for record in records:
            with suppress(OSError):
                write_json(record, after)


def _key_file_of(arguments: argparse.Namespace) -> Path:
    """Return the path of the cluster's key file, from its settings or its data directory. Raises CommandError."""
    target = locate(arguments)
    default_keys: set[str] = set()
    if isinstance(target, Endpoint):
        raise needs_settings(target, "name the key file with --file")
    if isinstance(target, SettingsFiles):
        settings: dict[str, object] = {}
        for path in target.paths:
            try:
                settings |= parse_toml(read_limited(path))
            except (OSError, TextError) as error:
                raise CommandError(f"{path} cannot be read: {getattr(error, 'strerror', error)}.") from None
        files = {os.environ.get("TRIZONE_ENCRYPTION_KEY_FILE") or str(settings.get("encryption_key_file", ""))}
        uses_kms = bool(os.environ.get("TRIZONE_KMS_ENDPOINT") or settings.get("kms_endpoint"))
    else:
        clusters = [cluster for each in clusters_in(target) if (cluster := each.cluster())]
        files = {cluster.encryption_key_file for cluster in clusters}
        default_keys = {cluster.encryption_key for cluster in clusters} - {""}
        uses_kms = any(cluster.uses_kms for cluster in clusters)
    files.discard("")
    if not files:
        if uses_kms:
            raise CommandError("This cluster's keys are at its kms_endpoint; manage them with that service's tools.")
        raise CommandError(
            "This cluster has no encryption key file: start it with trizone up --encrypt, or name one with --file."
        )
    if len(files) > 1:
        raise CommandError("These regions have different key files; name one region's folder with --data.")
    file = Path(files.pop())
    # The data directory records the id of its default key. Refuse a file with another, because after a change the user
    # is told to update their copies, and would overwrite the right ones.
    if default_keys and read_keys(file)[0].id not in default_keys:
        raise CommandError(
            f"{file} is not the key file of this cluster, which has the key {min(default_keys)}; put that file back."
        )
    return file


def _create(arguments: argparse.Namespace, path: Path) -> None:
    if arguments.name is None:
        if arguments.file is None or os.path.lexists(path):
            raise CommandError(f"Name the key to add to {path}, or a --file that does not exist yet.")
        create_key_file(path, SystemRandom())
        print(f"Created {path} with a default key. Keep a copy elsewhere. {LOSS}.")
        return
    key = new_key(arguments.name, SystemRandom())

    def add(keys: MasterKeys) -> MasterKeys:
        if find_key(keys, key.name):
            raise CommandError(f"There is a key {key.name} already.", code=1)
        return (*keys, key)

    change_keys(path, add)
    print(f"Created the key {key.id}. Tables name it as alias/{key.name}. Update your copies of {path}.")


def _list(arguments: argparse.Namespace, path: Path) -> None:
    from trizone.toolkit.terminal.json_output import print_json

    columns = ("name", "state", "versions", "id")
    rows = [(key.name, "enabled" if key.enabled else "disabled", len(key.versions), key.id) for key in read_keys(path)]
    if arguments.json:
        print_json([dict(zip(columns, row, strict=True)) for row in rows])
    else:
        print_table(columns, rows)
        print(f"\nThe keys are in {path}.")


def _rotate(arguments: argparse.Namespace, path: Path) -> None:

    version = SystemRandom().bytes(KEY_BYTES)
    key = _change(path, arguments.name, lambda key, _: replace(key, versions=(*key.versions, version)))
    print(f"The key {key.name} has version {len(key.versions)}, and keeps the others. Update your copies of {path}.")
    print("Existing tables keep their data keys, so an earlier copy of the file still reads them.", file=sys.stderr)


def _switch(arguments: argparse.Namespace, path: Path, *, enabled: bool) -> None:
    """Enable or disable a key."""

    def switch(key: MasterKey, is_default: bool) -> MasterKey:
        if is_default and not enabled:
            raise CommandError(
                "The default key also encrypts the cluster's own tables, so it cannot be disabled; create another key, "
                "or try trizone fault add key-disabled.",
                code=1,
            )
        return replace(key, enabled=enabled)

    key = _change(path, arguments.name, switch)
    state = "enabled" if enabled else "disabled"
    effect = "work again" if enabled else "are locked"
    print(f"The key {key.name} is {state}. Its tables {effect} after the next check (key_check_interval).")


def _change(path: Path, name: str | None, change: Callable[[MasterKey, bool], MasterKey]) -> MasterKey:
    """Replace the named or default key with `change(key, is_default)`, and return the new key."""

    def chosen(keys: MasterKeys) -> MasterKey:
        key = keys[0] if name is None else find_key(keys, name)
        if key is None:
            raise CommandError(f"There is no key {name!r} in {path}; trizone key list shows its keys.", code=1)
        return key

    def changed(keys: MasterKeys) -> MasterKeys:
        old = chosen(keys)
        return tuple(change(key, key is keys[0]) if key is old else key for key in keys)

    return chosen(change_keys(path, changed))
