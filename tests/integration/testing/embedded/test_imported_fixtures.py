"""Without plugin autoload, a test file imports only the fixtures that it uses."""

import os
import subprocess
import sys

TESTS = {
    "trizone, trizone_faults": "def test(trizone, trizone_faults): assert trizone.startswith('http://')",
    "trizone_cluster, trizone_client, trizone_dax, trizone_faults": (
        "def test(trizone_client, trizone_dax, trizone_faults): assert not trizone_client.list_tables()['TableNames']"
    ),
    "trizone_cluster": (
        "import pytest\n@pytest.fixture\ndef trizone_seed(misspelled): pass\n"
        "def test_a_broken_seed_is_reported(request):\n"
        "    with pytest.raises(pytest.FixtureLookupError, match='misspelled'):\n"
        "        request.getfixturevalue('trizone_cluster')"
    ),
}


def test_imported_fixtures_work_without_the_plugin(tmp_path):
    for number, (names, test) in enumerate(TESTS.items()):
        (tmp_path / f"test_{number}.py").write_text(f"from trizone.pytest_plugin import {names}\n{test}\n")
    variables = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=variables, capture_output=True, text=True)
    assert "3 passed" in done.stdout, done.stdout + done.stderr
