"""Programs that worked with release 0.4.0, and that a later change broke although it kept every name."""

import json
import subprocess
import sys

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.support.endpoint import new_table
from tests.support.launching import called, running
from tests.support.programs import needs
from tests.support.samples.access import allow, deny
from tests.support.suites.running import PYTEST, run_python, run_suite
from trizone.scenario.program import running_program

pytestmark = pytest.mark.extended
SHOWS_PROFILES = """import boto3
for name in sorted(boto3.Session().available_profiles):
    session = boto3.Session(profile_name=name)
    print(name, session.get_credentials().secret_key, session.client("dynamodb").meta.endpoint_url)
"""


@pytest.mark.slow
def test_a_deny_without_a_version_holds_on_a_strict_cluster_and_is_named(tmp_path, monkeypatch):
    variables = {"AWS_ACCESS_KEY_ID": "R" * 20, "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1"}
    for name, value in {"XDG_CONFIG_HOME": str(tmp_path / "config"), **variables}.items():
        monkeypatch.setenv(name, value)
    own_row = deny(StringEquals={"dynamodb:LeadingKeys": "${aws:username}"})
    document = json.dumps({"Statement": [allow(), own_row]})
    (file := tmp_path / "policy.json").write_text(document)
    (users := tmp_path / "users.toml").touch(0o600)
    users.write_text(f"[users.root]\nadmin = true\nkeys.{'R' * 20} = 'secret'\npolicies.pay = '{document}'")
    data = ("--data", str(tmp_path / "data"))
    with running(*data, "--port=0", "--auth=enforce", f"--credentials={users}", "--set=strict=true") as up:
        endpoint = up.endpoint()
        key = json.loads(called("user", "create", "ada", "--json", *data).stdout)
        assert '"Version"' in called("user", "policy", "put", "ada", "pay", str(file), *data).stderr
        root = boto3.Session().client("dynamodb", "us-east-1", endpoint_url=endpoint)
        of_table = json.dumps({"Statement": own_row | {"Principal": "*"}})
        root.create_table(**new_table("bonuses", "name:S"), ResourcePolicy=of_table)
        root.create_table(**new_table("salaries", "name:S"))
        ada = boto3.Session(key["access_key"], key["secret"]).client("dynamodb", "us-east-1", endpoint_url=endpoint)
        ada.put_item(TableName="salaries", Item={"name": {"S": "eve"}})
        with pytest.raises(ClientError, match="explicit deny"):
            ada.put_item(TableName="salaries", Item={"name": {"S": "ada"}})
        expected = ["policy pay of user ada", "policy pay of user root", "policy of table bonuses"]
        for target in (data, ("--endpoint", endpoint)):
            named = json.loads(called("status", "--json", *target).stdout)["ambiguous_policies"]
            assert [each.partition(":")[0] for each in named] == expected
        assert "the setting strict:\n  policy pay of user ada: statement 2" in called("status", *data).stdout
    logs = "".join(log.read_text() for log in tmp_path.glob("data/logs/router*"))
    assert "policy pay of user ada, statement 2: with the setting strict" in logs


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
