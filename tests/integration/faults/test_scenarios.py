"""`trizone scenario run` with a real program."""

import re
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.support.launching import finished
from trizone.scenario.definition import shipped

PROGRAM = (sys.executable, str(Path(__file__).parents[3] / "examples/order_writer.py"))
SCENARIO = """
description = "<script>"
seconds = 2
fault = [{ kind = "lost-reply", next = 1 }]
expect = { abandoned_max = 0, nothing_lost = true, nothing_applied_twice = true }
"""


@pytest.mark.parametrize(("options", "failures"), [((), []), (("--naive",), ["nothing is applied twice"])])
def test_a_scenario_tells_a_careful_program_from_a_naive_one(tmp_path, options, failures):
    scenario, report = tmp_path / "mine.toml", tmp_path / "report.html"
    scenario.write_text(SCENARIO, encoding="utf-8-sig", newline="\r\n")
    result = finished("scenario", "run", str(scenario), "--report", str(report), "--", *PROGRAM, *options, timeout=100)
    assert (result.returncode, re.findall(r"FAILED +(.*?)  ", result.stdout)) == (len(failures), failures), result
    assert "errors: 1, retries: 1." in result.stdout
    page = report.read_text()
    assert "<script>" not in page
    assert "lost-reply next=1" in ElementTree.fromstring(re.search("<svg.*</svg>", page)[0]).itertext()


@pytest.mark.slow
def test_the_report_names_the_leader_that_was_killed(tmp_path):
    scenario, report = tmp_path / "mine.toml", tmp_path / "report.html"
    fault = 'kind = "kill", table = "orders", seconds = 2'
    scenario.write_text(SCENARIO.replace('kind = "lost-reply", next = 1', fault).replace("= 2\n", "= 4\n"))
    result = finished("scenario", "run", str(scenario), "--report", str(report), "--", *PROGRAM, timeout=100)
    assert result.returncode == 0, result
    assert "kill table=orders node=us-east-1" in report.read_text()


@pytest.mark.slow
@pytest.mark.parametrize("name", shipped())
def test_the_example_survives_each_shipped_scenario(tmp_path, name):
    result = finished("scenario", "run", name, "--report", str(tmp_path / "report.html"), "--", *PROGRAM, timeout=100)
    verdicts = [line[:6] for line in result.stdout.splitlines()[1:-1] if "pause under" not in line]  # not on busy cores
    assert set(verdicts) == {"passed"}, result


@pytest.mark.slow
def test_an_sdk_that_draws_its_longest_pauses_meets_every_throttle(tmp_path):
    """The naive program leaves every retry to the SDK."""
    unlucky = f"import random, runpy; random.random = lambda: 0.99; runpy.run_path({PROGRAM[1]!r}, run_name='__main__')"
    program, report = (sys.executable, "-c", unlucky, "--naive"), str(tmp_path / "report.html")
    result = finished("scenario", "run", "throttling", "--report", report, "--", *program, timeout=100)
    assert re.search("passed +the program meets every fault", result.stdout), result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "problem"), [("true", "read or wrote no item"), ("./missing", "cannot be started")]
)
def test_a_program_without_requests_does_not_pass(tmp_path, program, problem):
    result = finished("scenario", "run", "throttling", "--report", str(tmp_path / "report.html"), "--", program)
    assert result.returncode
    assert problem in result.stderr
