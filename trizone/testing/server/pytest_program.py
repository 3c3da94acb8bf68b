"""`trizone run --pytest`: loads Trizone's plugin into the pytest of a project that has not installed Trizone.

It copies the loader, `redirect/outside.py`, into a temporary folder, and names it in the command's environment. The
plugin then starts its own server.
"""

import asyncio
import json
import os
import re
import shutil
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

import trizone
from trizone.testing.redirect import outside, search_path
from trizone.testing.server.project_files import PYTEST_FILES, project_configurations
from trizone.testing.server.runner_caches import active_caches, cache_advice, uncached_command, uncached_variables
from trizone.testing.server.tox_support import missed_environments, with_tox_support
from trizone.testing.server.user_command import run_command
from trizone.toolkit.local.aws_environment import extended, through_task_runners, without_hidden
from trizone.toolkit.local.dummy_profiles import masked_credentials
from trizone.toolkit.local.parent import import_path
from trizone.toolkit.local.temporary import temporary_folder
from trizone.toolkit.terminal.progress import warn

MODULE: Final = search_path.LOADER
PATH_MODULE: Final = "trizone_search_path"
NOT_LOADED: Final = (
    "no pytest has loaded Trizone's plugin. The command must run pytest, and keep PYTHONPATH and PYTEST_PLUGINS."
)
_PYTHON_PATH: Final = re.compile(r"^[\w. \t]*\bpythonpath\s*[=:]", re.MULTILINE)
_EARLY_PLUGIN: Final = re.compile(r"""(?<![\w-])-p[\s"',]*+(?!no:)\w""")


def run_pytest(command: Sequence[str], options: Sequence[str], *, for_ci: bool, keep_credentials: bool) -> int:
    """Run the command, whose pytest gets the plugin with these options. Return its exit code. Raises CommandError.

    The user's AWS credentials are hidden, unless `keep_credentials`. A run `for_ci` fails if the plugin is known to
    have missed its pytest.
    """
    import webencodings

    with temporary_folder() as folder:
        shutil.copyfile(outside.__file__, folder / f"{MODULE}.py")
        shutil.copyfile(search_path.__file__, folder / f"{PATH_MODULE}.py")
        settings = {"package": trizone.__path__[0], "python": sys.executable, "python_path": import_path()}
        settings["decoder"] = str(Path(webencodings.__file__).parents[1])
        (folder / outside.SETTINGS_FILE).write_text(json.dumps({**settings, "options": options}))
        lists = {"PYTHONPATH": (os.pathsep, str(folder)), "PYTEST_PLUGINS": (",", MODULE)}
        added = "" if _needs_own_path_early(command) else search_path.added_options(folder, PATH_MODULE)
        keys = {} if keep_credentials else masked_credentials(folder, os.environ)
        redirected = partial(_environment, lists=lists, added_options=added, keys=keys)
        environment = with_tox_support(command, folder, redirected, lists)
        code = asyncio.run(
            run_command(uncached_command(command, folder), environment | uncached_variables(environment))
        )
        problem = _problem(folder)
    if not code and (caches := active_caches(command, also_of_project=bool(problem))):
        warn(f"Warning: {cache_advice(caches)}")
    if not problem:
        return code
    warn(f"{'Error' if for_ci else 'Warning'}: {problem}")
    return 1 if for_ci and code == 0 else code


def _problem(folder: Path) -> str:
    """Return which pytest has run without the plugin, or "" if none is known."""
    if not (folder / outside.LOADED_FILE).exists():
        return NOT_LOADED
    if missed := ", ".join(missed_environments(folder)):
        return f"pytest has not loaded Trizone's plugin in these environments of tox, which must keep it: {missed}."
    return ""


def _needs_own_path_early(command: Sequence[str]) -> bool:
    """Return whether the project's `addopts` may load a plugin from its `pythonpath`, before that is restored."""
    above = [str(folder) for folder in Path.cwd().parents]
    texts = project_configurations([*command, os.curdir, *above], os.environ, PYTEST_FILES)
    return any(_PYTHON_PATH.search(text) and _EARLY_PLUGIN.search(text) for text in texts)


def _environment(
    inherited: Mapping[str, str], *, lists: Mapping[str, tuple[str, str]], added_options: str, keys: Mapping[str, str]
) -> dict[str, str]:
    """Return the environment in which pytest loads the plugin.

    `lists` has a separator and an entry by variable. Any `keys` replace the user's credentials.
    """
    variables = {name: extended(inherited.get(name, ""), *addition) for name, addition in lists.items()}
    if added_options:
        variables["PYTEST_ADDOPTS"] = f"{added_options} {inherited.get('PYTEST_ADDOPTS', '')}".rstrip()
    kept = {name: value for name, value in inherited.items() if name != outside.INSIDE_A_TEST}
    if keys:  # the command may run other programs before and after pytest
        kept = without_hidden(kept)
        variables |= keys
    return kept | variables | through_task_runners(kept, variables)
