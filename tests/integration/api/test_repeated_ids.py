"""With `uuid.uuid4` patched, all calls of boto3 have one invocation id. Each is still carried out."""

import uuid

import pytest

from tests.integration.backups.calls import active, back_up, contents, put, refusal
from tests.integration.stacks.driver import StackDriver
from tests.simulation.checkers.restores import recovery_request, table_request
from tests.support.endpoint import LIVE_EXPORTS
from tests.support.samples.stacks import template
from tests.support.waiting import eventually
from trizone import Cluster

KEY = {"id": {"S": "k"}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(
        settings={"archive": tmp_path_factory.mktemp("archive").as_uri(), **LIVE_EXPORTS}, lazy_partitions=False
    ) as running:
        yield running


@pytest.fixture(autouse=True)
def constant_ids(monkeypatch):
    monkeypatch.setattr(uuid, "uuid4", lambda: uuid.UUID(int=1))


@pytest.fixture
def client(cluster):
    return cluster.client()


@pytest.fixture
def table(client, request):
    client.create_table(**table_request(request.node.name))
    return request.node.name


def test_a_put_restores_an_earlier_value(client, table):
    for value in (1, 2, 1):
        put(client, table, k=value)
    assert contents(client, table) == {"k": 1}


def test_every_addition_counts(client, table):
    one = {":one": {"N": "1"}}
    for _ in range(3):
        client.update_item(TableName=table, Key=KEY, UpdateExpression="ADD n :one", ExpressionAttributeValues=one)
    assert contents(client, table) == {"k": 3}


def test_a_condition_is_evaluated_each_time(client, table):
    request = {"TableName": table, "Item": KEY, "ConditionExpression": "attribute_not_exists(id)"}
    for _ in range(3):
        client.delete_item(TableName=table, Key=KEY)
        client.put_item(**request)
        assert refusal(client.put_item, **request).startswith("ConditionalCheckFailed")


@pytest.mark.extended
def test_a_backup_is_restored_again_and_deleted_once(client, table):
    put(client, table, k=1)
    request = {"BackupArn": (arn := back_up(client, table)), "TargetTableName": "restored"}
    for _ in range(2):
        client.restore_table_from_backup(**request)
        assert contents(client, "restored") == {"k": 1}
        eventually(lambda: refusal(client.restore_table_from_backup, **request).startswith("TableAlreadyExists"))
        client.delete_table(TableName="restored")
        eventually(lambda: "restored" not in client.list_tables()["TableNames"])
    client.delete_backup(BackupArn=arn)
    assert refusal(client.delete_backup, BackupArn=arn).startswith("BackupNotFound")


def test_exports_are_the_same_only_by_their_token(client, table):
    def export():
        return client.export_table_to_point_in_time(TableArn=arn, S3Bucket="out")["ExportDescription"]["ExportArn"]

    arn = active(client, table)["TableArn"]
    client.update_continuous_backups(**recovery_request(table))
    assert export() == export()
    event = "before-parameter-build.dynamodb.ExportTableToPointInTime"
    client.meta.events.register(event, lambda params, **_: params.update(ClientToken="none"))
    client.meta.events.register(
        "before-call.dynamodb.ExportTableToPointInTime",
        lambda params, **_: params.update(body=params["body"].replace(b', "ClientToken": "none"', b"")),
    )
    assert export() != export()


def test_a_stack_returns_to_an_earlier_template(cluster):
    stack = StackDriver(cluster)
    for change, name in [(stack.api.create_stack, "A"), *[(stack.api.update_stack, name) for name in "BAB"]]:
        properties = table_request(f"{stack.name}-{name}")
        body = template(Orders={"Type": "AWS::DynamoDB::Table", "Properties": properties})
        change(StackName=stack.name, TemplateBody=body)
        stack.status()
        assert stack.physical() == properties["TableName"]
