"""Child processes keep their stubs and profiles' names, and Node.js runs under its permission model."""

import subprocess
import sys

import pytest

from tests.support.programs import needs
from tests.support.suites.running import PYTEST, run_python, run_suite
from trizone.scenario.program import running_program

pytestmark = pytest.mark.extended


SHOWS_PROFILES = """import boto3
for name in sorted(boto3.Session().available_profiles):
    session = boto3.Session(profile_name=name)
    print(name, session.get_credentials().secret_key, session.client("dynamodb").meta.endpoint_url)
"""


def test_children_start_beside_mocks_and_can_keep_a_stubs_endpoint(tmp_path):
    output = run_suite(tmp_path, *PYTEST, "--trizone", "stubbed_children.py")
    assert "\n18 passed" in output, output
    assert output.count("Warning: a child process") == output.count("instead of 127.0.0.1:7;") == 1


@pytest.mark.parametrize("dynamodb_only", [False, True])
def test_a_scenarios_program_finds_its_profiles_with_dummy_keys(tmp_path, monkeypatch, dynamodb_only):
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/credentials").write_text("[both]\naws_access_key_id = a\naws_secret_access_key = private\n[keys]")
    (tmp_path / ".aws/config").write_text("[profile both]\n[plugins]\n[profile tool]\ncredential_process = false\n")
    (tmp_path / "other").write_text("[profile named]\nendpoint_url = http://127.0.0.1:2\n[profile both]\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "other"))
    monkeypatch.delenv("AWS_SHARED_CREDENTIALS_FILE", raising=False)
    command, url = [sys.executable, "-c", SHOWS_PROFILES], "http://127.0.0.1:1"
    with running_program(command, url, "us-east-1", stdout=subprocess.PIPE, dynamodb_only=dynamodb_only) as program:
        shown = program.communicate()[0].decode().splitlines()
    assert shown == [f"{name} any {url}" for name in ("both", "keys", "named", "tool")]


@pytest.mark.slow
@needs("node")
def test_node_runs_under_its_permission_model_as_the_manual_says(tmp_path):
    usage = subprocess.check_output(["node", "--help"], text=True)
    if "--allow-fs-read" not in usage:
        pytest.skip("needs Node 20 or later")
    model = "--permission" if " --permission" in usage else "--experimental-permission"
    path = run_python(tmp_path, "trizone", "run", "--", "printenv", "NODE_OPTIONS").stdout.split('"')[1]
    done = run_python(tmp_path, "trizone", "run", "--", "node", model, f"--allow-fs-read={path}", "-p", "6 * 7")
    assert (done.returncode, "42" in done.stdout.splitlines()) == (0, True), done.stdout
