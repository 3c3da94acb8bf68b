"""`pytest --trizone` with aiobotocore, PynamoDB and moto's server."""

import tomllib

import pytest

from tests.clients.environments import HOME, Client, NotHereError, prepare
from tests.support.checked.running import check, marked
from tests.support.sources import ROOT
from tests.support.suites.running import PYTEST, run_suite

pytestmark = pytest.mark.timeout(900)


@pytest.fixture(scope="module")
def python():
    own = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    client = Client(
        "python-suites",
        "",
        python=(*own, "pytest", "aioboto3", "pynamodb", "moto[cloudformation]", "flask", "flask-cors"),
    )
    try:
        prepare(client, folder := HOME / client.name)
    except NotHereError as error:
        pytest.skip(str(error))
    return folder / "bin/python"


def test_a_suite_with_other_clients_runs_unchanged(tmp_path, python):
    output = run_suite(tmp_path, *PYTEST, "--trizone", "asynchronous.py", python=python)
    assert "\n8 passed" in output, output
    assert output.count("Warning: tables with null capacities") == 1


def test_tables_come_from_motos_cloudformation(tmp_path, python):
    output = run_suite(tmp_path, *PYTEST, "--trizone", "motos_stacks.py", python=python)
    assert "\n7 passed" in output, output
    assert output.count("of moto's CloudFormation was not deployed") == 2
    assert "Warning: the table faulty" in output


def test_a_check_finds_the_applications_line_behind_other_clients(tmp_path, python):
    checked = check(tmp_path, "other_clients_tests.py", python=python)
    assert (checked.findings(), checked.findings(confirmed=False)) == (marked("other_clients.py"), set()), (
        checked.output
    )
