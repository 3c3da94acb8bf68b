"""`trizone cluster fork`: gives a stopped copy of a cluster its own identity, by writing it into the copy's settings.

The data directories are not opened, since they lie on many servers. Auto-admin records the fork once it runs
(`autoadmin/catalog/forking.py`).
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from trizone.cluster.configuration import parse_settings
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.runtime.text_files import TextError, decode_text, parse_toml, read_limited
from trizone.cluster.settings import Settings, SettingsError
from trizone.errors import CommandError, explaining_os_errors
from trizone.toolkit.local.data_directory import DataDirectory
from trizone.toolkit.local.output_files import write_output

NAME_BYTES = 4
_SETTINGS = re.compile(r"^[ \t]*(fork[ \t]*=|fork_regions[ \t]*=[^\]]*\]).*\n?", re.MULTILINE)


@dataclass(frozen=True)
class _SettingsFile:
    """A settings file. `shared` has its settings of identity."""

    path: Path
    text: str
    values: dict[str, Any]
    shared: Settings


def fork(paths: Sequence[Path]) -> None:
    """Write one new fork into all these files. Raises CommandError."""
    files = [_read(path) for path in dict.fromkeys(paths)]
    # After an interruption some files have the new value already. Going on from the longest fits all data.
    parent = max((each.shared.fork for each in files), key=len)
    if not all(f"{parent}.".startswith(f"{each.shared.fork}.") for each in files if each.shared.fork):
        raise CommandError("These files belong to different forks, so nothing was changed. Name those of one copy.")
    name = ".".join(filter(None, (parent, SystemRandom().bytes(NAME_BYTES).hex())))
    regions = sorted({each.shared.region for each in files})
    if len({each.shared.cluster_id for each in files}) > len(regions):
        raise CommandError("These files are of several clusters in one region. Give each file its cluster's region.")
    values = {"fork": name, "fork_regions": regions if len(regions) > 1 else []}
    for path, content in [(each.path, _with_values(each, values)) for each in files]:
        with explaining_os_errors(f"{path} cannot be written"):
            write_output(path, content, replaces=True)
    if parent:
        print(f'These settings were already of the fork "{parent}", so this is a fork of that one.')
    kept = f"keeps the links between {' and '.join(regions)}, and " if len(regions) > 1 else ""
    print(
        f'Wrote fork = "{name}" to {", ".join(str(each.path) for each in files)}.\n'
        "Start every process of the copy with these settings, and none of the original.\n"
        f"The copy then {kept}leaves all other regions for good."
    )


def _read(path: Path) -> _SettingsFile:
    with explaining_os_errors(f"{path} cannot be read"):
        if path.is_symlink():
            raise CommandError(f"{path} links to {path.readlink()}, which may be the original's. Name the file itself.")
        content = read_limited(str(path))
    try:
        values = parse_toml(content)
        if "cluster_id" not in values:
            raise CommandError(f"{path} has no cluster_id. Name the copy's file that has it, usually cluster.toml.")
        identity: dict[str, Any] = {name: values[name] for name in ("cluster_id", "region", "fork") if name in values}
        shared = parse_settings(Settings, _lines(identity).encode(), str(path))
    except TextError as error:
        raise CommandError(f"{path} is not a TOML file: {str(error).rstrip('.')}.") from None
    except SettingsError as error:
        raise CommandError(str(error)) from None
    if exists(path.absolute().parent.parent / "cluster.json") and path.absolute().parent.name == "config":
        raise CommandError(f"`trizone up` writes {path} at each start. A copy of its folder needs no fork: start it.")
    if isinstance(data := values.get("data"), str) and DataDirectory(Path(data)).in_use():
        raise CommandError(f"A process runs on {data}, which {path} names. Only a stopped copy can be forked.", code=1)
    return _SettingsFile(path, decode_text(content), values, shared)


def _with_values(file: _SettingsFile, values: dict[str, Any]) -> bytes:
    """Return the file's content with these settings, and with all else as it was."""
    content = (_SETTINGS.sub("", file.text).rstrip("\r\n") + "\n" + _lines(values)).encode()
    try:
        is_right = parse_toml(content) == file.values | values
    except TextError:
        is_right = False
    if not is_right:
        raise CommandError(f"{file.path} has sections or quoted names, so nothing was changed. Write `name = value`.")
    return content


def _lines(values: dict[str, Any]) -> str:
    return "".join(f"{name} = {json.dumps(value, default=str, ensure_ascii=False)}\n" for name, value in values.items())
