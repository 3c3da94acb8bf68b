"""No environment of tox reaches AWS with the user's key. A server on loopback stands in for AWS."""

import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from tests.clients.environments import HOME, Client, NotHereError, prepare
from tests.support.suites.running import run_python

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]
DELETES = """
import boto3, contextlib
def test_clean_up():
    client = boto3.client("dynamodb", "us-east-1")
    with contextlib.suppress(client.exceptions.ResourceNotFoundException):
        client.delete_table(TableName="orders")
"""
PYTEST = [sys.executable, "-m", "pytest", "-q"]
INI = f"""
[tox]
no_package = true
env_list = unit, other
[testenv]
allowlist_externals = *
commands = {" ".join(PYTEST)}
set_env = AWS_EC2_METADATA_DISABLED=true
"""
OWN_LIST = f"{INI}[testenv:other]\npass_env = CI\n"
TOML = f"""
no_package = true
env_list = ["unit", "other"]
env_run_base.allowlist_externals = ["*"]
env_run_base.commands = [{json.dumps(PYTEST)}]
env_run_base.set_env.AWS_EC2_METADATA_DISABLED = "true"
env.other.pass_env = ["CI"]
"""
CASES = {
    "folder": ("tox.ini", OWN_LIST, "tox -c service"),
    "without the plugin": ("own.ini", OWN_LIST, "PYTHONPATH= tox --conf=service/own.ini --root service"),
    "setup.cfg": ("setup.cfg", OWN_LIST.replace("[tox]", "[tox:tox]"), "cd service && tox"),
    "tox.toml": ("tox.toml", TOML, "tox -c service/tox.toml"),
    "pyproject.toml": ("pyproject.toml", f"[tool.tox]{TOML}", "tox -c service"),
    "another base": ("tox.ini", f"{INI}[own]\npass_env = CI\n[testenv:unit]\nbase = own, testenv", "tox -c service"),
    "override": ("tox.ini", INI, "tox -c service -x testenv:unit.pass_env=CI"),
    "set_env": ("tox.ini", f"{INI}  PYTHONPATH=src\n  PYTEST_PLUGINS=json\n  PYTEST_ADDOPTS=-x", "tox -c service"),
}


@pytest.fixture
def escaped(tmp_path):
    """The signatures that the stand-in for AWS receives. The home folder leads to it, with a key."""
    signatures = []

    class StandIn(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["content-length"]))
            signatures.append(self.headers["authorization"])
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}")

    with HTTPServer(("127.0.0.1", 0), StandIn) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        (tmp_path / ".aws").mkdir()
        (tmp_path / ".aws/credentials").write_text("[default]\naws_access_key_id=private\naws_secret_access_key=b\n")
        (tmp_path / ".aws/config").write_text(f"[default]\nendpoint_url=http://127.0.0.1:{server.server_port}\n")
        yield signatures
        server.shutdown()


def run_tox(home, options, name, text, script, version=""):
    client = Client(f"tox{version.replace('==', '-')}", "", python=(f"tox{version}",))
    try:
        prepare(client, HOME / client.name)
    except NotHereError as error:
        pytest.skip(str(error))
    (home / "service").mkdir()
    (home / "service/test_it.py").write_text(DELETES)
    (home / "service" / name).write_text(text)
    start = f'export VIRTUALENV_NO_SEED=1 PATH="{HOME / client.name}/bin:$PATH"'
    return run_python(home, "trizone", "run", *options, "--", "sh", "-c", f"{start}; {script}")


@pytest.mark.parametrize("version", ["", "==4.23.2"])
@pytest.mark.parametrize("case", CASES)
def test_every_environment_loads_the_plugin(tmp_path, escaped, case, version):
    done = run_tox(tmp_path, ("--pytest", "--ci"), *CASES[case], version)
    assert (escaped, done.returncode, done.stdout.count("Trizone served 1 request.")) == ([], 0, 2), done.stdout


@pytest.mark.parametrize("case", ["folder", "without the plugin", "override"])
def test_every_environment_gets_the_endpoint(tmp_path, escaped, case):
    done = run_tox(tmp_path, ("--ci",), *CASES[case])
    assert (escaped, done.returncode, "Trizone served 2 requests." in done.stdout) == ([], 0, True), done.stdout


def test_one_loaded_plugin_does_not_satisfy_a_run_for_ci(tmp_path, escaped):
    text = f"{INI}[testenv:unit]\ncommands = env -i {' '.join(PYTEST)} --collect-only"
    done = run_tox(tmp_path, ("--pytest", "--ci"), "tox.ini", text, "tox -c service")
    assert (escaped, done.returncode, "which must keep it: unit." in done.stdout) == ([], 1, True), done.stdout
