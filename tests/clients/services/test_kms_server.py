"""`kms_endpoint` against moto's KMS."""

import boto3
import pytest

from tests.clients.environments import INSTALL_SECONDS_MAX, NotHereError
from tests.clients.servers import moto
from tests.support.encrypted_tables import (
    INACCESSIBLE,
    ITEM,
    QUICK,
    await_items,
    await_status,
    connect,
    create,
    described,
    keys_of,
    rejection,
    under,
)
from tests.support.encrypting_volume import ext4_volume
from tests.support.launching import Up, finished, running, version_at
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + 120)]
DUMMY = {"region_name": "us-east-1", "aws_access_key_id": "any", "aws_secret_access_key": "any"}


@pytest.fixture(scope="module")
def kms():
    try:
        with moto() as url:
            yield boto3.client("kms", endpoint_url=url, **DUMMY)
    except NotHereError as reason:
        pytest.skip(str(reason))


@pytest.fixture
def cluster(kms):
    with Cluster(settings={"kms_endpoint": kms.meta.endpoint_url, **QUICK}, lazy_partitions=False) as running_cluster:
        yield running_cluster


def test_a_key_is_resolved_rotated_disabled_and_enabled(kms, cluster):
    key, client = kms.create_key()["KeyMetadata"], cluster.client()
    kms.create_alias(AliasName="alias/orders", TargetKeyId=key["KeyId"])
    assert create(client, "orders", "alias/orders")["SSEDescription"]["KMSMasterKeyArn"] == key["Arn"]
    kms.rotate_key_on_demand(KeyId=key["KeyId"])
    kms.disable_key(KeyId=key["KeyId"])
    await_status(client, "orders", INACCESSIBLE)
    assert f"DisabledException: {key['Arn']} is disabled." in rejection(client.get_item, TableName="orders", Key=ITEM)
    assert "SSEDescription" not in create(client, "others")
    kms.enable_key(KeyId=key["KeyId"])
    await_items(client, "orders")
    kms.schedule_key_deletion(KeyId=key["KeyId"], PendingWindowInDays=7)
    eventually(lambda: described(client, "orders")["TableStatus"] == INACCESSIBLE)
    assert "is pending deletion" in rejection(client.scan, TableName="orders")


def test_a_missing_default_key_is_reported_before_the_first_table_until_it_exists(kms):
    with Cluster(settings={"kms_endpoint": kms.meta.endpoint_url, "kms_default_key": "alias/late", **QUICK}) as cluster:
        eventually(lambda: "refuses kms_default_key" in finished("status", "--endpoint", cluster.endpoint).stdout)
        kms.create_alias(AliasName="alias/late", TargetKeyId=kms.create_key()["KeyMetadata"]["KeyId"])
        eventually(lambda: finished("status", "--endpoint", cluster.endpoint).stdout.endswith("no tables yet\n"))


def test_locked_folders_wait_for_the_default_key(kms, tmp_path):
    key = kms.create_key()["KeyMetadata"]["Arn"]
    settings = ("--set", f"kms_endpoint={kms.meta.endpoint_url}", "--set", f"kms_default_key={key}")
    with ext4_volume(tmp_path) as volume:
        options = ("--data", str(volume.path / "data"), "--port", "0", *settings)
        with running(*options) as up:
            create(connect(up), "orders")
        volume.remount()
        kms.rotate_key_on_demand(KeyId=key)
        kms.disable_key(KeyId=key)
        with running(*options) as up:
            assert f"{key} is disabled" in up.line_with("waits for the key service")
            kms.enable_key(KeyId=key)
            await_items(connect(up), "orders")


def test_unusable_keys_are_refused(kms, cluster):
    create(client := cluster.client(), "orders")
    before, signing = keys_of(cluster, "orders"), kms.create_key(KeyUsage="SIGN_VERIFY", KeySpec="ECC_NIST_P256")
    for key, problem in (
        ("alias/none", "NotFoundException"),
        ("no-such-key", "NotFoundException"),
        (signing["KeyMetadata"]["Arn"], "not a symmetric encryption key"),
    ):
        assert problem in rejection(client.update_table, TableName="orders", SSESpecification=under(key))
    assert keys_of(cluster, "orders") == before


def test_a_released_table_with_a_made_up_key_stays_readable_when_the_endpoint_is_set(kms, tmp_path):
    place = ("--data", str(tmp_path / "data"))
    options = (*place, "--port", "0", "--set", "log_segment_bytes=1048576")
    up = Up(*options, command=(*version_at("288832b", tmp_path / "old"), "up"))
    try:
        client = boto3.client("dynamodb", endpoint_url=up.endpoint(), **DUMMY)
        before = create(client, "orders", "arn:aws:kms:us-east-1:000000000000:key/made-up")["SSEDescription"]
        backup = client.create_backup(TableName="orders", BackupName="old")["BackupDetails"]["BackupArn"]
    finally:
        up.stop()
    with running(
        *options,
        "--set",
        "log_keep_seconds=0.1",
        "--set",
        f"kms_endpoint={kms.meta.endpoint_url}",
        "--set",
        "volume_is_encrypted=true",
    ) as up:
        client = boto3.client("dynamodb", endpoint_url=up.endpoint(), **DUMMY)
        eventually(lambda: '"encryption": "on"' in finished("tables", "--json", *place).stdout, timeout=60)
        await_items(client, "orders")
        assert described(client, "orders")["SSEDescription"] == before
        new = client.create_backup(TableName="orders", BackupName="new")["BackupDetails"]["BackupArn"]
        for name, arn in (("from-old", backup), ("from-new", new)):
            client.restore_table_from_backup(TargetTableName=name, BackupArn=arn)
            await_items(client, name)
    ended = finished("up", *options, "--unset", "kms_endpoint", timeout=60)
    assert (ended.returncode != 0, "needs --set kms_endpoint" in ended.stderr) == (True, True), ended.stderr
