"""The fault slow-table. A delay of `LONG` stands for "until the test ends it"."""

import json
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError, WaiterError

from tests.integration.faults.programs import INDEXES, STREAM, create_table, definition, ids, key, put, puts
from tests.support.waiting import eventually

pytestmark = pytest.mark.extended

LONG = 600
OFTEN = {"Delay": 0.02, "MaxAttempts": 3000}
IN_USE, MISSING, NO_TABLE = "ResourceInUseException", "ResourceNotFoundException", "TableNotFoundException"
NEW_INDEX = {
    "GlobalSecondaryIndexUpdates": [{"Create": INDEXES[0]}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
}
NO_INDEX = {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "by-id"}}]}
UNITS = {"BillingMode": "PROVISIONED", "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}}


@pytest.fixture
def name():
    return f"t-{uuid.uuid4().hex}"


def outcome(call, **request):
    """Return "ok", or the error's code and text."""
    try:
        call(**request)
    except ClientError as error:
        return f"{error.response['Error']['Code']}: {error.response['Error']['Message']}"
    return "ok"


def statuses(client, name):
    table = client.describe_table(TableName=name)["Table"]
    indexes = table.get("GlobalSecondaryIndexes", ())
    return table["TableStatus"], *((each["IndexStatus"], each.get("Backfilling")) for each in indexes)


def outcomes(client, name):
    """Send each kind of request that an existing table serves without a lasting change of its status."""
    named, select = {"TableName": name}, {"Statement": f"SELECT * FROM \"{name}\" WHERE id = 'a'"}
    arn = {"ResourceArn": f"arn:aws:dynamodb:us-east-1:000000000000:table/{name}"}
    requests = {
        "get_item": named | {"Key": key("a")},
        "scan": named,
        "batch_write_item": {"RequestItems": {name: puts("a")}},
        "transact_write_items": {"TransactItems": [{"Put": named | {"Item": key("a")}}]},
        "execute_statement": select,
        "execute_transaction": {"TransactStatements": [select]},
        "update_time_to_live": named | {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "ends"}},
        "tag_resource": arn | {"Tags": [{"Key": "stage", "Value": "test"}]},
        "list_tags_of_resource": arn,
        "describe_kinesis_streaming_destination": named,
        "describe_contributor_insights": named,
        "describe_continuous_backups": named,
    }
    found = {method: outcome(getattr(client, method), **request) for method, request in requests.items()}
    (answer,) = client.batch_execute_statement(Statements=[select])["Responses"]
    return found | {"batch_execute_statement": answer.get("Error", "ok")}


@pytest.mark.parametrize(
    ("status", "verb", "duplicate"),
    [("CREATING", "created", "Table is being created"), ("DELETING", "deleted", "Table already exists")],
)
def test_a_table_that_comes_or_goes_is_listed_and_otherwise_missing(
    trizone_faults, no_retries, name, status, verb, duplicate
):
    client, missing = no_retries, outcomes(no_retries, name)
    assert "ok" not in missing.values()
    fault = trizone_faults.slow_table(LONG, table=name, operation=f"{verb[:-1].title()}Table")
    client.create_table(**definition(name, GlobalSecondaryIndexes=INDEXES))
    if status == "DELETING":
        client.delete_table(TableName=name)
    assert statuses(client, name) == (status, (status, None))
    pages = client.get_paginator("list_tables").paginate(PaginationConfig={"PageSize": 1})
    assert pages.build_full_result()["TableNames"].count(name) == 1
    assert outcomes(client, name) == missing
    busy = f"{IN_USE}: Attempt to change a resource which is still in use: Table is being {verb}: {name}"
    assert outcome(client.delete_table, TableName=name) == busy
    assert outcome(client.update_table, TableName=name, DeletionProtectionEnabled=False) == busy
    assert outcome(client.create_table, **definition(name)).endswith(f"{duplicate}: {name}")
    assert outcome(client.create_backup, TableName=name, BackupName="copy").startswith(NO_TABLE)
    assert f"while table is in {status} state" in outcome(client.describe_time_to_live, TableName=name)
    waiter = client.get_waiter("table_exists" if status == "CREATING" else "table_not_exists")
    with pytest.raises(WaiterError, match="Max attempts"):
        waiter.wait(TableName=name, WaiterConfig={"MaxAttempts": 1})
    assert fault.hits == 1
    fault.clear()
    waiter.wait(TableName=name, WaiterConfig={"MaxAttempts": 1})
    assert (outcome(client.scan, TableName=name) == "ok") == (status == "CREATING")


@pytest.mark.parametrize(
    ("change", "on_update", "on_delete"),
    [
        (UNITS, "Can't enable or disable stream while table IOPS", "Table is being updated"),
        ({"StreamSpecification": STREAM}, "Table is being updated", "while stream is being enabled/disabled"),
    ],
)
def test_an_updating_table_serves_items_and_refuses_other_changes(
    faults, no_retries, table, change, on_update, on_delete
):
    with faults.slow_table(LONG):
        no_retries.update_table(TableName=table, **change)
        assert statuses(no_retries, table) == ("UPDATING",)
        assert set(outcomes(no_retries, table).values()) == {"ok"}
        assert on_update in outcome(no_retries.update_table, TableName=table, StreamSpecification=STREAM)
        assert on_delete in outcome(no_retries.delete_table, TableName=table)
        unprotected = no_retries.update_table(TableName=table, DeletionProtectionEnabled=False)
        assert unprotected["TableDescription"]["TableStatus"] == "UPDATING"
    assert (statuses(no_retries, table), ids(no_retries, table)) == (("ACTIVE",), "a")


def test_a_new_index_cannot_be_read_and_a_deleted_one_is_still_shown(faults, no_retries, table):
    second = NEW_INDEX | {"GlobalSecondaryIndexUpdates": [{"Create": INDEXES[0] | {"IndexName": "second"}}]}
    with faults.slow_table(LONG):
        no_retries.update_table(TableName=table, **NEW_INDEX)
        put(no_retries, table)
        assert statuses(no_retries, table) == ("UPDATING", ("CREATING", False))
        assert "backfilling" in outcome(no_retries.scan, TableName=table, IndexName="by-id")
        assert "Only 1 online index" in outcome(no_retries.update_table, TableName=table, **second)
        assert "while indexes are being created" in outcome(no_retries.delete_table, TableName=table)
    eventually(lambda: statuses(no_retries, table) == ("ACTIVE", ("ACTIVE", None)))
    assert ids(no_retries, table, IndexName="by-id") == "a"
    with faults.slow_table(LONG):
        no_retries.update_table(TableName=table, **NO_INDEX)
        assert statuses(no_retries, table) == ("UPDATING", ("DELETING", None))
        assert "Index is being deleted" in outcome(no_retries.update_table, TableName=table, **NO_INDEX)
    assert statuses(no_retries, table) == ("ACTIVE",)


def test_only_successful_changes_that_take_time_are_hits(faults, no_retries, table, name):
    fault = faults.slow_table(LONG, next=1)
    assert outcome(no_retries.create_table, **definition(table)).startswith(IN_USE)
    assert outcome(no_retries.delete_table, TableName=name).startswith(MISSING)
    no_retries.update_table(TableName=table, DeletionProtectionEnabled=True)
    assert "protected" in outcome(no_retries.delete_table, TableName=table)
    no_retries.update_table(TableName=table, DeletionProtectionEnabled=False)
    assert (fault.hits, statuses(no_retries, table)) == (0, ("ACTIVE",))
    no_retries.create_table(**definition(name))
    create_table(no_retries)
    assert (fault.hits, fault.active, statuses(no_retries, name)) == (1, True, ("CREATING",))


def test_the_waiters_of_boto3_see_each_status_end_after_the_delay(trizone_faults, no_retries, name):
    fault = trizone_faults.slow_table(0.1, table=name, next=3)
    no_retries.create_table(**definition(name))
    no_retries.get_waiter("table_exists").wait(TableName=name, WaiterConfig=OFTEN)
    put(no_retries, name)
    no_retries.update_table(TableName=name, **NEW_INDEX)
    eventually(lambda: statuses(no_retries, name) == ("ACTIVE", ("ACTIVE", None)))
    no_retries.delete_table(TableName=name)
    no_retries.get_waiter("table_not_exists").wait(TableName=name, WaiterConfig=OFTEN)
    assert (fault.hits, fault.active) == (3, False)


def test_other_faults_apply_meanwhile(trizone_faults, no_retries, name):
    trizone_faults.slow_table(LONG)
    trizone_faults.internal_error(operation="DescribeTable", next=1)
    no_retries.create_table(**definition(name))
    assert outcome(no_retries.describe_table, TableName=name).startswith("InternalServerError")
    assert statuses(no_retries, name) == ("CREATING",)


def test_a_stack_waits_for_its_table(trizone_cluster, trizone_faults, no_retries, name):
    stacks = trizone_cluster.client("cloudformation")
    properties = definition(name, TimeToLiveSpecification={"AttributeName": "ends", "Enabled": True})
    template = json.dumps({"Resources": {"Table": {"Type": "AWS::DynamoDB::Table", "Properties": properties}}})
    steps = [
        (lambda: stacks.create_stack(StackName=name, TemplateBody=template), "CREATING", "create"),
        (lambda: stacks.delete_stack(StackName=name), "DELETING", "delete"),
    ]
    for begin, status, verb in steps:
        with ThreadPoolExecutor() as pool, trizone_faults.slow_table(LONG, table=name):
            begun = pool.submit(begin)  # its response waits a while for the stack
            eventually(lambda: name in no_retries.list_tables()["TableNames"])
            eventually(lambda status=status: statuses(no_retries, name) == (status,))
            assert stacks.describe_stacks(StackName=name)["Stacks"][0]["StackStatus"] == f"{verb.upper()}_IN_PROGRESS"
        begun.result()
        stacks.get_waiter(f"stack_{verb}_complete").wait(StackName=name, WaiterConfig=OFTEN)


def test_a_reset_ends_the_fault(trizone_cluster, trizone_faults, no_retries, table):
    trizone_faults.slow_table(LONG)
    no_retries.delete_table(TableName=table)
    trizone_cluster.reset()
    no_retries.create_table(**definition(table))
    assert statuses(no_retries, table) == ("ACTIVE",)
