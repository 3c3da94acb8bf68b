"""Makes tox, which drops unknown variables, pass on those of `trizone run`, whichever configuration it uses.

There are two ways, because each has a gap. A plugin reaches every environment, unless tox starts without our
PYTHONPATH. TOX_OVERRIDE needs no PYTHONPATH, but only reaches the sections that are found beforehand.
"""

import json
import os
import shutil
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from trizone.testing.server import tox_plugin
from trizone.testing.server.project_files import project_configurations
from trizone.toolkit.local.aws_environment import extended, passed_names
from trizone.toolkit.local.tox_settings import listed_settings

MODULE: Final = "trizone_tox"


def with_tox_support(
    command: Sequence[str],
    folder: Path,
    redirected: Callable[[Mapping[str, str]], dict[str, str]],
    lists: Mapping[str, tuple[str, str]] = {},
) -> dict[str, str]:
    """Write the plugin into the folder, and return the command's environment.

    `redirected` returns an environment with Trizone's variables, and extends the settings that its TOX_OVERRIDE names.
    `lists` has the separator and the entry for each variable that must keep that entry.
    """
    inherited = dict(os.environ)
    for setting in listed_settings(project_configurations(command, inherited)):
        inherited["TOX_OVERRIDE"] = extended(inherited.get("TOX_OVERRIDE", ""), ";", f"{setting}+=TOX_OVERRIDE")
    environment = redirected(inherited)
    environment["PYTHONPATH"] = extended(environment.get("PYTHONPATH", ""), os.pathsep, str(folder))
    _write_plugin(folder)
    (folder / tox_plugin.SETTINGS_FILE).write_text(json.dumps({"names": passed_names(environment), "lists": lists}))
    return environment


def _write_plugin(folder: Path) -> None:
    """Copy the plugin, and write the metadata by which tox finds it."""
    shutil.copyfile(tox_plugin.__file__, folder / f"{MODULE}.py")
    metadata = folder / f"{MODULE}-1.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {MODULE}\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text(f"[tox]\n{MODULE} = {MODULE}\n")


def missed_environments(folder: Path) -> list[str]:
    """Return the environments of tox whose pytest has run without Trizone's plugin."""
    file = folder / tox_plugin.MISSED_FILE
    return list(dict.fromkeys(file.read_text(encoding="utf-8").splitlines())) if file.exists() else []
