"""`trizone scenario run --endpoint` on the processes of `trizone up`, with TLS and signatures enforced."""

import signal
import sys
from pathlib import Path

import pytest

from tests.support.launching import Up, finished, running, trizone_command
from tests.support.waiting import eventually
from trizone.faults import Faults
from trizone.scenario.health import health_problem
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.slow

ADMIN, USER = ("TRIZEXAMPLEEXAMPLE01", "the admin's secret"), ("TRIZEXAMPLEEXAMPLE02", "the user's secret")
PROGRAM = (sys.executable, str(Path(__file__).parents[3] / "examples/order_writer.py"))


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory):
    folder = tmp_path_factory.mktemp("scenario")
    users = folder / "users.toml"
    users.write_text('[users.root]\nadmin = true\nkeys.{} = "{}"\n[users.app]\nkeys.{} = "{}"\n'.format(*ADMIN, *USER))
    users.chmod(0o600)
    auth = ("--tls", "--auth", "enforce", "--credentials", str(users), "--key-file", str(folder / "key"))
    with running("--data", str(folder / "data"), "--port", "0", *auth) as up, pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_CA_BUNDLE", str(folder / "data/certs/ca.pem"))
        yield up.endpoint()


def sign_as(monkeypatch, key):
    for name, value in zip(("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "REGION"), (*key, "us-east-1"), strict=True):
        monkeypatch.setenv(f"AWS_{name}", value)


@pytest.fixture
def command(endpoint, tmp_path, monkeypatch):
    sign_as(monkeypatch, ADMIN)

    def arguments(text):
        (file := tmp_path / "mine.toml").write_text(text)
        return "scenario", "run", str(file), "--endpoint", endpoint, "--report", str(tmp_path / "report.html")

    return arguments


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_the_cluster_becomes_whole_after_the_command_is_ended(endpoint, command, number):
    cluster, faults = connect(parse_endpoint(endpoint)), Faults(endpoint)
    endless = (
        '{ kind = "kill", node = "us-east-1a-1" }, { kind = "cut-zone", zone = "us-east-1a" }, { kind = "throttle" }'
    )
    run = Up(command=trizone_command(*command(f"seconds = 3600\nfault = [{endless}]")))
    try:
        eventually(lambda: len(faults.list()) == 4, timeout=60)
        assert health_problem(cluster.status())
    finally:
        run.stop(number, 60)
    assert bool(faults.list()) == (number == signal.SIGKILL)
    eventually(lambda: not faults.list() and not health_problem(cluster.status()), timeout=60)
    if number == signal.SIGKILL:
        result = finished(*command("seconds = 1"), timeout=100)
        assert (result.returncode, result.stderr.count("an earlier run has left")) == (0, 2), result
    else:
        run.line_with("The run was interrupted")
    eventually(lambda: not any("scenario" in each.name for each in cluster.status().tables))


def test_a_program_signs_through_the_proxy(command):
    text = 'seconds = 2\nfault = [{ kind = "lost-reply", next = 1 }]\nexpect.nothing_applied_twice = true'
    result = finished(*command(text), "--", *PROGRAM, timeout=100)
    assert (result.returncode, "errors: 1, retries: 1." in result.stdout) == (0, True), result


def test_it_needs_an_admin(command, monkeypatch):
    sign_as(monkeypatch, USER)
    result = finished(*command("seconds = 1"))
    assert (result.returncode, "an admin's key" in result.stderr) == (2, True)


def test_no_variable_selects_a_target(endpoint, tmp_path, monkeypatch):
    sign_as(monkeypatch, ADMIN)
    for name in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_DYNAMODB", "TRIZONE_ENDPOINT"):
        monkeypatch.setenv(name, endpoint)
    (file := tmp_path / "mine.toml").write_text("seconds = 1")
    result = finished("scenario", "run", str(file), "--report", str(tmp_path / "report.html"), timeout=100)
    assert (result.returncode, "begins on http://" in result.stderr, endpoint in result.stderr) == (0, True, False)
