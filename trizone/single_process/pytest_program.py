"""`trizone run --pytest`: gives the pytest of a project without Trizone the plugin, which starts its own server."""

from __future__ import annotations

import asyncio
import json
import os
import shlex
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import trizone
from trizone.launcher.parent import import_path
from trizone.local.aws_environment import extended, through_task_runners
from trizone.local.progress import warn
from trizone.local.temporary import temporary_folder
from trizone.single_process.user_command import run_command
from trizone.suites import outside

MODULE: Final = "trizone_outside"
NOT_LOADED: Final = (
    "no pytest has loaded Trizone's plugin. The command must run pytest, and keep PYTHONPATH, PYTEST_PLUGINS and "
    "PYTEST_ADDOPTS."
)


def run_pytest(command: Sequence[str], options: Sequence[str], *, needs_plugin: bool) -> int:
    """Run the command, whose pytest gets the plugin with these options. Return its exit code. Raises CommandError."""
    with temporary_folder() as folder:
        shutil.copyfile(outside.__file__, folder / f"{MODULE}.py")
        settings = {"package": trizone.__path__[0], "python": sys.executable, "python_path": import_path()}
        (folder / outside.SETTINGS_FILE).write_text(json.dumps(settings))
        code = asyncio.run(run_command(command, _environment(os.environ, folder, options)))
        if (folder / outside.LOADED_FILE).exists():
            return code
    warn(f"{'Error' if needs_plugin else 'Warning'}: {NOT_LOADED}")
    return code or int(needs_plugin)


def _environment(inherited: Mapping[str, str], folder: Path, options: Sequence[str]) -> dict[str, str]:
    variables = {
        "PYTHONPATH": extended(inherited.get("PYTHONPATH", ""), os.pathsep, str(folder)),
        "PYTEST_PLUGINS": extended(inherited.get("PYTEST_PLUGINS", ""), ",", MODULE),
        "PYTEST_ADDOPTS": extended(inherited.get("PYTEST_ADDOPTS", ""), " ", shlex.join(options)),
    }
    return {**inherited, **variables, **through_task_runners(inherited, variables)}
