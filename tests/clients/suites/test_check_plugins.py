"""With real plugins for snapshots, coverage and reports, a check writes what a run without it does."""

import json
import re

import pytest

from tests.clients.environments import HOME, Client, NotHereError, prepare
from tests.support.checked.running import check
from tests.support.suites.running import run_python

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]
PLUGINS = (
    *("allure-pytest", "inline-snapshot", "pytest-cov", "pytest-json-report"),
    *("pytest-regressions", "pytest-snapshot", "syrupy"),
)
WITHOUT_CHECKOUT = ("sh", "-c", 'PYTHONPATH="${PYTHONPATH#*:}" "$@"', "-")
APPLICATION = """
from shop import key, table

def count():
    page = table.scan()
    if "LastEvaluatedKey" in page:
        print("only a fault comes here")
    return page["Count"]
"""
TESTS = """
import counting
from shop_tests import empty, filled
{imports}

def test_count(filled, {fixture}):
    count = counting.count()
    {assertion}
"""


@pytest.fixture(scope="module")
def python():
    client = Client("check-plugins", "", python=("boto3", "pytest", *PLUGINS))
    try:
        prepare(client, installed := HOME / client.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    return installed / "bin/python"


def check_with(folder, *command, fixture="", assertion="assert count == 4", imports=""):
    (folder / "counting.py").write_text(APPLICATION)
    (folder / "test_it.py").write_text(TESTS.format(fixture=fixture, assertion=assertion, imports=imports))
    checked = check(
        folder, "--", *WITHOUT_CHECKOUT, *command, "test_it.py", command=("trizone", "run", "--check", "--pytest")
    )
    assert "checked 1 call site" in checked.output, checked.output
    return checked


SNAPSHOTS = {
    "syrupy": ("-p syrupy --snapshot-update", "snapshot", "assert count == snapshot", "__snapshots__/test_it.ambr"),
    "pytest-snapshot": (
        "-p pytest_snapshot.plugin --snapshot-update",
        "snapshot",
        "snapshot.assert_match(str(count), 'count')",
        "snapshots/test_it/test_count/count",
    ),
    "pytest-regressions": (
        "-p pytest_datadir.plugin -p pytest_regressions.plugin --regen-all",
        "data_regression",
        "data_regression.check({'count': count})",
        "test_it/test_count.yml",
    ),
}


@pytest.mark.parametrize("plugin", SNAPSHOTS)
def test_a_snapshot_has_the_first_runs_value_and_fails_a_trial(tmp_path, python, plugin):
    options, fixture, assertion, file = SNAPSHOTS[plugin]
    checked = check_with(tmp_path, python, "-m", "pytest", *options.split(), fixture=fixture, assertion=assertion)
    assert re.findall(r"\d", (tmp_path / file).read_text().removeprefix("# serializer version: 1")) == ["4"]
    assert checked.findings() == {("counting.py", 5, "short-page")}, checked.output


def test_an_inline_snapshot_gathers_no_values_from_reruns(tmp_path, python):
    options = ("-p", "inline_snapshot.pytest_plugin", "--inline-snapshot=create")
    source = {"imports": "from inline_snapshot import snapshot", "assertion": "assert count in snapshot()"}
    check_with(tmp_path, python, "-m", "pytest", *options, **source)
    assert "snapshot([4])" in (tmp_path / "test_it.py").read_text()


@pytest.mark.parametrize("words", ["pytest -p pytest_cov.plugin --cov=.", "coverage run -m pytest"])
def test_coverage_and_reports_have_only_the_first_run(tmp_path, python, words):
    reports = "-p pytest_jsonreport.plugin --json-report -p allure_pytest.plugin --alluredir=allure"
    check_with(tmp_path, python, "-m", *words.split(), *reports.split(), fixture="json_metadata")
    run_python(tmp_path, "coverage", "json", "--include=counting.py", python=python)
    assert json.loads((tmp_path / "coverage.json").read_text())["files"]["counting.py"]["missing_lines"] == [7]
    assert json.loads((tmp_path / ".report.json").read_text())["summary"]["total"] == 1
    results = [json.loads(each.read_text()) for each in (tmp_path / "allure").glob("*.json")]
    assert [each["befores"][0]["name"] for each in results if "befores" in each].count("filled") == 1
