"""`trizone run --pytest`: loads Trizone's plugin into the pytest of a project that has not installed Trizone.

It copies the loader, `redirect/outside.py`, into a temporary folder, and names it in the command's environment. The
plugin then starts its own server.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import trizone
from trizone.testing.redirect import outside
from trizone.testing.server.user_command import run_command
from trizone.toolkit.local.aws_environment import (
    DUMMY_KEY,
    NO_OTHER_KEYS,
    extended,
    through_task_runners,
    without_hidden,
)
from trizone.toolkit.local.parent import import_path
from trizone.toolkit.local.temporary import temporary_folder
from trizone.toolkit.terminal.progress import warn

MODULE: Final = "trizone_outside"
NOT_LOADED: Final = (
    "no pytest has loaded Trizone's plugin. The command must run pytest, and keep PYTHONPATH and PYTEST_PLUGINS."
)


def run_pytest(command: Sequence[str], options: Sequence[str], *, for_ci: bool) -> int:
    """Run the command, whose pytest gets the plugin with these options. Return its exit code. Raises CommandError.

    A run `for_ci` hides the user's AWS credentials, and fails if no pytest has loaded the plugin.
    """
    with temporary_folder() as folder:
        shutil.copyfile(outside.__file__, folder / f"{MODULE}.py")
        settings = {"package": trizone.__path__[0], "python": sys.executable, "python_path": import_path()}
        (folder / outside.SETTINGS_FILE).write_text(json.dumps({**settings, "options": options}))
        code = asyncio.run(run_command(command, _environment(os.environ, folder, hides_keys=for_ci)))
        if (folder / outside.LOADED_FILE).exists():
            return code
    warn(f"{'Error' if for_ci else 'Warning'}: {NOT_LOADED}")
    return 1 if for_ci and code == 0 else code


def _environment(inherited: Mapping[str, str], folder: Path, *, hides_keys: bool) -> dict[str, str]:
    """Return the environment in which pytest loads the plugin from `folder`."""
    variables = {
        "PYTHONPATH": extended(inherited.get("PYTHONPATH", ""), os.pathsep, str(folder)),
        "PYTEST_PLUGINS": extended(inherited.get("PYTEST_PLUGINS", ""), ",", MODULE),
    }
    kept = {name: value for name, value in inherited.items() if name != outside.INSIDE_A_TEST}
    if hides_keys:  # the command may run other programs before and after pytest
        kept = without_hidden(kept)
        variables |= NO_OTHER_KEYS | DUMMY_KEY
    return kept | variables | through_task_runners(kept, variables)
