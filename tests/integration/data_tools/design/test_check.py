"""`trizone design check`."""

import json
import subprocess
import sys

import pytest

from tests.support.samples.designs import EXAMPLES

pytestmark = pytest.mark.extended

SHOP = (EXAMPLES / "food-shop.toml").read_text()
WITH_A_WARNING = """
import atexit, logging, runpy
atexit.register(logging.getLogger("trizone.router.gateway").warning, "a request was slow")
runpy.run_module("trizone", run_name="__main__")
"""
"""The command with a warning of its cluster, as on a busy machine."""


@pytest.fixture
def check(tmp_path):
    def run(text, *options):
        (file := tmp_path / "design.toml").write_text(text)
        command = [sys.executable, "-c", WITH_A_WARNING, "design", "check", str(file), *options]
        return subprocess.run(command, capture_output=True, text=True, timeout=150, check=False)

    return run


@pytest.mark.rotating
def test_a_failed_pattern_gives_1_and_names_stay_text(check):
    done = check(
        (EXAMPLES / "users.toml").read_text() + '[patterns."by \\u001b[2Jname"]\nread = "profile"\ngiven = "name"\n'
    )
    assert (done.returncode, done.stderr, "\x1b" in done.stdout) == (1, "", False)
    assert "Add a global index with the partition key name." in done.stdout
    assert done.stdout.endswith("5 patterns, 1 failed, 0 warnings.\n")


def test_a_mistake_gives_2(check):
    done = check(SHOP.replace("sort_key", "sortkey"))
    assert (done.returncode, done.stdout) == (2, "")
    assert "design.toml: tables.orders.sortkey: sortkey is not a key" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(("options", "code"), [((), 0), (("--strict",), 1)])
def test_a_warning_fails_only_a_strict_check(check, options, code):
    done = check(SHOP, *options)
    assert (done.returncode, done.stdout.splitlines()[-1]) == (code, "3 patterns, 0 failed, 1 warning.")


@pytest.mark.slow
@pytest.mark.timeout(200)
@pytest.mark.parametrize(
    ("old", "new", "causes"),
    [
        ("", "", []),
        ("per_second = 10\n", '[patterns.nightly]\nread = "order"\nper_second = 0.00001\n', []),
        ('partition_key = "customerId"', 'partition_key = "status"', ["the table"]),
        ("[entities", 'indexes.by_day.partition_key = "orderDate"\n[entities', ["an index"]),
        ("[entities", "read_units = 500\nwrite_units = 700\n[entities", ["the table"]),
    ],
)
def test_load_throttles_only_a_design_that_exceeds_a_limit(check, old, new, causes):
    done = check(SHOP.replace(old, new), "--load", "--seconds", "6", "--json")
    puts = json.loads(done.stdout)["load_test"]["patterns"][0]
    assert (done.returncode, puts["causes"], puts["throttled"] > puts["runs"] / 10) == (
        len(causes),
        causes,
        bool(causes),
    )
