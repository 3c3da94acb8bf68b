"""A stored `Deny` keeps denying where IAM would read it differently, and the status names it."""

import json

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.support.endpoint import new_table
from tests.support.launching import called, running
from tests.support.samples.access import allow, deny

pytestmark = pytest.mark.extended


@pytest.mark.slow
def test_a_deny_without_a_version_holds_and_is_named(tmp_path, monkeypatch):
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
        assert "meaning has changed:\n  policy pay of user ada: statement 2" in called("status", *data).stdout
    logs = "".join(log.read_text() for log in tmp_path.glob("data/logs/router*"))
    assert "policy pay of user ada, statement 2: its variables are plain text" in logs
