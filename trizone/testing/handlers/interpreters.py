"""Chooses the Python that runs a Lambda handler.

Compiled packages work only with the version of Python that they were made for. So the packages decide first, then the
function's `Runtime`, and only then does a handler get Trizone's own Python.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

type PythonVersion = tuple[int, ...]

OLDEST: Final = (3, 8)
"""The oldest version that can run `python_runner.py`."""
_ANSWER_S: Final = 30.0
_QUESTION: Final = (
    "import json, site, sys; print(json.dumps([sys.executable, sys.version_info[:2], site.getsitepackages()]))"
)


class PythonChoice(NamedTuple):
    """A handler's interpreter. `warning` says why it may not fit.

    `libraries` are searched last. If there are any, they replace the packages outside a virtual environment.
    """

    program: str
    libraries: tuple[Path, ...] = ()
    warning: str = ""


class _Python(NamedTuple):
    program: str
    version: PythonVersion
    packages: tuple[Path, ...]


def default_python(folder: Path) -> str:
    """Return the Python of the folder's virtual environment, of the active one, or Trizone's."""
    return _python_in(folder / ".venv") or _python_in(os.environ.get("VIRTUAL_ENV")) or sys.executable


def project_packages(project: Path) -> list[Path]:
    """Return the folders with the packages of a project's virtual environment, the newest Python's first."""
    found = project.resolve().glob(".venv/lib/python3*/site-packages")
    return sorted(found, key=lambda folder: _version_in(folder.parent.name), reverse=True)


def python_for_function(folder: Path, project: Path, bundles: Iterable[Path], runtime: str) -> PythonChoice:
    """Choose the Python for a template's function, whose code is in `folder`. `bundles` are its builds and layers.

    If that is not the default one, the default's packages stay available, since Lambda too provides the AWS SDK.
    """
    default = default_python(folder)
    wanted, reason = _wanted_version(folder, project, bundles, _version_in(runtime))
    if wanted < OLDEST or (usual := _examined(default)) is None or usual.version == wanted:
        return PythonChoice(default)
    name = f"python{wanted[0]}.{wanted[1]}"
    for program in (_python_in(project / ".venv"), _python_in(os.environ.get("VIRTUAL_ENV")), sys.executable, name):
        if program and (python := _examined(program)) and python.version == wanted:
            return PythonChoice(python.program, usual.packages)
    warning = f"runs on {default}, but {reason} {name}; put that on the PATH, or name it with --interpreter."
    return PythonChoice(default, warning=warning if reason else "")


def _wanted_version(
    folder: Path, project: Path, bundles: Iterable[Path], runtime: PythonVersion
) -> tuple[PythonVersion, str]:
    """Return the version, or () if the default Python is right. The text names the packages that need it, if any."""
    if runtime and any(_has_modules_for(runtime, each) for each in (folder, *bundles)):
        return runtime, "it has packages that are compiled for"
    active = os.environ.get("VIRTUAL_ENV", "")
    is_active = bool(_python_in(active))
    if _python_in(folder / ".venv") or (is_active and not os.path.samefile(active, sys.prefix)):
        return (), ""
    if packages := project_packages(project):
        python = _examined(program) if (program := _python_in(project / ".venv")) else None
        return python.version if python else _version_in(packages[0].parent.name), "the project's .venv is for"
    return () if is_active else runtime, ""


def _has_modules_for(version: PythonVersion, root: Path) -> bool:
    tag = f".cpython-{version[0]}{version[1]}-"
    return any(tag in name and name.endswith(".so") for name in _file_names(root))


def _file_names(root: Path) -> Iterator[str]:
    """Yield the names of the files from which Python may import, which leaves out hidden folders."""
    for _, folders, files in root.walk():
        folders[:] = [name for name in folders if not name.startswith(".") and name != "node_modules"]
        yield from files


def _python_in(environment: Path | str | None) -> str:
    python = Path(environment or "", "bin", "python")
    return str(python) if environment and os.path.exists(python) else ""


def _version_in(name: str) -> PythonVersion:
    """Return the version in a name such as python3.12, or ()."""
    match = re.match(r"python(3)\.([0-9]{1,3})", name)
    return tuple(map(int, match.groups())) if match else ()


@cache
def _examined(program: str) -> _Python | None:
    """Run a program to find out which Python it is. Return None if it does not run, as a version manager's shim may."""
    try:
        command = [program, "-I", "-c", _QUESTION]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=_ANSWER_S, check=True)
        executable, version, packages = json.loads(done.stdout)
    except OSError, ValueError, subprocess.SubprocessError:
        return None
    return _Python(executable, tuple(version), tuple(map(Path, packages)))
