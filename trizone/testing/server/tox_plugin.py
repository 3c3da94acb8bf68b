"""A plugin for tox 4, which gives Trizone's variables to the commands of every environment, however it is configured.

`tox_support.py` copies this file into a folder on the command's PYTHONPATH. It runs in tox's Python, so it needs only
the standard library and tox's pluggy. It is found wherever tox starts, which the overrides in TOX_OVERRIDE are not.
"""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import Any, Final

SETTINGS_FILE: Final = "tox.json"
"""A file beside the copy. It has the `names` to pass on, and as `lists` the separator and Trizone's entry for each
variable that `set_env` must not replace."""
MISSED_FILE: Final = "missed"
"""Appears beside the copy, with a line for each environment whose pytest has not loaded Trizone's plugin."""
LOADED_PREFIX: Final = "loaded-in-"
"""With an environment's name in hexadecimal, the file that appears when its pytest has loaded the plugin."""
_FOLDER: Final = Path(__file__).parent


def tox_before_run_commands(tox_env: Any) -> None:
    """Add the variables that tox has dropped. Those of `set_env` stay, but its lists get Trizone's entries."""
    settings = json.loads((_FOLDER / SETTINGS_FILE).read_bytes())
    variables = tox_env.environment_variables  # tox keeps this dictionary for the commands
    for name in settings["names"]:
        if name in os.environ:
            variables.setdefault(name, os.environ[name])
    for name, (separator, entry) in settings["lists"].items():
        given = variables.get(name, "")
        if entry not in given.split(separator):
            variables[name] = f"{given}{separator}{entry}" if given else entry


def tox_after_run_commands(tox_env: Any, outcomes: Sequence[Any]) -> None:
    """Note an environment whose pytest has passed without the plugin, as it does after `env -i`."""
    has_passed = any(each.exit_code == 0 and runs_pytest(each.request.cmd) for each in outcomes)
    if has_passed and not (_FOLDER / f"{LOADED_PREFIX}{tox_env.name.encode().hex()}").exists():
        with (_FOLDER / MISSED_FILE).open("a", encoding="utf-8") as file:
            file.write(f"{tox_env.name}\n")


def runs_pytest(command: Sequence[str]) -> bool:
    """Return whether the command plainly runs tests with pytest."""
    words = [os.path.basename(word) for word in command if "=" not in word]
    programs = [word for word in words if word != "env" and not word.startswith("-")][:1]
    programs += [words[at + 1] for at, word in enumerate(words[:-1]) if word == "-m"][:1]
    return bool({"pytest", "py.test"}.intersection(programs)) and not {"--version", "-V"}.intersection(words)


if __name__ != "trizone.testing.server.tox_plugin":  # only the copy is a plugin
    for _hook in (tox_before_run_commands, tox_after_run_commands):
        import_module("pluggy").HookimplMarker("tox")(_hook, optionalhook=True)  # tox 3 lacks these hooks
