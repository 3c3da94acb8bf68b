"""`pytest --trizone` with aiobotocore, PynamoDB and moto's server."""

import tomllib

import pytest

from tests.clients.environments import HOME, Client, NotHereError, prepare
from tests.support.sources import ROOT
from tests.support.suites.running import PYTEST, run_suite


@pytest.mark.timeout(900)
def test_a_suite_with_other_clients_runs_unchanged(tmp_path):
    own = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    client = Client("python-suites", "", python=(*own, "pytest", "aioboto3", "pynamodb", "moto", "flask", "flask-cors"))
    try:
        prepare(client, folder := HOME / client.name)
    except NotHereError as error:
        pytest.skip(str(error))
    output = run_suite(tmp_path, *PYTEST, "--trizone", "asynchronous.py", python=folder / "bin/python")
    assert "\n6 passed" in output, output
    assert output.count("Warning: tables with null capacities") == 1
