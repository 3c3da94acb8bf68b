"""Where the setting `strict` is on by default, and how it is turned off there."""

import re
import sys

import pytest

from tests.support.launching import finished
from tests.support.suites.running import PYTEST, run_suite

pytestmark = pytest.mark.extended

PROBE = """
import os, sys, unittest, urllib.request
def show(endpoint=None):
    endpoint = endpoint or os.environ["AWS_ENDPOINT_URL_DYNAMODB"]
    request = urllib.request.Request(endpoint, headers={"x-trizone-health": "1"})
    headers = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).headers
    print("strict" if "x-trizone-strict" in headers else "lenient", end="!", file=sys.__stdout__, flush=True)
"""
FIXTURES = "def test_own(trizone_cluster, trizone): show(trizone_cluster.endpoint); show(trizone)\n"
CASE = "class Test(unittest.TestCase):\n    def test_it(self): show()\n"
slow = pytest.mark.slow


@pytest.mark.parametrize(
    ("words", "tests", "expected"),
    [
        ([*PYTEST, "-s", "--trizone"], FIXTURES + CASE, ["strict"] * 3),
        pytest.param([*PYTEST, "-s", "--trizone", "--trizone-lenient"], FIXTURES + CASE, ["lenient"] * 3, marks=slow),
        pytest.param([*PYTEST, "-s", "--trizone", "-o", "trizone_lenient=true"], CASE, ["lenient"], marks=slow),
        pytest.param([*PYTEST, "-s"], FIXTURES, ["lenient"] * 2, marks=slow),
        pytest.param(["trizone.unittest"], CASE, ["strict"], marks=slow),
        pytest.param(["trizone.unittest", "--trizone-lenient"], CASE, ["lenient"], marks=slow),
        pytest.param([*PYTEST, "-s", "--trizone", "--trizone-no-strict"], FIXTURES + CASE, ["lenient"] * 3, marks=slow),
    ],
    ids=range(7),
)
def test_python_suites(tmp_path, words, tests, expected):
    (tmp_path / "test_probe.py").write_text(PROBE + tests)
    assert re.findall(r"(\w+)!", run_suite(tmp_path, *words, "test_probe.py")) == expected


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("options", "expected"), [([], "strict!"), pytest.param(["--set", "strict=false"], "lenient!", marks=slow)]
)
def test_trizone_run(options, expected):
    assert finished("run", *options, "--", sys.executable, "-c", PROBE + "show()").stdout == expected


@slow
def test_trizone_run_takes_strict_from_the_environment_unless_it_is_set(monkeypatch):
    command = ("--", sys.executable, "-c", PROBE + "show()")
    monkeypatch.setenv("TRIZONE_STRICT", "false")
    assert finished("run", *command).stdout == "lenient!"
    assert finished("run", "--set", "strict=true", *command).stdout == "strict!"
    monkeypatch.setenv("TRIZONE_STRICT", "perhaps")
    assert "TRIZONE_STRICT" in finished("run", *command).stderr
