"""What the audit lines of a router with authentication say."""

import json
import logging

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.integration.threaded_services import ThreadedServices
from tests.support.waiting import eventually
from trizone.autoadmin.calls.audited import AUDITED
from trizone.cluster.clients.commands import Throttling
from trizone.cluster.monitoring.log_lines import AUDIT_LOGGER
from trizone.cluster.net.transport import Handlers
from trizone.cluster.security.credentials import KnownKey
from trizone.dynamo.access.user import User
from trizone.errors import AccessError
from trizone.toolkit.client.kept_records import audit_records
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

SCHEMA = {
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
}
WATCH = json.dumps({"Statement": {"Effect": "Allow", "Action": "trizone:WatchRequests", "Resource": "*"}})


@pytest.fixture(scope="module")
def cluster():
    cluster = ThreadedServices()
    users = User("root", 0, admin=True), User("watcher", 0, policies={"p": WATCH})
    cluster.services._known_keys = [KnownKey(user, user.name.upper(), "secret") for user in users]
    with cluster:
        yield cluster


@pytest.fixture
def url(cluster):
    return f"http://{cluster.services.router.address}"


@pytest.fixture
def lines(caplog):
    caplog.set_level(logging.INFO, AUDIT_LOGGER)
    return lambda *names: [
        tuple(getattr(each, name, "") for name in names) for each in caplog.records if each.name == AUDIT_LOGGER
    ]


def sdk(url, key, secret="secret", service="dynamodb"):
    keys = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    return boto3.client(service, "us-east-1", endpoint_url=url, config=Config(retries={"max_attempts": 0}), **keys)


def router(url, key):
    variables = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": ""}
    return RouterClient(parse_endpoint(url), variables | {"AWS_REGION": "us-east-1"})


def test_every_call_to_auto_admin_is_audited_unless_it_is_known_to_change_nothing(cluster):
    methods = {each for each in cluster.services.auto_admin._handlers(Handlers()).unary if each.startswith("Admin/")}
    unaudited = {"Usage", "HotKeys", "Archive", "RollCall", "Claim", "Runs", "Refresh", "Status", "Probe"}
    assert methods - set(AUDITED) == {f"Admin/{each}" for each in unaudited}


def test_changes_and_refused_attempts_name_their_sender(url, lines):
    root = sdk(url, "ROOT")
    ids = [root.create_table(TableName="payroll", **SCHEMA)["ResponseMetadata"]["RequestId"]]
    root.put_item(TableName="payroll", Item={"id": {"S": "1"}})
    root.describe_table(TableName="payroll")
    for client, name in ((sdk(url, "ROOT", "wrong"), "payroll"), (sdk(url, "WATCHER"), "payroll"), (root, "b!d")):
        with pytest.raises(ClientError) as refusal:
            client.delete_table(TableName=name)
        ids.append(refusal.value.response["ResponseMetadata"]["RequestId"])
    assert lines("operation", "resource", "user", "access_key", "outcome") == [
        ("CreateTable", "payroll", "root", "ROOT", "ok"),
        ("DeleteTable", "payroll", "", "ROOT", "InvalidSignatureException"),
        ("DeleteTable", "payroll", "watcher", "WATCHER", "AccessDeniedException"),
        ("DeleteTable", "b%21d", "root", "ROOT", "ValidationException"),
    ]
    assert lines("request_id", "address") == [(each, "127.0.0.1") for each in ids]


def test_a_line_says_what_was_changed(url, lines):
    root = sdk(url, "ROOT")
    root.create_table(TableName="guarded", **SCHEMA)
    for is_on in (True, False):
        root.update_table(TableName="guarded", DeletionProtectionEnabled=is_on)
    root.update_time_to_live(TableName="guarded", TimeToLiveSpecification={"Enabled": True, "AttributeName": "a b=\n"})
    with pytest.raises(ClientError):
        sdk(url, "ROOT", service="cloudformation").update_termination_protection(
            StackName="absent", EnableTerminationProtection=False
        )
    assert lines("values")[0][0].startswith("BillingMode:PAY_PER_REQUEST,")
    assert lines("detail", "values")[1:] == [
        ("DeletionProtectionEnabled", "DeletionProtectionEnabled:true"),
        ("DeletionProtectionEnabled", "DeletionProtectionEnabled:false"),
        ("TimeToLiveSpecification", "TimeToLiveSpecification[Enabled:true,AttributeName:a%20b%3D%0A]"),
        ("EnableTerminationProtection", "EnableTerminationProtection:false"),
    ]


def test_a_stacks_steps_name_its_user_and_request(url, lines):
    table = {"Type": "AWS::DynamoDB::Table", "Properties": {"TableName": "notes", **SCHEMA}}
    template = {"Resources": {"Notes": table}}
    answer = sdk(url, "ROOT", service="cloudformation").create_stack(StackName="app", TemplateBody=json.dumps(template))
    eventually(lambda: len(lines()) == 2)
    assert sorted(lines("operation", "resource", "user", "address", "via")) == [
        ("CreateTable", "notes", "root", "127.0.0.1", answer["ResponseMetadata"]["RequestId"]),
        ("cloudformation:CreateStack", "app", "root", "127.0.0.1", ""),
    ]


def test_commands_are_audited_and_only_admins_read_the_records(url, lines):
    router(url, "ROOT").run(Throttling())
    router(url, "ROOT").run(Throttling("off"))
    with pytest.raises(AccessError):
        router(url, "WATCHER").run(Throttling("off"))
    assert lines("operation", "detail", "user", "outcome") == [
        ("Throttling", "mode:off", "root", "ok"),
        ("Throttling", "mode:off", "watcher", "AccessDeniedException"),
    ]
    (records,) = audit_records([router(url, "ROOT")]).by_router.values()
    assert str(records[-1]).startswith("Throttling (mode:off) by watcher with key WATCHER from 127.0.0.1: AccessDenied")
    with pytest.raises(AccessError):
        audit_records([router(url, "WATCHER")])
