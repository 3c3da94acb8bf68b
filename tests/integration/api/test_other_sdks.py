"""Requests that boto3 does not send: the retries of the SDKs for PHP and Ruby, and a member that only Go's knows."""

import json
import urllib.error
import urllib.request
import uuid

import pytest

from tests.simulation.checkers.restores import table_request
from trizone import Cluster

KEY = {"id": {"S": "k"}}


def php(attempt):
    return {"aws-sdk-retry": f"{attempt}/{25 * attempt}"}, "aws-sdk-invocation-id"


def ruby(_attempt):
    return {}, "amz-sdk-invocation-id"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as running:
        yield running


@pytest.fixture
def table(cluster):
    name = uuid.uuid4().hex
    cluster.client().create_table(**table_request(name))
    return name


def add_one(cluster, table, sdk, call, attempt):
    """Send one attempt of a call, and return its status."""
    headers, id_header = sdk(attempt)
    headers |= {id_header: f"call-{call}", "x-amz-target": "DynamoDB_20120810.UpdateItem"}
    body = {"TableName": table, "Key": KEY, "AttributeUpdates": {"n": {"Action": "ADD", "Value": {"N": "1"}}}}
    headers["content-type"] = "application/x-amz-json-1.0"
    try:
        response = urllib.request.urlopen(urllib.request.Request(cluster.endpoint, json.dumps(body).encode(), headers))
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status


def count(cluster, table):
    return int(cluster.client().get_item(TableName=table, Key=KEY, ConsistentRead=True)["Item"]["n"]["N"])


@pytest.mark.parametrize("sdk", [php, ruby])
def test_a_retry_is_applied_once(cluster, table, sdk):
    assert {add_one(cluster, table, sdk, call, attempt) for call in range(3) for attempt in range(3)} == {200}
    assert count(cluster, table) == 3


def test_first_attempts_of_php_with_one_id_are_separate_calls(cluster, table):
    for attempt in (0, 1, 0, 0, 1):
        add_one(cluster, table, php, "same", attempt)
    assert count(cluster, table) == 3


@pytest.mark.parametrize("sdk", [php, ruby])
def test_a_fault_for_first_attempts_hits_each_call_once(cluster, table, sdk):
    with cluster.faults.internal_error(table=table, attempts="first") as fault:
        statuses = [add_one(cluster, table, sdk, call, attempt) for attempt in range(2) for call in range(3)]
        assert (statuses, fault.hits) == ([500] * 3 + [200] * 3, 3)
    assert count(cluster, table) == 3


def test_a_fault_for_all_attempts_also_hits_unnumbered_retries(cluster, table):
    with cluster.faults.internal_error(table=table):
        assert [add_one(cluster, table, ruby, 1, attempt) for attempt in range(2)] == [500, 500]


def test_an_unsupported_switch_that_is_off_is_harmless_beside_a_change(cluster, table):
    body = {"TableName": table, "DisassociationProtectionEnabled": False, "DeletionProtectionEnabled": True}
    headers = {"x-amz-target": "DynamoDB_20120810.UpdateTable", "content-type": "application/x-amz-json-1.0"}
    with urllib.request.urlopen(urllib.request.Request(cluster.endpoint, json.dumps(body).encode(), headers)) as reply:
        assert json.load(reply)["TableDescription"]["DeletionProtectionEnabled"]
