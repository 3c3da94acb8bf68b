"""`pytest --trizone` and `python -m trizone.unittest`, on the suites in tests/support/suites."""

import json
import re

import pytest

from tests.support.endpoint import new_table
from tests.support.launching import is_alive
from tests.support.suites.running import PYTEST, run_suite
from tests.support.waiting import eventually

KILLS_ITSELF = """
import os, trizone.suite
def test_it(trizone_server):
    trizone_server.reset()
    print("server", trizone.suite.SuiteRun.current.process._process.pid, flush=True)
    os.kill(os.getpid(), 9)
"""
KILLS_THE_SERVER = """
import trizone.suite
def test_it(trizone_server):
    trizone_server.client().list_tables()
    trizone.suite.SuiteRun.current.process._process.kill()
"""
EARLY_AND_LATE = """
import atexit, boto3, os, subprocess, sys, unittest
os.environ |= {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "AWS_MAX_ATTEMPTS": "1"}
def child(): subprocess.run([sys.executable, "-c", "import shop; shop.tables()"], check=True)
child()
assert os.environ.setdefault("AWS_ENDPOINT_URL_DYNAMODB", "http://127.0.0.1:1") == "http://127.0.0.1:1"
os.environ |= {"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "true", "AWS_ENDPOINT_URL_SQS": "http://127.0.0.1:1"}
atexit.register(boto3.client("dynamodb", endpoint_url="http://127.0.0.1:1").list_tables)
class Test(unittest.TestCase):
    def test_it(self):
        child()
        assert boto3.client("sqs").meta.endpoint_url != os.environ["AWS_ENDPOINT_URL_SQS"]
"""
EXITS_LATE = """
import atexit, boto3, trizone.suite
client = boto3.Session("any", "any").client("dynamodb", endpoint_url="http://127.0.0.1:1")
atexit.register(client.list_tables)
trizone.suite.install()
"""
SEEDED = """
import pytest, shop
@pytest.fixture(scope="session")
def trizone_seed(): return "orders.json"
@pytest.fixture(scope="module")
def wide(): shop.charge()
@pytest.mark.trizone_seed("absent")
def test_bad(): pass
@pytest.mark.trizone_seed(None)
def test_none(): assert shop.tables() == []
def test_later(wide): assert shop.charge() == 2
"""
UNTOUCHED = """
import os, sys
def test_it(request):
    assert not [each for each in (*sys.modules, *request.fixturenames) if "trizone" in each
                and each not in ("trizone", "trizone.pytest_plugin") and not each.startswith("__editable")]
    assert "botocore" not in sys.modules and "AWS_ENDPOINT_URL_DYNAMODB" not in os.environ
"""


def test_a_suite_for_moto_runs_unchanged(tmp_path):
    output = run_suite(tmp_path, *PYTEST, "--trizone", "on_moto.py")
    assert re.search(r"Trizone served \d\d requests\.\n22 passed", output), output
    assert "in a test run, which has ended" in output


@pytest.mark.rotating
@pytest.mark.parametrize(
    "words",
    [
        pytest.param((*PYTEST, "--trizone"), id="pytest", marks=pytest.mark.slow),
        pytest.param((*PYTEST, "--trizone", "-p", "xdist", "-n2"), id="xdist"),
        pytest.param(("trizone.unittest",), id="unittest"),
    ],
)
def test_the_report_has_the_count_unhit_faults_and_a_failures_requests(tmp_path, words):
    output = run_suite(tmp_path, *words, "reported.py")
    assert re.search(r"1 failed, 1 passed|Ran 2 tests.*\n\nFAILED \(errors=1\)", output), output
    assert "Trizone served 4 requests." in output
    assert re.search("a fault was never hit: throttle operation=Query.* in .*test_passes", output)
    assert re.search('Last requests to Trizone.*\n.*CreateTable.*\neu-west-2 Scan .*"absent".*ResourceNotFound', output)


@pytest.mark.extended
def test_the_plugin_does_nothing_until_the_ini_file_asks(tmp_path):
    (tmp_path / "test_it.py").write_text(UNTOUCHED)
    assert re.fullmatch(r".*\n1 passed.*\n", output := run_suite(tmp_path, *PYTEST)), output
    (tmp_path / "pytest.ini").write_text("[pytest]\ntrizone = true\n")
    assert "Warning: no request reached Trizone." in run_suite(tmp_path, *PYTEST)


@pytest.mark.slow
@pytest.mark.parametrize(("option", "result"), [("--trizone", "1 failed, 1 passed"), ("--trizone-reset", "2 passed")])
def test_without_a_mock_tables_stay_unless_resets_are_asked_for(tmp_path, option, result):
    (tmp_path / "conftest.py").write_text("import shop\nshop.create()")
    (tmp_path / "test_it.py").write_text(
        "import shop\ndef test_a(): shop.create('own'), shop.charge()\ntest_b = test_a"
    )
    assert result in (output := run_suite(tmp_path, *PYTEST, option)), output


@pytest.mark.slow
def test_a_seed_marker_affects_only_its_test_and_a_bad_seed_fails_the_setup(tmp_path):
    (tmp_path / "orders.json").write_text(json.dumps(new_table("orders", "id:S")))
    (tmp_path / "test_it.py").write_text(SEEDED)
    output = run_suite(tmp_path, *PYTEST, "--trizone")
    assert re.search(r"(?s)ValueError: The seed \S+absent cannot be read.*2 passed, 1 error", output), output


@pytest.mark.slow
def test_children_at_import_are_redirected_and_calls_at_exit_fail(tmp_path):
    (tmp_path / "test_it.py").write_text(EARLY_AND_LATE)
    for words, late in ((*PYTEST, "--trizone"), "which has ended"), (("trizone.unittest",), "served 3 requests"):
        output = run_suite(tmp_path, *words)
        assert re.search("1 passed|OK", output), output
        assert late in output, output
    (tmp_path / "late.py").write_text(EXITS_LATE)
    assert "in a test run, which has ended" in run_suite(tmp_path, "late")


@pytest.mark.slow
def test_the_summary_names_a_server_that_has_died(tmp_path):
    (tmp_path / "test_it.py").write_text(KILLS_THE_SERVER)
    output = run_suite(tmp_path, *PYTEST, "--trizone")
    assert "Warning: Trizone's server ended before the tests did" in output
    assert "no request reached" not in output


def test_the_server_does_not_outlive_a_killed_run(tmp_path):
    (tmp_path / "test_it.py").write_text(KILLS_ITSELF)
    server = int(re.search(r"server (\d+)", run_suite(tmp_path, *PYTEST, "--trizone", "-s"))[1])
    eventually(lambda: not is_alive(server))
