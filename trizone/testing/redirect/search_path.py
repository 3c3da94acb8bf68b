"""Lets pytest find the loader, `outside.py`, when a script has replaced PYTHONPATH.

`trizone run --pytest` copies this file beside the loader, and names that folder in PYTEST_ADDOPTS as pytest's setting
`pythonpath`. From pytest 8.4 on, that setting applies before plugins load. This plugin loads first, and gives the
project its own value of the setting back.
"""

from __future__ import annotations

import os
import shlex
import sys
from pathlib import Path
from typing import Any, Final

LOADER: Final = "trizone_outside"
SETTING: Final = "pythonpath"
_FOLDER: Final = Path(__file__).parent


def added_options(folder: Path, module: str) -> str:
    """Return the options that load the copy of this file, which is this module in this folder."""
    return shlex.join(("-o", _override(folder), "-p", module))


def _override(folder: Path) -> str:
    return f"{SETTING}={shlex.quote(str(folder))}"


def pytest_addoption(pluginmanager: Any) -> None:
    """Restore the project's `pythonpath`, and the variables that load the plugin here and in child processes."""
    for name, separator, entry in (("PYTHONPATH", os.pathsep, str(_FOLDER)), ("PYTEST_PLUGINS", ",", LOADER)):
        given = os.environ.get(name, "")
        if entry not in given.split(separator):
            os.environ[name] = f"{given}{separator}{entry}" if given else entry
    config = pluginmanager.get_plugin("pytestconfig")
    overrides = [each for each in config.known_args_namespace.override_ini or () if each.startswith(f"{SETTING}=")]
    if overrides[-1:] != [_override(_FOLDER)]:
        return  # the user's own override has won
    others = [each.partition("=")[2] for each in overrides if each != overrides[-1]]
    value = others[-1] if others else _configured(config.inipath)
    base = config.inipath.parent if config.inipath else config.invocation_params.dir
    paths = [base / each for each in (shlex.split(value) if isinstance(value, str) else value)]
    config._inicache[SETTING] = paths  # pytest has no public way to change a setting
    if hasattr(config, "_configure_python_path"):  # this pytest has applied the setting already
        sys.path[:] = [*map(str, paths), *(each for each in sys.path if each != str(_FOLDER)), str(_FOLDER)]


def _configured(file: Path | None) -> Any:
    """Return the setting's value in pytest's configuration file: a text or a list."""
    from _pytest.config.findpaths import load_config_dict_from_file

    value = ((load_config_dict_from_file(file) if file else None) or {}).get(SETTING, "")
    return getattr(value, "value", value)  # pytest 9 wraps it
