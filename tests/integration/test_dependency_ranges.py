"""Trizone works at both ends of the ranges in pyproject.toml. These tests use the package registry."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.packaging import UV, copy_sources, run
from tests.support.sources import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

TEST_TOOLS = ["boto3", "hypothesis", "pytest", "pytest-asyncio", "pytest-timeout"]
TESTS = ["tests/conformance", "tests/integration/vectors/test_search.py", "tests/unit/cluster/net/test_grpc_stop.py"]
TESTS += ["tests/unit/cluster/security", "tests/unit/cluster/encryption"]


def check_versions(resolution, folder):
    """Against real processes, because a cluster inside the tests' process would not use gRPC."""
    source, python = copy_sources(folder / "source", links=True), folder / ".venv/bin/python"
    run(*UV, "venv", "--python", sys.executable, cwd=folder)
    install = [*UV, "pip", "install", "--python", python]
    print(run(*install, "--resolution", resolution, "--only-binary=:all:", "-r", "pyproject.toml", cwd=source))
    run(*install, "--constraint", "constraints.txt", *TEST_TOOLS, cwd=source)
    run(*install, "--no-deps", ".", cwd=source)
    command = [python, "-m", "trizone", "up", "--ephemeral", "--port", "0"]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, text=True) as up:
        try:
            url = next(line for line in up.stdout if "is ready at" in line).split()[4]
            options = ["-m", "not slow", "-p", "no:cacheprovider", f"--basetemp={folder / 'tests'}", f"--url={url}"]
            print(run(python, "-m", "pytest", *TESTS, *options, cwd=ROOT))
        finally:
            up.terminate()


def test_conformance_and_vector_searches_pass_with_the_lowest_and_the_highest_versions(tmp_path, monkeypatch):
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
    with ThreadPoolExecutor() as pool:
        lowest = pool.submit(check_versions, "lowest-direct", tmp_path / "lowest")
        highest = pool.submit(check_versions, "highest", tmp_path / "highest")
    lowest.result()
    highest.result()
