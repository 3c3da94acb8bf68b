"""`trizone run`, and the same environment in `scenario run --dynamodb-only`."""

import json
import signal
import sys

import pytest

from tests.support.launching import Up, finished, is_alive, trizone_command
from tests.support.waiting import eventually

REPORT = """
import boto3, json, os, sys
boto3.client("dynamodb").list_tables()
boto3.client("dynamodbstreams").list_streams()
for name in ("AWS_CONFIG_FILE", "AWS_CREDENTIAL_PROFILES_FILE"):  # the Java SDK v1 accepts only regular files
    assert os.path.isfile(os.environ[name]) and not os.path.getsize(os.environ[name])
print(json.dumps([boto3.Session().available_profiles, dict(os.environ), sys.argv[1:]]))
sys.exit(7)
"""


def test_the_command_gets_the_endpoint_and_no_real_credentials(tmp_path, monkeypatch):
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/credentials").write_text("[private]\naws_access_key_id = private\n")
    secrets = (
        "ACCESS_KEY_ID SECRET_ACCESS_KEY SESSION_TOKEN PROFILE WEB_IDENTITY_TOKEN_FILE CONTAINER_AUTHORIZATION_TOKEN"
    )
    kept = {"HOME": str(tmp_path), "AWS_ENDPOINT_URL_S3": "http://127.0.0.1:1", "AWS_REGION": "eu-west-2"}
    for name, value in (kept | {f"AWS_{each}": "private" for each in secrets.split()}).items():
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("AWS_EC2_METADATA_DISABLED")
    done = finished("run", "--", sys.executable, "-c", REPORT, "--", "--seed", "--s")
    assert (done.returncode, done.stderr) == (7, "Trizone served 2 requests.\n")
    profiles, environment, arguments = json.loads(done.stdout)
    assert (profiles, arguments) == ([], ["--", "--seed", "--s"])
    assert environment.items() >= (kept | {"AWS_EC2_METADATA_DISABLED": "true"}).items()
    assert "private" not in environment.values()
    assert "AWS_ENDPOINT_URL" not in environment
    assert "trizonerun=" in environment["GODEBUG"]


@pytest.mark.parametrize("number", [signal.SIGTERM, pytest.param(signal.SIGKILL, marks=pytest.mark.slow)])
def test_a_signal_reaches_the_command_and_its_children(number):
    run = Up("run", "sh", "-c", "sleep 100 & echo child $!; wait", command=trizone_command())
    child = int(run.line_with("child").split()[1])
    assert run.stop(number) == (-number if number == signal.SIGKILL else 128 + number)
    eventually(lambda: not is_alive(child))
    assert number == signal.SIGKILL or run.line_with("no request reached Trizone")


@pytest.mark.slow
@pytest.mark.parametrize(("words", "code", "text"), [((), 2, "Name the command"), (("absent-x",), 127, "absent-x")])
def test_a_missing_command_is_named(words, code, text):
    done = finished("run", *words)
    assert (done.returncode, text in done.stderr) == (code, True)


@pytest.mark.slow
@pytest.mark.parametrize("only", [True, False])
def test_a_scenario_can_leave_other_services_alone(tmp_path, only):
    options = ("--report", str(tmp_path / "report.html"), *["--dynamodb-only"] * only)
    shown = finished("scenario", "run", "bad-day", *options, "--", "env").stdout
    assert ("AWS_ENDPOINT_URL_DYNAMODB=" in shown, "AWS_ENDPOINT_URL=" in shown) == (True, not only)
