"""Loads the pytest plugin into a Python that has no Trizone, for `trizone run --pytest`.

That command copies this file into a folder of its own, and names it in PYTHONPATH and PYTEST_PLUGINS. The project gets
only the `PORTABLE` modules from Trizone's installation, and the server runs in that installation's Python.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import Any, Final

PORTABLE: Final = (
    "trizone",
    "trizone.errors",
    "trizone.faults",
    "trizone.pytest_plugin",
    "trizone.suite",
    "trizone.cluster",
    "trizone.cluster.faults",
    "trizone.cluster.faults.arguments",
    "trizone.cluster.runtime",
    "trizone.cluster.runtime.text_decoding",
    "trizone.cluster.system",
    "trizone.cluster.system.claims",
    "trizone.cluster.system.kernel",
    "trizone.cluster.system.processes",
    "trizone.testing",
    "trizone.testing.check",
    "trizone.testing.check.*",
    "trizone.testing.check.kinds.*",
    "trizone.testing.check.plugin.*",
    "trizone.testing.check.races.*",
    "trizone.testing.redirect",
    "trizone.testing.redirect.*",
    "trizone.toolkit",
    "trizone.toolkit.client",
    "trizone.toolkit.client.fault_client",
    "trizone.toolkit.local",
    "trizone.toolkit.local.aws_environment",
    "trizone.toolkit.local.dummy_profiles",
    "trizone.toolkit.local.parent",
    "trizone.toolkit.local.tox_settings",
    "trizone.toolkit.terminal",
    "trizone.toolkit.terminal.text",
)
"""These need only Python 3.10 and its standard library, besides `DECODER` and the project's pytest and botocore."""
DECODER: Final = "webencodings"
"""A library in pure Python. A project that lacks it gets the one of Trizone's installation."""
PLUGIN: Final = "trizone.pytest_plugin"
SETTINGS_FILE: Final = "trizone.json"
"""A file beside the copy, with the `package`'s folder, the folder that holds the `decoder`, the server's `python` and
`python_path`, and pytest's `options`."""
INSIDE_A_TEST: Final = "PYTEST_CURRENT_TEST"
LOADED_FILE: Final = "loaded"
"""Appears beside the copy when a pytest has loaded it."""
NEEDS_INSTALLATION: Final = (
    "This needs Trizone in the project's own environment: `trizone run --pytest` provides only the plugin, without "
    "clusters in the test's process."
)


def is_portable(module: str) -> bool:
    """Return whether the project may import the module with this name."""
    package = module.rpartition(".")[0]
    return module in PORTABLE or f"{package}.*" in PORTABLE


class _PortableFinder:
    """Finds the portable modules in Trizone's package. Their packages have no path, so no other finder sees them."""

    def __init__(self, package: Path) -> None:
        self._package = package

    def find_spec(self, name: str, _path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        top, *parts = name.split(".")
        if top != "trizone":
            return None
        if not is_portable(name):
            raise ModuleNotFoundError(NEEDS_INSTALLATION, name=name)
        place = self._package.joinpath(*parts)
        if not place.is_dir():
            return spec_from_file_location(name, place.with_suffix(".py"))
        if spec := spec_from_file_location(name, place / "__init__.py"):
            spec.submodule_search_locations = []
        return spec


class _DecoderFinder:
    """Finds `DECODER` among the libraries of Trizone's installation, and none of the others there."""

    def __init__(self, folder: str) -> None:
        self._folder = folder

    def find_spec(self, name: str, _path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, [self._folder]) if name == DECODER else None


class _AddedOptions:
    """Adds to pytest's arguments. PYTEST_ADDOPTS would not do: a script that sets it would run without Trizone."""

    def __init__(self, options: list[str]) -> None:
        self._options = options

    def pytest_load_initial_conftests(self, early_config: Any, parser: Any, args: list[str]) -> None:
        """Prepend the options, and add them to those that pytest has already parsed."""
        args[:0] = self._options
        for name, value in vars(parser.parse_known_args(args)).items():
            if name.startswith("trizone"):
                setattr(early_config.known_args_namespace, name, value)


def pytest_addoption(pluginmanager: Any) -> None:
    """Register the plugin, unless pytest has it. The project's own installation of Trizone takes precedence."""
    if sys.version_info < (3, 10):  # noqa: UP036 (this runs in the project's Python)
        sys.exit(f"Trizone's plugin needs Python 3.10 or later, and {sys.executable} is older.")
    Path(__file__).with_name(LOADED_FILE).touch()
    if name := os.environ.get("TOX_ENV_NAME"):
        Path(__file__).with_name(f"{LOADED_FILE}-in-{name.encode().hex()}").touch()  # for `server/tox_plugin.py`
    settings = json.loads(Path(__file__).with_name(SETTINGS_FILE).read_bytes())
    installed = find_spec("trizone")
    if installed is None or installed.origin is None:  # a folder without __init__.py may be a clone of Trizone
        sys.meta_path.insert(0, _PortableFinder(Path(settings["package"])))
        sys.meta_path.append(_DecoderFinder(settings["decoder"]))
        from trizone.testing.redirect.child import ServerProcess

        ServerProcess.outside = settings["python"], settings["python_path"]
    plugin = import_module(PLUGIN)
    if not pluginmanager.is_registered(plugin):
        pluginmanager.register(plugin, PLUGIN)
    if INSIDE_A_TEST not in os.environ:  # a pytest that a test starts is a child like any other
        pluginmanager.register(_AddedOptions(settings["options"]))  # the last plugin's hooks run first
