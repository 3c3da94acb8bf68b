"""Each way to install Trizone serves a table, also in a project whose modules are named like Trizone's packages."""

import os
import re
import shlex
import subprocess
import sys
import sysconfig
import venv
import zipfile
from pathlib import Path

import pytest

from tests.support.packaging import PROJECT, PYTHONS, UV, built_from, copy_sources, run
from tests.support.programs import require
from tests.support.sources import PACKAGES, ROOT

FOLDERS = ["dynamo", "cluster", *(name for name in PACKAGES if name != "trizone")]
USERS_TESTS = """
import pathlib, subprocess, sys
import boto3, cluster, dynamo, router

def serves_a_table(endpoint):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    client = boto3.client("dynamodb", "us-east-1", endpoint_url=endpoint, **keys)
    client.create_table(
        TableName="orders",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )
    client.get_waiter("table_exists").wait(TableName="orders", WaiterConfig={"Delay": 0.1, "MaxAttempts": 300})
    item = {"id": {"S": "1"}}
    client.put_item(TableName="orders", Item=item, ConditionExpression="attribute_not_exists(id)")
    return client.scan(TableName="orders", ConsistentRead=True)["Items"] == [item]

def test_fixture(trizone):
    assert serves_a_table(trizone)
    assert cluster.OWNER == dynamo.OWNER == router.OWNER == "user"

def test_cluster():
    import trizone.router
    from trizone.cluster import Cluster
    assert Cluster is trizone.Cluster
    for package in (trizone, trizone.router):
        assert pathlib.Path(package.__file__).is_relative_to(pathlib.Path.cwd().parent)

def test_up():
    command = [pathlib.Path(sys.executable).with_name("trizone"), "up", "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as up:
        try:
            assert serves_a_table(next(line for line in up.stdout if "is ready at" in line).split()[4])
        finally:
            up.terminate()
"""
MOTO_SUITE = """
import boto3, moto

@moto.mock_aws
def test_no_tables():
    assert boto3.client("dynamodb", "us-east-1").list_tables()["TableNames"] == []
"""
ONLY_THE_TOOLS_PLUGIN = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}


def build(form, source):
    program = f"from setuptools import build_meta; build_meta.build_{form}('dist')"
    run(sys.executable, "-c", program, cwd=source, CFLAGS="-O0")
    (built,) = (source / "dist").iterdir()
    return built


def git_url(source):
    require("git")
    for step in ("init", "add .", "-c user.name=test -c user.email=test@example.com commit --no-gpg-sign -m test"):
        run("git", *step.split(), cwd=source)
    return f"git+{source.as_uri()}"


def environment(folder):
    """A new environment that borrows this one's libraries, but not its Trizone: .pth files do not nest."""
    venv.create(folder, symlinks=True)
    (packages,) = folder.glob("lib/*/site-packages")
    (packages / "libraries.pth").write_text(sysconfig.get_path("purelib"))
    return folder / "bin" / "python"


def check_users_project(python, folder, *tests):
    folder.mkdir()
    importable = f"from importlib.util import find_spec; print(list(filter(find_spec, {FOLDERS})))"
    assert run(python, "-c", importable, cwd=folder) == "[]\n"
    assert run(python, "-m", "trizone", "--version", cwd=folder) == f"trizone {PROJECT['version']}\n"
    contents = run(python, "-m", "trizone", "manual", cwd=folder)
    assert contents.startswith("# The Trizone manual")
    assert f"The files are in {folder.parent.resolve()}/" in contents
    for name in FOLDERS:
        (folder / f"{name}.py").write_text("OWNER = 'user'\n")
    (folder / "test_project.py").write_text(USERS_TESTS)
    options = ["-p", "trizone", "--assert=plain", *(f"test_project.py::test_{name}" for name in tests)]
    output = run(python, "-m", "pytest", *options, cwd=folder, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
    assert f"{len(tests)} passed" in output


@pytest.mark.extended
def test_the_wheel_has_every_file_and_serves_a_table(tmp_path):
    python = environment(tmp_path / "environment")
    wheel = build("wheel", copy_sources(tmp_path / "source", links=False))
    assert f"-{PROJECT['version']}-cp314-abi3-" in wheel.name
    sources = [path for path in built_from() if path.split("/")[0] in PACKAGES and not path.endswith((".md", ".c"))]
    with zipfile.ZipFile(wheel) as archive:
        assert {"trizone/" + path.removeprefix("trizone/") for path in sources} <= {*archive.namelist()}
        pages = [path.removeprefix("docs/") for path in built_from() if path.startswith("docs/") and path[-3:] == ".md"]
        assert {f"trizone/manual/{path}" for path in pages} <= {*archive.namelist()}
        archive.extractall(*tmp_path.glob("environment/lib/*/site-packages"))
    check_users_project(python, tmp_path / "project", "fixture", "cluster")


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("form", ["sdist", "git"])
def test_the_package_that_pip_installs_serves_a_table(form, tmp_path):
    python, source = environment(tmp_path / "environment"), copy_sources(tmp_path / "source", links=True)
    wanted = git_url(source) if form == "git" else build(form, source)
    offline = ["--no-deps", "--no-index", "--no-build-isolation", "--ignore-installed", "--no-compile"]
    run(python, "-m", "pip", "install", *offline, wanted, cwd=tmp_path, CFLAGS="-O0")
    check_users_project(python, tmp_path / "project", "cluster", "up" if form == "git" else "fixture")


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("uv_works", [True, False], ids=["uv", "pip"])
def test_make_up_needs_neither_links_nor_a_compiler(uv_works, tmp_path):
    """Uses the package registry."""
    source, uv = copy_sources(tmp_path / "source", links=False), tmp_path / "uv"
    uv.write_text(f'#!/bin/sh\nexec {shlex.join(UV) if uv_works else "false"} "$@"\n')
    uv.chmod(0o755)
    variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PYTHON": sys.executable, "PYTHONDONTWRITEBYTECODE": "1"}
    output = run("make", "up", "ARGS=--help", cwd=source, CC="false", CXX="false", **variables)
    assert "--port" in output
    assert not (uv_works and "uv failed" in output)
    assert not list(source.glob("trizone/dynamo/*.so"))
    assert list(source.glob("router/__pycache__/__main__.*"))
    (packages,) = source.glob(".venv/lib/*/site-packages")
    assert list(packages.glob("grpc/__pycache__/*"))
    run(source / ".venv/bin/pip", "check", cwd=source)
    (packages / "libraries.pth").write_text(sysconfig.get_path("purelib"))  # for pytest and boto3
    check_users_project(source / ".venv/bin/python", tmp_path / "project", "cluster", "up" if uv_works else "fixture")


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("form", ["wheel", "git"])
def test_the_readmes_tool_runs_a_suite_and_its_advice_adds_the_console(form, tmp_path):
    """Uses the package registry. The machine's default Python comes first on the PATH."""
    source, programs = copy_sources(tmp_path / "source", links=True), tmp_path / "bin"
    origin = git_url(source) if form == "git" else build(form, source)
    path = os.pathsep.join((os.environ["PATH"], str(Path(sys.executable).parent)))
    variables = {"PATH": path, "UV_TOOL_DIR": str(tmp_path / "tools"), "UV_TOOL_BIN_DIR": str(programs)}
    variables |= {"UV_PYTHON_DOWNLOADS": "never", "UV_NO_BUILD_PACKAGE": "orjson"}
    (options,) = re.findall(r"`uv (tool install .*?) path/to/trizone`", (ROOT / "README.md").read_text())
    run(*UV, *options.split(), origin, cwd=tmp_path, **variables)

    (tmp_path / "test_suite.py").write_text(MOTO_SUITE)
    python = environment(tmp_path / "project")
    suite = [python, "-m", "pytest", "test_suite.py"]
    output = run(programs / "trizone", "run", "--pytest", "--ci", "--", *suite, cwd=tmp_path, **ONLY_THE_TOOLS_PLUGIN)
    assert "Trizone served 1 request" in output

    refused = subprocess.run([programs / "trizone", "up", "--console"], cwd=tmp_path, capture_output=True, text=True)
    uv, *words = shlex.split(refused.stderr.partition("Run: ")[2])
    assert uv == "uv"
    run(*UV, *words, cwd=tmp_path, **variables)
    run(tmp_path / "tools/trizone/bin/python", "-c", "import nicegui", cwd=tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("version", PYTHONS)
def test_every_python_gets_wheels_of_all_that_make_up_needs(version):
    """Uses the package registry."""
    wanted = ["pyproject.toml", "--extra=console", "--extra=excel", "--constraint=constraints.txt"]
    options = ["--only-binary=:all:", "--python", sys.executable, "--python-version", version]
    assert "grpcio==" in run(*UV, "pip", "compile", *wanted, *options, cwd=ROOT)


@pytest.mark.rotating
def test_a_program_beside_a_checkout_named_trizone_finds_the_package(tmp_path):
    (tmp_path / "trizone").symlink_to(ROOT)
    (tmp_path / "program.py").write_text("import trizone\nfrom trizone import Cluster\nprint(trizone.__file__)\n")
    found = run(sys.executable, "program.py", cwd=tmp_path)
    assert Path(found.strip()).samefile(ROOT / "trizone" / "__init__.py")
