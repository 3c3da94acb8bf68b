"""Keeps the settings of `trizone up` in its data directory, so that a plain start does not undo them.

They are texts as `--set` takes them. A path inside the data directory is stored relative to it, so that a copy of the
directory never uses its original's files. `root` is that directory. `folder` is the same, or a region's in it.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from trizone.cluster.configuration import check_name, is_text
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID, PATH_SETTINGS, SettingsError
from trizone.cluster.shown_settings import has_secret
from trizone.errors import CommandError
from trizone.migration.last_start import chosen_settings
from trizone.migration.retired_settings import without_retired
from trizone.operator_tools.launcher.options import UpOptions
from trizone.toolkit.client.users import KEY_VARIABLE
from trizone.toolkit.local.data_directory import DataDirectory, clusters_in

_ROOT, _ROOT_URL = "{data}", "{data-url}"
_PLACE: Final = "written in"
"""The member that has the data directory's own path, which tells a copy from its original."""
_NOT_FOR_A_COPY: Final = ("archive", "region_archives", "kinesis_endpoint", "lambda_endpoint")
_IN_CLUSTER_FILE: Final = ("encryption_key_file",)
"""cluster.json remembers these, with the checks that they need."""


def with_remembered(options: UpOptions, root: Path, folder: Path) -> UpOptions:
    """Return the options with the folder's settings that they neither change nor unset. Raises CommandError."""
    for name in options.unset:
        _check_unset(name, options)
    if options.ephemeral:
        return options
    if options.key_file is None and (named := os.environ.get(KEY_VARIABLE)):
        options = replace(options, key_file=Path(named))
    given, stored = _given(options), _stored(root, folder)
    original = Path(stored.pop(_PLACE, root))
    shared = _shared_places(stored) if _is_copy(root, original) else []
    if undecided := [name for name in shared if name not in given and name not in options.unset]:
        raise CommandError(
            f"{root} is a copy of {original}, and would use its {' and '.join(undecided)}. Give the copy its own with "
            "--set, such as a copy of the archive, or forget each with --unset NAME."
        )
    former = without_retired({name: _expanded(value, root) for name, value in stored.items() if name not in shared})
    replaced = {*given, *options.unset}
    if options.auth:
        replaced.add("auth")
    taken = {name: value for name, value in former.items() if name not in replaced}
    _check_account(former, taken | given, folder)
    key_file = options.key_file or (Path(taken["key_file"]) if taken.get("key_file") else None)
    return replace(options, settings=taken | dict(options.settings), key_file=key_file, former=former, taken=taken)


def keep_former(options: UpOptions, root: Path, directory: DataDirectory) -> None:
    """Save the settings of the last start if only its settings files have them, which this start overwrites."""
    if not options.ephemeral and directory.settings() is None:
        directory.write_settings(_portable(options.former, root) | {_PLACE: os.path.abspath(root)})


def keep_current(options: UpOptions, root: Path, directory: DataDirectory) -> None:
    """Save the settings of a start that has succeeded. Raises OSError."""
    settings = _portable(_given(options), root) | {_PLACE: os.path.abspath(root)}
    if not options.ephemeral and settings != directory.settings():  # a restart has to work on a full disk
        directory.write_settings(settings)


def describe_taken(options: UpOptions, folder: Path) -> str:
    """Return the line that names the settings which came from the folder, or "" if there are none."""
    shown = [name if _is_secret(name, value) else f"{name}={value}" for name, value in sorted(options.taken.items())]
    return f"{folder} remembers {', '.join(shown)}. --unset NAME removes a setting." if shown else ""


def _is_copy(root: Path, former_root: Path) -> bool:
    """Return whether the directory's cluster is also at the directory's former place. Otherwise it has moved."""

    def ids(path: Path) -> set[str]:
        return {cluster.cluster_id for each in clusters_in(path) if (cluster := each.cluster())}

    with suppress(OSError, CommandError):  # nothing readable is left there
        return not former_root.samefile(root) and bool(ids(root) & ids(former_root))
    return False


def _shared_places(stored: Mapping[str, str]) -> list[str]:
    """Return the settings with which a cluster writes to a place outside its directory."""
    places = {name: stored.get(name, "") for name in _NOT_FOR_A_COPY}
    return [name for name, place in places.items() if "://" in place and _ROOT_URL not in place]


def _is_secret(name: str, text: str) -> bool:
    return is_text(name) and has_secret({name: text})


def _given(options: UpOptions) -> dict[str, str]:
    """Return the settings in the options, with absolute paths."""
    files = {"key_file": options.key_file, "credentials_file": options.credentials}
    given = {name: str(path) for name, path in files.items() if path} | dict(options.settings)
    return {
        name: os.path.abspath(value) if value and name in PATH_SETTINGS else value
        for name, value in without_retired(given).items()
        if name not in _IN_CLUSTER_FILE
    }


def _stored(root: Path, folder: Path) -> dict[str, str]:
    """Return the folder's settings. A new region takes those of another, since all need the same account and keys."""
    folders = (
        [folder] if exists(folder / "cluster.json") else sorted(each.parent for each in root.glob("*/cluster.json"))
    )
    if not folders or (root == folder and folders != [folder]):
        return {}
    directory = DataDirectory(folders[0])
    try:
        for name in (stored := directory.settings()) or ():
            if name != _PLACE:
                check_name(name)
    except (CommandError, SettingsError) as error:
        remedy = f"Correct {directory.path / 'settings.json'}, or delete it to take the settings of the last start."
        raise CommandError(f"{error} {remedy}") from None
    if stored is not None or (cluster := directory.cluster()) is None:
        return stored or {}
    former_folder, chosen = chosen_settings(directory.path, cluster.cluster_id, cluster.auth)
    former_root = former_folder if root == folder else former_folder.parent
    return _portable(chosen, former_root) | {_PLACE: str(former_root)}


def _portable(settings: Mapping[str, str], root: Path) -> dict[str, str]:
    """Return the settings with a placeholder for the data directory in each path or URL."""

    def portable(value: str) -> str:
        for path in (Path(os.path.abspath(root)), root.resolve()):
            for placeholder, spelling in (
                (_ROOT_URL, path.as_uri()),
                (_ROOT_URL, f"file://{path}"),
                (_ROOT, str(path)),
            ):
                value = re.sub(rf"(^|[=,]){re.escape(spelling)}(?=$|[/,])", rf"\1{placeholder}", value)
        return value

    return {name: portable(value) for name, value in settings.items()}


def _expanded(value: str, root: Path) -> str:
    path = Path(os.path.abspath(root))
    return value.replace(_ROOT_URL, path.as_uri()).replace(_ROOT, str(path))


def _check_unset(name: str, options: UpOptions) -> None:
    try:
        check_name(name)
    except SettingsError as error:
        raise CommandError(f"--unset: {error}") from None
    if name in _IN_CLUSTER_FILE:
        raise CommandError(f"--unset: {name} stays, since the data cannot be read without that file.")
    if name in _given(options):
        raise CommandError(f"Either set {name} or unset it.")


def _check_account(former: Mapping[str, str], wanted: Mapping[str, str], folder: Path) -> None:
    """Refuse to leave an account that was chosen. The routers would, but only after the folder has changed."""
    account = former.get("account_id", DEFAULT_ACCOUNT_ID)
    if account not in (DEFAULT_ACCOUNT_ID, wanted.get("account_id")) and exists(folder / "cluster.json"):
        raise CommandError(
            f"The cluster in {folder} has the account {account}, which its ARNs and policies name: keep "
            f"account_id={account}. For another account, restore a cluster backup into a new data directory."
        )
