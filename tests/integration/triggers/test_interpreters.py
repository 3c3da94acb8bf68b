"""A template's function runs on the Python that its packages or its `Runtime` ask for."""

import json
import os
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.support.handlers import has_printed, sam_function, sam_template, stack_run, write_files
from trizone.testing.handlers import interpreters
from trizone.testing.handlers.interpreters import python_for_function

OWN_PACKAGES = Path(sysconfig.get_path("purelib"))


def fake_python(path, minor):
    """Write a program that claims this version of Python 3 when it is asked, and otherwise runs this one, bare."""
    answer = json.dumps([str(path), [3, minor], [f"{path}-packages"]])
    path.parent.mkdir(parents=True, exist_ok=True)
    run = f'STARTED_AS=3.{minor} exec {sys.executable} -S "$@"'
    path.write_text(f"#!/bin/sh\nif [ \"$1\" = -I ]; then echo '{answer}'; else {run}; fi\n")
    path.chmod(0o755)


def fake_environment(folder, minor):
    fake_python(folder / "bin/python", minor)
    (folder / f"lib/python3.{minor}/site-packages").mkdir(parents=True)


@pytest.fixture(autouse=True)
def machine(tmp_path, monkeypatch):
    """The PATH has Python 3.12, and a shim for 3.13 that fails."""
    interpreters._examined.cache_clear()
    fake_python(tmp_path / "bin/python3.12", 12)
    fake_python(shim := tmp_path / "bin/python3.13", 13)
    shim.write_text("#!/bin/sh\nexit 127\n")
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)


def chosen(project, runtime="python3.12"):
    return python_for_function(project / "src", project, [project / "build"], runtime)


@pytest.mark.parametrize(
    ("environments", "active", "compiled", "runtime", "expected"),
    [
        ([], "", "", "python3.12", "bin/python3.12"),
        ([], "", "", "python3.13", "own"),
        ([], "", "", "python3.7", "own"),
        ([], "", "", "", "own"),
        ([], "own", "", "python3.12", "own"),
        ([".venv"], "", "", "python3.12", ".venv/bin/python"),
        ([".venv"], "own", "", "python3.12", ".venv/bin/python"),
        ([".venv", "other"], "other", "", "python3.12", "other/bin/python"),
        ([".venv", "src/.venv"], "", "", "python3.12", "src/.venv/bin/python"),
        ([".venv"], "own", "build/a/b.cpython-312-x86_64-linux-gnu.so", "python3.12", "bin/python3.12"),
        ([], "own", "src/a/b.cpython-312-darwin.so", "python3.12", "bin/python3.12"),
        ([".venv"], "", "src/.tox/b.cpython-312-darwin.so", "python3.12", ".venv/bin/python"),
    ],
)
def test_the_order_of_choice(tmp_path, monkeypatch, environments, active, compiled, runtime, expected):
    for minor, name in enumerate(environments, 10):
        fake_environment(tmp_path / name, minor)
    if active:
        monkeypatch.setenv("VIRTUAL_ENV", sys.prefix if active == "own" else str(tmp_path / active))
    write_files(tmp_path, {compiled or "src/app.py": ""})
    python = chosen(tmp_path, runtime)
    folder = Path(sys.executable).parent if expected == "own" else (tmp_path / expected).parent
    assert (Path(python.program).parent, python.warning) == (folder, "")


def test_packages_without_their_python_get_another_of_that_version_or_a_warning(tmp_path):
    (tmp_path / ".venv/lib/python3.12/site-packages").mkdir(parents=True)
    assert chosen(tmp_path, "")[:2] == (f"{tmp_path}/bin/python3.12", (OWN_PACKAGES,))
    (tmp_path / ".venv/lib/python3.12").rename(tmp_path / ".venv/lib/python3.13")
    python = chosen(tmp_path)
    assert (python.program, "the project's .venv is for python3.13;" in python.warning) == (sys.executable, True)


@pytest.mark.extended
def test_a_handler_gets_the_projects_python_and_packages_and_still_finds_the_sdk(tmp_path, trizone_cluster):
    fake_environment(tmp_path / ".venv", 11)
    source = "import botocore, mine, os\ndef handler(*_): print('runs on', os.environ.get('STARTED_AS'))"
    files = {".venv/lib/python3.11/site-packages/mine.py": "", "src/app.py": source}
    files["template.json"] = sam_template(Count=sam_function("python3.12", CodeUri="src"))
    with stack_run(trizone_cluster, tmp_path, files) as run:
        has_printed(run, "runs on 3.11")


@pytest.mark.extended
def test_a_handler_gets_no_sdk_from_the_python_that_only_its_runtime_names(tmp_path, trizone_cluster):
    version = f"python{sysconfig.get_python_version()}"
    (library := tmp_path / "system/lib" / version).mkdir(parents=True)
    for each in Path(sysconfig.get_path("stdlib")).iterdir():
        if each.name != "site-packages":
            (library / each.name).symlink_to(each)
    python = tmp_path / "bin/python3.12"
    system = f"PYTHONHOME={tmp_path}/system PYTHONUSERBASE={tmp_path}/user exec {os.path.realpath(sys.executable)}"
    python.write_text(python.read_text().replace(f"exec {sys.executable} -S", system))
    source = """
import botocore, importlib.util, os
def handler(*_):
    print('runs on', os.environ['STARTED_AS'], botocore.__file__, importlib.util.find_spec('only_here'))
"""
    files = {"src/app.py": source, "template.json": sam_template(Count=sam_function("python3.12", CodeUri="src"))}
    for owner in ("system", "user"):
        files |= {f"{owner}/lib/{version}/site-packages/{name}.py": "" for name in ("botocore", "only_here")}
    with stack_run(trizone_cluster, tmp_path, files) as run:
        has_printed(run, "runs on 3.12")
        has_printed(run, f"{OWN_PACKAGES}/botocore/__init__.py None")
