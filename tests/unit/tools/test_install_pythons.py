"""`tools/install` works with the Pythons that a machine has, or ends with one line that says what to do."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.sources import ROOT

BASE_PROGRAMS = ("awk", "bash", "dirname", "grep", "ln", "make", "mkdir", "rm", "touch", "uname")
REMEDY = " Get it with `uv python install 3.14` or from your package manager, and try again.\n"
DISGUISES = {
    "3.12": "sys.version_info, sys.version = (3, 12, 1), '3.12.1 (main)'",
    "3.15": "sys.version_info, sys.version = (3, 15, 1), '3.15.1 (main)'",
    "no-zstd": "sys.modules['_zstd'] = None",
}


class Machine:
    """A clone, and a PATH without any Python. Its uv records its arguments, and installs nothing."""

    def __init__(self, folder):
        self.folder, self.programs, self.clone = folder, folder / "bin", folder / "clone"
        self.programs.mkdir()
        for name in BASE_PROGRAMS:
            places = (Path(each, name) for each in os.get_exec_path())
            (self.programs / name).symlink_to(next(filter(Path.exists, places)))
        shutil.copytree(ROOT / "tools", self.clone / "tools")
        (self.clone / "trizone/dynamo").mkdir(parents=True)
        for name in ("trizone/__init__.py", "trizone/dynamo/_item_scan.c", "Makefile", "pyproject.toml"):
            shutil.copy(ROOT / name, self.clone / name)
        (self.clone / "constraints.txt").touch()
        self.add_uv()

    def add(self, name, script):
        path = self.programs / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        return path

    def add_uv(self, python="", exit_code=0):
        installing = f'echo "$@" >>"{self.folder}/uv.log"; exit {exit_code}'
        self.add("uv", f'case $1 in python) echo "{python}";; pip) {installing};; esac')

    def disguise(self, kind):
        """Return a PYTHONPATH with which Python seems to be of that kind when it is ranked."""
        (folder := self.folder / kind).mkdir(exist_ok=True)
        code = f"import sys\nif sys.orig_argv[-1].endswith('python_rank.py'):\n    {DISGUISES[kind]}\n"
        (folder / "sitecustomize.py").write_text(code)
        return str(folder)

    def add_python(self, name, kind=None):
        variable = f'PYTHONPATH="{self.disguise(kind)}" ' if kind else ""
        return self.add(name, f'{variable}exec "{sys.executable}" "$@"')

    def run(self, *command, **variables):
        variables |= {"PATH": str(self.programs), "PIP_NO_INDEX": "1", "PIP_CONFIG_FILE": os.devnull}
        return subprocess.run(command, cwd=self.clone, env=variables, capture_output=True, text=True)


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize(
    ("kind", "flaw"), [("3.12", "there is none on the PATH"), ("no-zstd", "{python} lacks the module zstd")]
)
def test_a_machine_without_a_fitting_python_learns_how_to_get_one(machine, kind, flaw):
    python = machine.add_python("python3", kind)
    machine.add("python3.14", "echo 'pyenv: python3.14: command not found' >&2; exit 127")
    done = machine.run("tools/install")
    assert (done.returncode, done.stderr) == (
        2,
        f"Trizone needs Python 3.14, and {flaw.format(python=python)}.{REMEDY}",
    )


@pytest.mark.parametrize(("name", "flaw"), [("python3", "is Python 3.12.1"), ("absent", "does not run")])
def test_a_chosen_python_is_refused_with_its_flaw(machine, name, flaw):
    machine.add_python("python3", "3.12")
    done = machine.run("tools/install", PYTHON=name)
    assert done.stderr == f"Trizone needs Python 3.14, and PYTHON={name} {flaw}.{REMEDY}"


@pytest.mark.rotating
@pytest.mark.parametrize("kind", DISGUISES)
def test_a_python_of_uv_wins_over_a_default_that_does_not_fit(machine, kind):
    machine.add_python("python3", kind)
    managed = machine.add_python("managed/python3.14")
    machine.add_uv(python=managed)
    done = machine.run("tools/install")
    assert (done.returncode, done.stdout.splitlines()[0]) == (0, f"Creating .venv with {managed}"), done.stderr


@pytest.mark.rotating
def test_a_failure_with_3_15_builds_no_orjson_names_3_14_and_is_not_remembered(machine):
    machine.add_python("python3")
    machine.add_uv(exit_code=1)
    failed = machine.run("tools/install", PYTHONPATH=machine.disguise("3.15"))
    assert failed.stderr.endswith(f"Trizone is tested with Python 3.14.{REMEDY}")
    assert "--only-binary orjson" in (machine.folder / "uv.log").read_text()
    machine.add_uv()
    assert machine.run("tools/install").stdout.startswith("Creating .venv")


@pytest.mark.rotating
@pytest.mark.parametrize(("kind", "flaw"), [("3.12", "was 3.12.1"), (None, "does not run")], ids=["old", "gone"])
def test_make_says_last_that_it_has_replaced_an_environment(machine, kind, flaw):
    machine.add_python("python3")
    python = machine.add(machine.clone / ".venv/bin/pip", "").with_name("python")
    if kind:
        machine.add_python(python, kind)
    else:
        python.symlink_to("/removed/python")
        (machine.clone / ".venv/.ready-to-run").touch()
    done = machine.run("make", ".venv/.ready-to-run")
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines()[-1].startswith(f"The former .venv was replaced, because its Python {flaw}. Install")
