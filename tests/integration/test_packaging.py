"""Trizone installs one import name, and works in a project whose modules are named like its packages."""

import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import pytest

from tests.tidy.sources import PACKAGES, ROOT

FOLDERS = ["dynamo", "cluster", *(name for name in PACKAGES if name != "trizone")]
USERS_TESTS = """
import pathlib, subprocess, sys
import boto3, cluster, dynamo, router

def tables(endpoint):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client("dynamodb", "us-east-1", endpoint_url=endpoint, **keys).list_tables()["TableNames"]

def test_fixture(trizone):
    assert tables(trizone) == []
    assert cluster.OWNER == dynamo.OWNER == router.OWNER == "user"

def test_cluster():
    import trizone
    from trizone.cluster import Cluster
    assert Cluster is trizone.Cluster
    assert pathlib.Path(trizone.__file__).is_relative_to(pathlib.Path.cwd().parent)
    with Cluster() as running:
        assert tables(running.endpoint) == []

def test_up():
    command = [pathlib.Path(sys.executable).with_name("trizone"), "up", "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as up:
        try:
            assert tables(next(line for line in up.stdout if "is ready at" in line).split()[4]) == []
        finally:
            up.terminate()
"""


def run(*command, cwd):
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def requirement(form, source):
    """Arguments of `pip install` for one form of distribution."""
    source.mkdir()
    for name in PACKAGES:
        shutil.copytree(ROOT / name, source / name, symlinks=True, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, source)
    if form == "editable":
        return ["--editable", source]
    if form == "git":
        for step in ("init", "add .", "-c user.name=test -c user.email=test@example.com commit -m test"):
            run("git", *step.split(), cwd=source)
        return [f"git+{source.as_uri()}"]
    run(sys.executable, "-c", f"from setuptools import build_meta; build_meta.build_{form}('dist')", cwd=source)
    return list((source / "dist").iterdir())


def environment(folder):
    """A new environment that borrows this one's libraries, but not its Trizone: .pth files do not nest."""
    venv.create(folder, symlinks=True)
    (packages,) = folder.glob("lib/*/site-packages")
    (packages / "libraries.pth").write_text(sysconfig.get_path("purelib"))
    return folder / "bin" / "python"


@pytest.mark.parametrize(
    "form", ["wheel", *(pytest.param(form, marks=pytest.mark.slow) for form in ("sdist", "git", "editable"))]
)
def test_it_works_beside_modules_with_the_names_of_its_packages(form, tmp_path):
    python, project = environment(tmp_path / "environment"), tmp_path / "project"
    project.mkdir()
    offline = ["--no-deps", "--no-index", "--no-build-isolation", "--ignore-installed", "--no-compile"]
    run(python, "-m", "pip", "install", *offline, *requirement(form, tmp_path / "source"), cwd=project)
    importable = f"from importlib.util import find_spec; print(list(filter(find_spec, {FOLDERS})))"
    assert run(python, "-c", importable, cwd=project) == "[]\n"
    for name in FOLDERS:
        (project / f"{name}.py").write_text("OWNER = 'user'\n")
    (project / "test_project.py").write_text(USERS_TESTS)
    assert "3 passed" in run(python, "-m", "pytest", cwd=project)


def test_a_program_beside_a_checkout_named_trizone_finds_the_package(tmp_path):
    (tmp_path / "trizone").symlink_to(ROOT)
    (tmp_path / "program.py").write_text("import trizone\nfrom trizone import Cluster\nprint(trizone.__file__)\n")
    found = run(sys.executable, "program.py", cwd=tmp_path)
    assert Path(found.strip()).samefile(ROOT / "trizone" / "__init__.py")
