"""What pyproject.toml says, and what the tests of installations share."""

import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from packaging.requirements import Requirement

from tests.support.sources import PACKAGES, ROOT, repository_files

PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
PROJECT = PYPROJECT["project"]
PYTHONS = re.findall(r"Python :: (3\.\d+)", " ".join(PROJECT["classifiers"]))
LINKS = [f"trizone/{name}" for name in PACKAGES if name != "trizone"]
UV = (sys.executable, "-m", "uv")


def run(*command: str | Path, cwd: Path, **variables: str) -> str:
    """All output of a command that must succeed. It keeps its bytecode, and ignores the options of this test run."""
    variables = os.environ | {"PYTHONDONTWRITEBYTECODE": "", "PYTEST_ADDOPTS": ""} | variables
    done = subprocess.run(command, cwd=cwd, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0, done.stdout
    return done.stdout


def copy_sources(folder: Path, *, links: bool) -> Path:
    """Copy what an installation needs. Without links, as is usual on Windows, git writes their targets into files."""
    for path in built_from():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, folder / path)
    for path in LINKS:
        (Path.symlink_to if links else Path.write_text)(folder / path, path.replace("trizone", ".."))
    return folder


def built_from() -> list[str]:
    """The paths of the files that an installation needs."""
    names = (*PACKAGES, "pyproject.toml", "constraints.txt", "README.md", "LICENSE", "Makefile", "tools", "docs")
    return [path for path in repository_files() if path.split("/")[0] in names and path not in LINKS]


def requirements(lines: list[str], version: str) -> list[Requirement]:
    """Those of the lines that apply to this machine with another version of Python."""
    python = {"python_version": version, "python_full_version": f"{version}.0"}
    parsed = [Requirement(line) for line in lines if not line.startswith("#")]
    return [each for each in parsed if each.marker is None or each.marker.evaluate(python)]
