"""A suite that passes under `pytest --trizone`."""

import atexit
import json
import logging
import multiprocessing
import os
import subprocess
import sys
import time
import uuid
from unittest.mock import patch

import boto3
import pytest
from botocore.config import Config
from botocore.credentials import DeferredRefreshableCredentials
from botocore.exceptions import ReadTimeoutError
from moto import mock_aws
from shop import AT_IMPORT, KEY, cached, charge, create, definition, fresh, tables

from trizone.faults import FaultError

twice = pytest.mark.usefixtures("two_runs")


@pytest.fixture(params=[1, 2])
def two_runs():
    """The second run meets whatever the first has left."""


@twice
@mock_aws
def test_clients_from_import_time_and_from_a_cache_share_new_tables():
    assert create()["TableArn"] == "arn:aws:dynamodb:eu-west-2:123456789012:table/orders"
    assert (charge(), charge(cached())) == (1, 2)
    assert AT_IMPORT.meta.endpoint_url == "https://dynamodb.eu-west-2.amazonaws.com"


@mock_aws
def test_no_environment_endpoint_proxy_or_key_leads_elsewhere():
    create(StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"})
    with patch.dict(os.environ, {"AWS_EC2_METADATA_DISABLED": "true"}, clear=True):
        assert tables(fresh()) == ["orders"]
    assert tables(fresh(endpoint_url="https://127.0.0.1:1")) == ["orders"]
    assert tables(fresh(config=Config(proxies={"http": "127.0.0.1:1"}))) == ["orders"]
    assert tables(fresh(aws_access_key_id="other", aws_secret_access_key="key")) == ["orders"]
    assert len(boto3.client("dynamodbstreams", "eu-west-2").list_streams()["Streams"]) == 1


@mock_aws
def test_regions_and_accounts_are_separate_and_other_services_stay_with_moto(monkeypatch):
    create()
    assert tables(fresh("us-west-2")) == []
    monkeypatch.setenv("MOTO_ACCOUNT_ID", "111122223333")
    assert ":111122223333:" in create()["TableArn"]
    assert boto3.client("sts", "us-east-1").get_caller_identity()["Arn"].endswith("user/moto")


class TestWiderScope:
    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def table(cls):
        with mock_aws():
            yield create()

    @pytest.mark.parametrize("count", [1, 2])
    @mock_aws
    def test_tables_last_as_long_as_the_outer_mock(self, count, trizone_client):
        assert (charge(), tables(trizone_client)) == (count, ["orders"])


def test_a_table_for_the_suites_own_server_outlives_a_mock(trizone_server):
    create("local", fresh(endpoint_url="http://127.0.0.1:1"))
    create(client=fresh(endpoint_url="http://127.0.0.1:1"))
    AT_IMPORT.delete_table(TableName="orders")
    with mock_aws():
        create(DeletionProtectionEnabled=True)
        with pytest.raises(AT_IMPORT.exceptions.ResourceInUseException):
            create("local")
    assert tables() == ["local"]
    trizone_server.reset()
    assert tables() == []


@mock_aws
def test_patches_and_caplog_do_not_reach_the_server(caplog):
    caplog.set_level(logging.INFO)
    with (
        patch("asyncio.sleep") as sleep,
        patch("uuid.uuid4", return_value=uuid.UUID(int=1)),
        patch("socket.socket", side_effect=AssertionError),
    ):
        create()
        assert [charge(), charge(), charge()] == [1, 2, 3]
        for _ in range(2):
            AT_IMPORT.transact_write_items(TransactItems=[{"Delete": {"TableName": "orders", "Key": KEY}}])
            assert charge() == 1
    assert (sleep.call_count, [each for each in caplog.records if "trizone" in each.name]) == (0, [])


@mock_aws
def test_items_expire_when_the_clock_advances(trizone_server):
    create()
    AT_IMPORT.update_time_to_live(TableName="orders", TimeToLiveSpecification={"Enabled": True, "AttributeName": "t"})
    AT_IMPORT.put_item(TableName="orders", Item=KEY | {"t": {"N": str(int(time.time()) - 86_400)}})
    with trizone_server.faults.slow(2.1, next=1):  # longer than two sweeps of an ordinary cluster
        charge()
    assert AT_IMPORT.scan(TableName="orders")["Count"] == 1
    trizone_server.advance_clock(0)
    assert AT_IMPORT.scan(TableName="orders")["Count"] == 0


def test_faults_reach_the_applications_region(trizone_faults, monkeypatch):
    monkeypatch.setenv("MOTO_ACCOUNT_ID", "111122223333")
    with mock_aws():
        create(client=(client := fresh("ap-south-1")))
        lost = trizone_faults.lost_reply(table="orders", next=1)
        assert charge(client) == 2
        trizone_faults.slow(5)
        with pytest.raises(ReadTimeoutError):
            charge(fresh("ap-south-1", config=Config(read_timeout=0.3, retries={"total_max_attempts": 1})))
    assert (lost.hits, tables(client)) == (1, [])


def test_a_killed_node_is_named_and_wrong_faults_are_refused(trizone_client, trizone_faults):
    create(client=trizone_client)
    killed = trizone_faults.kill(table="orders")
    assert charge() == 1
    assert [(each.fault.kind, each.fault.node) for each in trizone_faults.list()] == [("kill", killed.node)]
    for wrong in ({"next": 0}, {"next": 10**400}, {"table": "\ud800"}, {"seconds": float("nan")}, {"table": object()}):
        with pytest.raises(FaultError):
            trizone_faults.throttle(**wrong)


@twice
def test_the_client_fixture_starts_empty_without_a_mock(trizone_client):
    create(client=trizone_client)
    assert charge() == 1


class TestSeed:
    @pytest.fixture
    def trizone_seed(self, tmp_path_factory):
        (folder := tmp_path_factory.getbasetemp() / "seed").mkdir(exist_ok=True)
        (folder / "orders-table.json").write_text(json.dumps(definition()))
        (folder / "orders.jsonl").write_text('{"id": "1", "n": 41}')
        return folder

    @twice
    def test_each_test_gets_the_seed(self):
        assert charge() == 42

    def test_a_mock_starts_with_it_despite_faults(self, trizone_faults):
        charge()
        throttle = trizone_faults.throttle(next=1)
        with mock_aws():
            assert (throttle.hits, charge(), throttle.hits) == (0, 42, 1)
            trizone_faults.disk_full()

    @pytest.mark.trizone_seed(None)
    def test_a_marker_overrides_it(self):
        assert tables() == []


def test_a_cluster_fixture_keeps_its_client_and_faults(trizone_cluster, trizone_client, trizone_faults):
    create(client=trizone_client)
    trizone_faults.throttle()
    assert (tables(trizone_cluster.client()), tables(fresh("us-east-1"))) == (["orders"], [])
    assert len(trizone_cluster.faults.list()) == 1


def test_a_cluster_of_the_tests_own_keeps_its_requests(monkeypatch):
    from trizone import Cluster  # a project without Trizone runs the other tests

    with Cluster(credentials=(key := "AKIDEXAMPLEEXAMPLE", secret := "secret" * 6)) as cluster:
        monkeypatch.setenv("AWS_ENDPOINT_URL", cluster.endpoint)
        create(client=fresh("us-east-1", aws_access_key_id=key, aws_secret_access_key=secret))
        monkeypatch.delenv("AWS_ENDPOINT_URL")
        assert (tables(cluster.client()), tables(fresh("us-east-1"))) == (["orders"], [])


@mock_aws
def test_a_child_process_reaches_the_same_tables():
    create()
    subprocess.run([sys.executable, "-c", "import shop; shop.charge()"], check=True)
    assert charge() == 2


def test_credentials_are_not_fetched_and_a_late_call_fails():
    session = boto3.Session()
    session._session._credentials = DeferredRefreshableCredentials(pytest.fail, "sso")
    client = session.client("dynamodb")
    assert tables(client) == []
    tables(client := fresh(aws_access_key_id="any", aws_secret_access_key="any"))
    atexit.register(client.list_tables)


def test_a_forked_workers_mock_leaves_these_tables_alone(trizone_server):
    create()
    (worker := multiprocessing.get_context("fork").Process(target=mock_aws(create))).start()
    worker.join()
    assert (worker.exitcode, tables()) == (0, ["orders"])
    trizone_server.reset()
