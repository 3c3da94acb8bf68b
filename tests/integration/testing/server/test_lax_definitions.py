"""Table definitions that only moto accepts: a lenient run repairs them, and any other says how."""

import re
import sys

import pytest

from tests.support.sources import ROOT
from tests.support.suites.running import PYTEST, run_suite

SUITE = "lax_fixtures.py"
CORRECTIONS = [
    "give the attribute owner the AttributeType S instead of RANGE.",
    "give the index owners the ProjectionType ALL, or at most 20 NonKeyAttributes instead of 21.",
    "give the index owners the ProjectionType KEYS_ONLY instead of INCLUDE without NonKeyAttributes.",
]
WARNING = "Warning: repaired a definition that DynamoDB refuses: "
ADVICE = "moto accepts these table definitions, but DynamoDB does not. Correct them, or add "
slow = pytest.mark.slow


def site(comment):
    lines = (ROOT / "tests/support/suites" / SUITE).read_text().splitlines()
    return f"{SUITE}:{next(at for at, line in enumerate(lines, 1) if line.endswith(comment))}"


def corrections(output, prefix):
    place = re.escape(f"{prefix}{site('# the definition')} (from {site('# the fixture')})")
    return sorted(re.findall(rf"^{place}, table pets-\S+: (.*)", output, re.MULTILINE))


@pytest.mark.extended_once
@pytest.mark.parametrize(
    "words",
    [
        (*PYTEST, "--trizone", "--trizone-lenient"),
        (*PYTEST, "--trizone", "--trizone-lenient", "-p", "xdist", "-n2"),
        ("trizone", "run", "--pytest", "--lenient", "--", sys.executable, "-m", "pytest", "-q"),
    ],
    ids=["pytest", "xdist", "run"],
)
def test_a_lenient_suite_passes_with_one_warning_for_each_definition(tmp_path, words):
    output = run_suite(tmp_path, *words, SUITE)
    assert ("\n6 passed" in output, corrections(output, WARNING)) == (True, CORRECTIONS), output


@pytest.mark.rotating
def test_without_the_option_the_summary_names_the_line_the_correction_and_the_option(tmp_path):
    output = run_suite(tmp_path, *PYTEST, "--tb=no", "--trizone", SUITE)
    assert ("\n6 errors" in output, corrections(output, "  ")) == (True, CORRECTIONS), output
    assert output.count(f"{ADVICE}--trizone-lenient") == 1


@slow
@pytest.mark.parametrize(
    ("options", "heading"),
    [(["--lenient"], WARNING), ([], f"{ADVICE}--lenient:\n  "), (["--set", "strict=false"], WARNING)],
    ids=["lenient", "default", "strict off"],
)
def test_only_the_option_of_trizone_run_repairs(tmp_path, options, heading):
    output = run_suite(tmp_path, "trizone", "run", *options, "--", sys.executable, SUITE)
    assert re.search(rf"{heading}table pets-\S+: {CORRECTIONS[2]}", output), output
    assert ("Traceback" in output) == (heading != WARNING)


@slow
def test_generated_definitions_fare_as_in_moto(tmp_path):
    output = run_suite(tmp_path, "lax_definitions", "60", "1")
    assert re.search(r"^[1-9]\d+ accepted, [1-9]\d* refused, 0 different$", output, re.MULTILINE), output
