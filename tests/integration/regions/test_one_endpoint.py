"""The first region's endpoint serves all regions of `trizone.Cluster` and of `trizone up --regions`."""

import gzip
import json
import os
import re
import shutil
import signal
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError, ConnectionClosedError

from tests.integration.regions.calls import EAST, WEST, create, get
from tests.support.launching import called, pids_of, running, status_of
from trizone import Cluster

pytestmark = pytest.mark.extended

NAMES = f"{EAST},{WEST}"
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}


def client(endpoint, region, service="dynamodb"):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client(service, region, endpoint_url=endpoint, config=Config(retries={"max_attempts": 0}), **keys)


def tables(endpoint, region):
    return client(endpoint, region).list_tables()["TableNames"]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(other_regions=[WEST]) as cluster:
        yield cluster


def test_a_client_deletes_the_table_of_the_region_that_it_signs_for(cluster):
    for region in (EAST, WEST):
        create(cluster.client(region=region), "jars")
    client(cluster.endpoint, WEST).delete_table(TableName="jars")
    assert [region for region in (EAST, WEST) if "jars" in tables(cluster.endpoint_in(region), region)] == [EAST]


def test_another_port_refuses_to_delete_for_the_first_region(cluster):
    name = create(cluster.client(region=WEST))
    with pytest.raises(ClientError, match="InvalidSignatureException"):
        client(cluster.endpoint_in(WEST), EAST).delete_table(TableName=name)
    assert name in tables(cluster.endpoint_in(WEST), WEST)


def test_unknown_regions_and_commands_stay_in_the_ports_region(cluster, monkeypatch):
    east = create(cluster.client(region=EAST))
    assert east in tables(cluster.endpoint, "ap-south-1")
    for name, value in {"AWS_REGION": WEST, "AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any"}.items():
        monkeypatch.setenv(name, value)
    assert east in called("table", "list", "--endpoint", cluster.endpoint).stdout


def test_every_api_follows_its_signature():
    with Cluster(other_regions=[WEST], credentials=("any", "any")) as cluster:
        services = ("dynamodb", "dynamodbstreams", "lambda", "cloudformation", "application-autoscaling")
        west, streams, functions, stacks, scaling = (client(cluster.endpoint, WEST, each) for each in services)
        units = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}
        name = create(west, **STREAM)
        west.put_item(TableName=name, Item={"pk": {"S": "a"}})
        arn = west.describe_table(TableName=name)["Table"]["LatestStreamArn"]
        shards = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
        records = []
        for shard in shards:
            start = streams.get_shard_iterator(
                StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON"
            )
            records += streams.get_records(ShardIterator=start["ShardIterator"])["Records"]
        assert [each["awsRegion"] for each in records] == [WEST]

        made = functions.create_event_source_mapping(EventSourceArn=arn, FunctionName="f", StartingPosition="LATEST")
        assert (
            functions.list_event_source_mappings(EventSourceArn=arn)["EventSourceMappings"][0]["UUID"] == made["UUID"]
        )
        with pytest.raises(functions.exceptions.ResourceNotFoundException):
            functions.get_event_source_mapping(UUID="00000000-0000-0000-0000-000000000000")

        west.update_table(TableName=name, BillingMode="PROVISIONED", ProvisionedThroughput=units)
        target = {"ResourceId": f"table/{name}", "ScalableDimension": "dynamodb:table:ReadCapacityUnits"}
        scaled = scaling.register_scalable_target(ServiceNamespace="dynamodb", MinCapacity=5, MaxCapacity=9, **target)
        assert f":{WEST}:" in scaled["ScalableTargetARN"]

        template = {
            "Transform": "AWS::Serverless-2016-10-31",
            "Resources": {"A": {"Type": "AWS::Serverless::SimpleTable"}},
        }
        assert f":{WEST}:" in stacks.create_stack(StackName="shop", TemplateBody=json.dumps(template))["StackId"]
        assert tables(cluster.endpoint, EAST) == []


def test_faults_follow_the_request(cluster):
    east, west = (client(cluster.endpoint, region) for region in (EAST, WEST))
    names = {east: create(east), west: create(west)}
    for region, lost, other in ((EAST, east, west), (WEST, west, east)):
        with cluster.faults_in(region).lose_region():
            assert get(other, names[other], "a") is None
            with pytest.raises(ConnectionClosedError):
                get(lost, names[lost], "a")


def test_a_large_response_is_compressed_once(cluster):
    west = client(cluster.endpoint, WEST)
    name, keys = create(west), [{"pk": {"S": str(number)}} for number in range(8)]
    items = [key | {"text": {"S": "x" * 390_000}} for key in keys]
    west.batch_write_item(RequestItems={name: [{"PutRequest": {"Item": item}} for item in items]})
    for count in (1, 8):  # the region itself compresses only the larger one
        body = json.dumps({"RequestItems": {name: {"Keys": keys[:count], "ConsistentRead": True}}}).encode()
        codings = {"accept-encoding": "gzip", "content-encoding": "gzip"}
        _, answer = post(cluster.endpoint, WEST, "BatchGetItem", gzip.compress(body), codings)
        assert len(json.loads(gzip.decompress(answer))["Responses"][name]) == count


def post(endpoint, region, operation, body, headers=()):
    signature = f"AWS4-HMAC-SHA256 Credential=any/20260101/{region}/dynamodb/aws4_request"
    headers = {"x-amz-target": f"DynamoDB_20120810.{operation}", "authorization": signature, **dict(headers)}
    with closing(HTTPConnection(endpoint.removeprefix("http://"), timeout=90)) as connection:
        connection.request("POST", "/", body, headers)
        response = connection.getresponse()
        return response.status, response.read()


def assert_the_port_decides(first, second):
    """Check that a client reaches the region of its endpoint, whichever it signs for."""
    name = create(client(first, WEST))
    assert (tables(first, EAST), tables(first, WEST)) == ([name], [name])
    assert (tables(second, EAST), tables(second, WEST)) == ([], [])


def test_a_cluster_forwards_nothing_with_the_setting_off():
    with Cluster(other_regions=[WEST], settings={"forward_regions": "off"}) as cluster:
        assert_the_port_decides(cluster.endpoint, cluster.endpoint_in(WEST))


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_a_new_folder_forwards_nothing_with_the_setting_off(tmp_path):
    with running("--regions", NAMES, "--port", "0", "--data", str(tmp_path), "--set", "forward_regions=off") as up:
        assert_the_port_decides(up.endpoint(), status_of(tmp_path / WEST)["endpoint"])


def only(region, data, *options):
    return running("--regions", NAMES, "--only", region, "--port", "0", "--data", str(data), *options)


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_regions_that_start_apart_find_each_other_but_not_a_copy(tmp_path):
    data, copy = tmp_path / "my data", tmp_path / "copy"
    with only(EAST, data) as first:
        endpoint = first.endpoint()
        with pytest.raises(ClientError, match=f"{WEST}, which is not running"):
            create(client(endpoint, WEST))
        with only(WEST, data) as second:
            name = create(client(second.endpoint(), WEST))
            assert (tables(endpoint, WEST), tables(endpoint, EAST)) == ([name], [])
        shutil.copytree(data / WEST, copy / WEST)
        with only(WEST, copy) as other:
            other.endpoint()
            shutil.copy(copy / WEST / "run.json", data / WEST)  # as after a crash, if the copy has taken the port
            with pytest.raises(ClientError, match="another data directory"):
                tables(endpoint, WEST)
        with only(WEST, data) as second:
            second.endpoint()
            assert tables(endpoint, WEST) == [name]


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_an_old_releases_folder_refuses_until_the_setting_is_on(tmp_path):
    (tmp_path / "regions.json").write_text('{"format": 1, "replicators": {}}')
    with only(EAST, tmp_path) as up, pytest.raises(ClientError, match="InvalidSignatureException"):
        tables(up.endpoint(), WEST)
    for options in (("--set", "forward_regions=on"), ()):
        with only(EAST, tmp_path, *options) as up, pytest.raises(ClientError, match="not running"):
            tables(up.endpoint(), WEST)


@pytest.mark.slow
@pytest.mark.timeout(240)
@pytest.mark.parametrize("is_frozen", [False, True])
def test_a_hundred_large_requests_take_bounded_memory_and_spare_the_first_region(tmp_path, is_frozen):
    body = b"{}".ljust(15 << 20)
    with running("--regions", NAMES, "--port", "0", "--data", str(tmp_path)) as up, ThreadPoolExecutor(100) as threads:
        endpoint = up.endpoint()
        first, second = (pids_of(tmp_path / region)["router-1"] for region in (EAST, WEST))
        if is_frozen:
            os.kill(second, signal.SIGSTOP)
        try:
            statuses = Counter()
            for sent in as_completed([threads.submit(post, endpoint, WEST, "ListTables", body) for _ in range(100)]):
                statuses[sent.result()[0]] += 1
                assert post(endpoint, EAST, "ListTables", body[:300_000])[0] == 200
        finally:
            os.kill(second, signal.SIGCONT)
        assert statuses.keys() <= {200, 503}
        assert statuses[503 if is_frozen else 200]
        peak = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{first}/status").read_text())[1]) << 10
        assert peak < 512 << 20  # a third of the bodies
