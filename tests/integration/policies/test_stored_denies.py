"""A Deny that cannot be evaluated, from before auth was enforced."""

import json
from contextlib import contextmanager
from functools import partial
from types import SimpleNamespace

import boto3
import pytest

from tests.integration.backups.sites import Site
from tests.integration.regions.calls import EAST, WEST, add, create, is_joined
from tests.integration.stacks.driver import StackDriver
from tests.support.launching import finished, running
from tests.support.samples import stacks
from tests.support.samples.access import PREFIX, allow, deny, policy
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.dynamo.errors import validation

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]

WITHOUT_MFA = deny("dynamodb:DeleteTable", Bool={"aws:MultiFactorAuthPresent": "false"})
OF_TABLE = WITHOUT_MFA | {"Principal": "*"}
HARMLESS = allow("dynamodb:GetItem") | {"Principal": "*"}


@contextmanager
def as_a_release(check):
    """Store policies without a check that releases lacked."""
    with pytest.MonkeyPatch.context() as patch:
        for module in ("access.resource_policies", "apis.dynamodb.create_table"):
            patch.setattr(f"trizone.router.{module}.{check}", lambda *_, **__: None, raising=False)
        yield


def with_policy(statement):
    return {"ResourcePolicy": {"PolicyDocument": json.loads(policy(statement))}}


def statements_of(client, name):
    arn = client.describe_table(TableName=name)["Table"]["TableArn"]
    return json.loads(client.get_resource_policy(ResourceArn=arn)["Policy"])["Statement"]


def fail_updates_late(monkeypatch):
    async def refuse(_):
        raise validation("refused late")

    monkeypatch.setattr("trizone.router.stacks.other_replicas.OtherReplicas.check_removable", refuse)


def test_a_stack_keeps_it_through_an_update_and_a_rollback_in_each_region(regions, monkeypatch):
    def orders(statement, **more):
        return stacks.global_table(WEST, each=with_policy(statement) | more, TableName=stack.name)

    def stored():
        return [statements_of(regions.client(region), stack.name) for region in (EAST, WEST)]

    stack = StackDriver(SimpleNamespace(client=partial(regions.client, EAST)))
    with as_a_release("check_new_denies"):
        assert stack.deploy(Orders=orders(OF_TABLE)) == "CREATE_COMPLETE"
    assert stack.deploy(Orders=orders(OF_TABLE, Tags=[{"Key": "a", "Value": "b"}])) == "UPDATE_COMPLETE", stack.reason
    assert stored() == [[OF_TABLE]] * 2
    with monkeypatch.context() as patch:
        fail_updates_late(patch)
        assert stack.deploy(Orders=orders(HARMLESS)) == "UPDATE_ROLLBACK_COMPLETE", stack.reason
    assert ("refused late" in stack.reason, stored()) == (True, [[OF_TABLE]] * 2)
    assert stack.deploy(Orders=orders(HARMLESS)) == "UPDATE_COMPLETE"
    assert stack.deploy(Orders=orders(OF_TABLE)) == "UPDATE_ROLLBACK_COMPLETE"
    assert ("cannot evaluate" in stack.reason, stored()) == (True, [[HARMLESS]] * 2)
    assert stack.delete() == "DELETE_COMPLETE"


def test_a_rollback_puts_back_a_policy_that_locks_everybody_out(monkeypatch):
    locking = deny() | {"Principal": "*"}
    with Cluster() as cluster:
        stack = StackDriver(cluster)
        with as_a_release("check_no_lockout"):
            assert stack.deploy(Orders=stacks.table(**with_policy(locking))) == "CREATE_COMPLETE"
        fail_updates_late(monkeypatch)
        assert stack.deploy(Orders=stacks.table(**with_policy(HARMLESS))) == "UPDATE_ROLLBACK_COMPLETE", stack.reason
        assert ("refused late" in stack.reason, statements_of(stack.dynamodb, stack.physical())) == (True, [locking])


def test_its_table_gets_a_replica_which_has_no_policy_as_on_dynamodb(regions):
    east, west = regions.client(EAST), regions.client(WEST)
    with as_a_release("check_new_denies"):
        name = create(east, ResourcePolicy=policy(OF_TABLE))
    add(east, name, WEST)
    eventually(lambda: is_joined(east, name, WEST) and is_joined(west, name, EAST), "both regions are replicas")
    assert statements_of(east, name) == [OF_TABLE]
    with pytest.raises(west.exceptions.PolicyNotFoundException):
        statements_of(west, name)


def test_a_cluster_restore_brings_it_into_a_cluster_that_enforces(tmp_path, capsys):
    site = Site(tmp_path, capsys)
    (document := tmp_path / "policy.json").write_text(policy(allow(), WITHOUT_MFA))
    key_file = ("--key-file", str(tmp_path / "key"))
    with site.cluster("old", *key_file) as client:
        create(client, "orders", ResourcePolicy=policy(OF_TABLE))
        site.command("user", "create", "app")
        site.command("user", "policy", "put", "app", "old", document)
        site.command("cluster", "backup", "nightly")
    with site.cluster("new", "--auth", "enforce", *key_file):
        site.command("cluster", "restore", "nightly", *key_file)
        named = json.loads(site.command("status", "--json"))["unevaluable_denies"]
        assert [each.partition(":")[0] for each in named] == ["policy old of user app", "policy of table orders"]


def test_it_still_loads_and_the_status_names_it_but_a_new_one_is_refused(tmp_path, monkeypatch):
    def put(name):
        return finished("user", "policy", "put", "app", name, str(tmp_path / "policy.json"), *data)

    def client(endpoint):
        return boto3.client("dynamodb", "us-east-1", endpoint_url=endpoint)

    variables = {"AWS_ACCESS_KEY_ID": "R" * 20, "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1"}
    for name, value in {"XDG_CONFIG_HOME": str(tmp_path / "config"), **variables}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(boto3, "DEFAULT_SESSION", None)
    data, document = ("--data", str(tmp_path / "data")), policy(allow(), WITHOUT_MFA)
    (tmp_path / "policy.json").write_text(document)
    (users := tmp_path / "users.toml").touch(0o600)
    users.write_text(
        f"[users.root]\nadmin = true\nkeys = {{ {'R' * 20} = 'secret' }}\npolicies = {{ own = '{document}' }}"
    )
    with running(*data, "--port", "0") as up:
        create(client(up.endpoint()), "orders", ResourcePolicy=policy(OF_TABLE))
        finished("user", "create", "app", *data)
        assert put("old").returncode == 0
    with running(*data, "--port", "0", "--auth", "enforce", "--credentials", str(users)) as up:
        client(endpoint := up.endpoint()).put_resource_policy(
            ResourceArn=f"{PREFIX}orders", Policy=policy(allow() | {"Principal": "*"}, OF_TABLE)
        )
        refused = put("new")
        assert (refused.returncode, "cannot evaluate" in refused.stderr) == (1, True)
        assert put("old").returncode == 0
        assert finished("user", "key", "create", "app", *data).returncode == 0
        expected = ["policy old of user app", "policy own of user root", "policy of table orders"]
        for target in (data, ("--endpoint", endpoint)):
            named = json.loads(finished("status", "--json", *target).stdout)["unevaluable_denies"]
            assert [each.partition(":")[0] for each in named] == expected
        assert "policy of table orders: statement 2 is a Deny on" in finished("status", *data).stdout


def test_a_deny_that_never_matches_is_stored_and_the_status_names_it(tmp_path, monkeypatch):
    variables = {"AWS_ACCESS_KEY_ID": "R" * 20, "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1"}
    for name, value in {"XDG_CONFIG_HOME": str(tmp_path / "config"), **variables}.items():
        monkeypatch.setenv(name, value)
    data, document = ("--data", str(tmp_path / "data")), policy(deny() | {"Resource": PREFIX.replace("table/", "prod")})
    (file := tmp_path / "policy.json").write_text(document)
    (users := tmp_path / "users.toml").touch(0o600)
    users.write_text(
        f"[users.root]\nadmin = true\nkeys = {{ {'R' * 20} = 'secret' }}\npolicies = {{ own = '{document}' }}"
    )
    with running(*data, "--port", "0", "--auth", "enforce", "--credentials", str(users)) as up:
        client = boto3.Session().client("dynamodb", "us-east-1", endpoint_url=(endpoint := up.endpoint()))
        for name in ("orders", "other"):
            create(client, name, ResourcePolicy=policy(deny() | {"Principal": "*", "Resource": f"{PREFIX}other"}))
        finished("user", "create", "app", *data)
        put = finished("user", "policy", "put", "app", "typo", str(file), *data)
        assert (put.returncode, "never matches" in put.stderr) == (0, True)
        expected = ["policy of table orders", "policy own of user root", "policy typo of user app"]
        for target in (data, ("--endpoint", endpoint)):
            named = json.loads(finished("status", "--json", *target).stdout)["unmatched_denies"]
            assert [each.partition(":")[0] for each in named] == expected
        assert "as they are written:\n  policy of table orders: statement 1" in finished("status", *data).stdout
