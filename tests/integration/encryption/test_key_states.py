"""Keys of a key file and the fault key-disabled, as clients see them."""

import socket
from unittest.mock import AsyncMock

import pytest
from botocore.config import Config
from botocore.exceptions import ClientError
from msgspec.structs import replace

from tests.integration.backups.calls import back_up
from tests.support.encrypted_tables import (
    INACCESSIBLE,
    ITEM,
    QUICK,
    await_items,
    await_status,
    create,
    described,
    keys_of,
    rejection,
    under,
)
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main
from trizone.router.backups import restores
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.target import parse_endpoint

DISABLED = "KMS key disabled error: com.amazonaws.services.kms.model.DisabledException: "
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}
OTHER = "eu-west-1"


@pytest.fixture
def cluster(key_file):
    with Cluster(encrypt=key_file, settings=QUICK, lazy_partitions=False) as running:
        yield running


def status_of(cluster):
    return ClusterClient(parse_endpoint(cluster.endpoint), {}).status()


def check_locked(client, name):
    """What DynamoDB refuses and what it allows while a key is disabled."""
    table, statement = {"TableName": name}, {"Statement": f"SELECT * FROM \"{name}\" WHERE id = '1'"}
    refused = [
        (client.get_item, table | {"Key": ITEM}),
        (client.put_item, table | {"Item": ITEM}),
        (client.scan, table),
        (client.batch_get_item, {"RequestItems": {name: {"Keys": [ITEM]}}}),
        (client.transact_write_items, {"TransactItems": [{"Put": table | {"Item": ITEM}}]}),
        (client.execute_statement, statement),
        (client.execute_transaction, {"TransactStatements": [statement]}),
        (client.create_backup, table | {"BackupName": "never"}),
        (client.update_time_to_live, table | {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "t"}}),
        (client.update_contributor_insights, table | {"ContributorInsightsAction": "ENABLE"}),
        (client.update_table, table | {"SSESpecification": {"Enabled": False}}),
    ]
    shown = described(client, name)
    reason = f"{DISABLED}{shown['SSEDescription']['KMSMasterKeyArn']} is disabled. (Service: AWSKMS; Status Code: 400;"
    for call, members in refused:
        assert rejection(call, **members).startswith(reason)
    assert client.batch_execute_statement(Statements=[statement])["Responses"][0]["Error"]["Message"].startswith(reason)
    assert (shown["TableStatus"], shown["SSEDescription"]["Status"]) == (INACCESSIBLE, "ENABLED")
    assert "InaccessibleEncryptionDateTime" in shown["SSEDescription"]
    client.tag_resource(ResourceArn=shown["TableArn"], Tags=[{"Key": "a", "Value": "b"}])
    client.update_table(**table, BillingMode="PAY_PER_REQUEST")


def test_the_fault_needs_no_key_service_and_spares_other_tables(trizone_client, trizone_faults):
    client = trizone_client
    create(client, "orders", "made-up")
    create(client, "others")
    with trizone_faults.key_disabled("orders"):
        check_locked(client, "orders")
        assert client.scan(TableName="others")["Count"] == 1
    assert described(client, "orders")["SSEDescription"].keys() == {"Status", "SSEType", "KMSMasterKeyArn"}
    assert client.scan(TableName="orders")["Count"] == 1
    with trizone_faults.key_disabled():
        assert rejection(client.scan, TableName="others").startswith(DISABLED)


def test_the_status_follows_the_errors_after_its_delay():
    with Cluster(settings={"inaccessible_status_delay": 3600}) as cluster:
        create(client := cluster.client(), "orders")
        cluster.faults.key_disabled("orders")
        assert rejection(client.scan, TableName="orders").startswith(DISABLED)
        assert described(client, "orders")["TableStatus"] == "ACTIVE"


def test_a_disabled_key_locks_its_tables_until_it_is_enabled(cluster, key):
    create(client := cluster.client(), "orders", "alias/mine")
    assert "SSEDescription" not in create(client, "others")
    assert [each.encryption for each in status_of(cluster).tables] == ["values-only", "values-only"]
    key("disable", "mine")
    await_status(client, "orders", INACCESSIBLE)
    check_locked(client, "orders")
    shown = [(each.status, each.encryption) for each in status_of(cluster).tables]
    assert shown == [(INACCESSIBLE, "locked"), ("ACTIVE", "values-only")]
    assert rejection(create, client, "another", "alias/mine").startswith(DISABLED)
    client.put_item(TableName="others", Item=ITEM)
    key("enable", "mine")
    await_status(client, "orders", "ACTIVE")
    await_items(client, "orders")


def test_another_key_wraps_the_data_keys_again_and_frees_the_old_one(cluster, key):
    create(client := cluster.client(), "orders", "alias/mine")
    create(client, "witness", "alias/mine")
    before = keys_of(cluster, "orders")
    key("rotate", "mine")
    shown = client.update_table(TableName="orders", SSESpecification=under("alias/spare"))["TableDescription"]
    after = keys_of(cluster, "orders")
    assert (after.id, [each.number for each in after.data_keys]) == (before.id, [1, 2])
    assert before.master != after.master == shown["SSEDescription"]["KMSMasterKeyArn"]
    key("disable", "mine")
    await_status(client, "witness", INACCESSIBLE)
    for node in cluster.nodes:
        cluster.restart(node)
    await_items(client, "orders")


def test_a_missing_key_is_refused_and_changes_nothing(cluster):
    create(client := cluster.client(), "orders")
    before = keys_of(cluster, "orders")
    assert "NotFoundException: Alias arn:aws:kms:" in rejection(create, client, "another", "alias/none")
    assert "does not exist" in rejection(client.update_table, TableName="orders", SSESpecification=under("none"))
    assert (client.list_tables()["TableNames"], keys_of(cluster, "orders")) == (["orders"], before)


def test_a_lost_key_file_is_no_disabled_key(cluster, key_file):
    create(client := cluster.client(config=Config(retries={"total_max_attempts": 1})), "orders")
    away = key_file.rename(key_file.with_name("away"))
    problem = eventually(lambda: status_of(cluster).encryption.problem)
    assert problem.startswith("The key service is unreachable: ")
    assert ("cannot be read:" in problem, "tables cannot be read" in problem) == (True, True), problem
    client.put_item(TableName="orders", Item=ITEM)
    assert described(client, "orders")["TableStatus"] == "ACTIVE"
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*The key service is unreachable"):
        create(client, "another")
    with pytest.raises(ClientError, match="ResourceInUseException"):
        create(client, "orders")
    away.rename(key_file)
    eventually(lambda: not status_of(cluster).encryption.problem)


def test_an_unreachable_kms_is_reported_before_the_first_table():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed.getsockname()[1]}"
        with Cluster(settings={"kms_endpoint": url, **QUICK}) as cluster:
            problem = eventually(lambda: status_of(cluster).encryption).problem
    assert problem.startswith(f"The key service is unreachable: {url}")


def test_a_wrong_key_file_gives_no_table_its_keys(cluster, key_file, tmp_path):
    create(client := cluster.client(config=Config(retries={"total_max_attempts": 1})), "orders")
    main(["key", "create", "--file", str(tmp_path / "other")])
    (tmp_path / "other").replace(key_file)
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*lacks the key"):
        create(client, "another")
    assert client.list_tables()["TableNames"] == ["orders"]


def test_a_temporary_key_encrypts_and_a_missing_file_is_an_error(tmp_path):
    with Cluster(encrypt=True) as cluster:
        cluster.reset()
        create(cluster.client(), "orders")
        assert keys_of(cluster, "orders") is not None
    with pytest.raises(ValueError, match="cannot be read"):
        Cluster(encrypt=tmp_path / "none")
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_a_replicas_disabled_key_stops_only_its_region(key_file, key):
    with Cluster(encrypt=key_file, settings=QUICK, other_regions=[OTHER]) as cluster:
        here, there = cluster.client(), cluster.client(region=OTHER)
        own = create(here, "orders", "alias/mine", **STREAM)["SSEDescription"]
        replica = {"RegionName": OTHER, "KMSMasterKeyId": "alias/spare"}
        here.update_table(TableName="orders", BillingMode="PAY_PER_REQUEST")
        here.update_table(TableName="orders", ReplicaUpdates=[{"Create": replica}])
        eventually(lambda: described(here, "orders")["Replicas"][0]["ReplicaStatus"] == "ACTIVE")
        key("disable", "spare")
        await_status(there, "orders", INACCESSIBLE)
        here.put_item(TableName="orders", Item={"id": {"S": "2"}})
        key("enable", "spare")
        await_items(there, "orders", 2)

        there.update_time_to_live(TableName="orders", TimeToLiveSpecification={"Enabled": True, "AttributeName": "t"})
        eventually(lambda: "AttributeName" in here.describe_time_to_live(TableName="orders")["TimeToLiveDescription"])
        assert described(here, "orders")["SSEDescription"] == own

        here.update_table(TableName="orders", ReplicaUpdates=[{"Update": replica | {"KMSMasterKeyId": "alias/mine"}}])
        resolved = own["KMSMasterKeyArn"].replace(cluster.region, OTHER)
        eventually(lambda: described(there, "orders")["SSEDescription"]["KMSMasterKeyArn"] == resolved)
        key("disable", "mine")
        await_status(there, "orders", INACCESSIBLE)


@pytest.mark.slow
def test_a_key_chosen_in_one_region_leaves_the_other_its_own(key_file):
    with Cluster(encrypt=key_file, settings=QUICK, other_regions=[OTHER]) as cluster:
        here, there = cluster.client(), cluster.client(region=OTHER)
        own, before = create(here, "orders", "alias/mine", **STREAM)["SSEDescription"], keys_of(cluster, "orders")
        here.update_table(TableName="orders", BillingMode="PAY_PER_REQUEST")
        here.update_table(TableName="orders", ReplicaUpdates=[{"Create": {"RegionName": OTHER}}])
        eventually(lambda: described(here, "orders")["Replicas"][0]["ReplicaStatus"] == "ACTIVE")
        there.update_table(TableName="orders", SSESpecification=under("alias/spare"))
        other = described(there, "orders")["SSEDescription"]
        for one, two, is_on in ((there, here, True), (here, there, False)):
            units = {"MaxWriteRequestUnits": 9 if is_on else 11}
            one.update_table(TableName="orders", OnDemandThroughput=units)
            eventually(lambda: units.items() <= described(two, "orders").get("OnDemandThroughput", {}).items())  # noqa: B023
        assert [described(each, "orders")["SSEDescription"] for each in (here, there)] == [own, other]
        assert keys_of(cluster, "orders") == before


def test_a_restore_job_that_creates_its_table_replaces_a_made_up_key(key_file, tmp_path, monkeypatch):
    """As in a restore of the whole cluster, the job exists before its table."""
    made_up, restored_table = "arn:aws:kms:us-east-1:000000000000:key/made-up", restores.restored_table
    monkeypatch.setattr(restores, "_create_table", AsyncMock())
    monkeypatch.setattr(restores, "restored_table", lambda *given: replace(restored_table(*given), sse_key=made_up))
    with Cluster(encrypt=key_file, settings={"archive": (tmp_path / "archive").as_uri()}) as cluster:
        create(client := cluster.client(), "orders")
        backup = back_up(client, "orders")
        eventually(lambda: "AVAILABLE" in str(client.describe_backup(BackupArn=backup)))
        client.restore_table_from_backup(TargetTableName="copy", BackupArn=backup)
        await_items(client, "copy")
        assert keys_of(cluster, "copy").master == keys_of(cluster, "orders").master
