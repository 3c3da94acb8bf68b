"""Strong tables beside a region of an older release: 288832b has none, and edb68f94 has no roll call for them."""

import json
import shutil
from contextlib import ExitStack, suppress

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.support.launching import Up, finished, running, version_at
from tests.support.waiting import eventually

pytestmark = pytest.mark.slow
EAST, WEST, OLD = REGIONS = ("us-east-1", "eu-west-1", "us-west-2")


def client(up, region):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client("dynamodb", endpoint_url=up.endpoint(), region_name=region, **keys)


def create_strong(first, *others):
    first.create_table(
        TableName="orders",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    updates = [{"Create": {"RegionName": region}} for region in others]
    first.update_table(TableName="orders", MultiRegionConsistency="STRONG", ReplicaUpdates=updates)


def ids(region):
    """Return the ids of a consistent scan, once the region serves one."""

    def scan():
        with suppress(ClientError):
            return region.scan(TableName="orders", ConsistentRead=True)

    return {item["id"]["S"] for item in eventually(scan, "the region serves")["Items"]}


def kept_entries(data):
    regions = json.loads(finished("regions", "status", "--json", "--data", str(data)).stdout)
    return [journal["kept"] for region in regions for journal in region.get("journals", ())]


def test_the_creation_fails_with_its_reason_and_the_table_goes_on_alone(tmp_path):
    shared = ("--regions", ",".join(REGIONS), "--routers", "1", "--port", "0", "--data", str(tmp_path / "data"))
    with ExitStack() as stack:
        up = Up(*shared, "--only", OLD, command=(*version_at("288832b", tmp_path / "old"), "up"))
        stack.callback(up.stop)
        old = client(up, OLD)
        east, _ = (client(stack.enter_context(running(*shared, "--only", each)), each) for each in (EAST, WEST))
        create_strong(east, WEST, OLD)

        def failures():
            replicas = east.describe_table(TableName="orders")["Table"]["Replicas"]
            return [each for each in replicas if each["ReplicaStatus"] == "CREATION_FAILED"]

        reason = eventually(failures)[0]["ReplicaStatusDescription"]
        assert f"{OLD} runs a version without strong consistency" in reason
        east.put_item(TableName="orders", Item={"id": {"S": "a"}})
        assert old.list_tables()["TableNames"] == []


@pytest.mark.timeout(300)  # it starts a region five times
def test_a_restored_region_is_refilled_under_an_older_leader_and_then_forms_a_majority_with_it(tmp_path):
    shared = ("--regions", ",".join(REGIONS), "--routers", "1", "--port", "0", "--data", str(tmp_path / "data"))
    folder, copy = tmp_path / "data" / WEST, tmp_path / "copy"
    with ExitStack() as stack:
        up = Up(*shared, "--only", OLD, command=(*version_at("edb68f94", tmp_path / "old"), "up"))
        stack.callback(up.stop)
        old = client(up, OLD)
        with running(*shared, "--only", EAST) as east_up:
            east = client(east_up, EAST)
            with running(*shared, "--only", WEST) as west_up:
                west = client(west_up, WEST)
                create_strong(old, EAST, WEST)
                assert ids(west) == ids(east) == set()
                west.put_item(TableName="orders", Item={"id": {"S": "deleted"}})
            shutil.copytree(folder, copy)
            with running(*shared, "--only", WEST) as west_up:
                old.delete_item(TableName="orders", Key={"id": {"S": "deleted"}})
                east.put_item(TableName="orders", Item={"id": {"S": "later"}})
                assert ids(client(west_up, WEST)) == {"later"}
                eventually(lambda: kept_entries(tmp_path / "data") == [0, 0, 0], "the journal is trimmed")
            shutil.rmtree(folder)
            copy.rename(folder)
            west = client(stack.enter_context(running(*shared, "--only", WEST)), WEST)
            assert ids(west) == {"later"}
        assert ids(old) == {"later"}
