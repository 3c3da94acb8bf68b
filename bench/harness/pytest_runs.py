"""Times whole runs of pytest over the application test, with Trizone's fixture or with moto's mock."""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
_HEAD = """
import pytest
from bench.application import application_test

@pytest.mark.parametrize("number", range({tests}))
"""
SUITES = {
    "trizone": """\
def test_application(number, trizone_client):
    application_test(trizone_client)
""",
    "moto": """\
def test_application(number):
    import boto3, moto

    with moto.mock_aws():
        application_test(boto3.client("dynamodb", "us-east-1"))
""",
}
_NO_AWS = {
    **dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "any"),
    **dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"), os.devnull),
    "AWS_EC2_METADATA_DISABLED": "true",
}


def pytest_milliseconds(suite: str, tests: int) -> float:
    """From the start of Python to its end. Bytecode is cached, as it is for installed packages."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "PYTHON", "PYTEST"))}
    environment = inherited | _NO_AWS | {"PYTHONPATH": str(ROOT)}
    with tempfile.TemporaryDirectory(prefix="trizone-bench-") as folder:
        Path(folder, "test_application.py").write_text(_HEAD.format(tests=tests) + SUITES[suite])
        command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
        began = time.perf_counter()
        run = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
        seconds = time.perf_counter() - began
    if run.returncode:
        sys.exit(f"The tests with {suite} failed:\n{run.stdout}{run.stderr}")
    return 1e3 * seconds
