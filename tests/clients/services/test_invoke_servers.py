"""Mappings call real Python and Node functions on a real server with Lambda's Invoke API."""

import io
import zipfile
from contextlib import ExitStack, closing

import boto3
import pytest

from tests.clients.environments import INSTALL_SECONDS_MAX, NotHereError
from tests.clients.servers import ministack
from tests.support.programs import require
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + 120)]

PYTHON = """
import os, time
def handler(event, context):
    name = event["Records"][0]["dynamodb"]["Keys"]["pk"]["S"]
    if name == "raises":
        raise ValueError("poison")
    time.sleep(30 if name == "hangs" else 0)
    with open(os.environ["SEEN"], "a") as seen:
        print(name, file=seen)
"""
NODE = """
exports.handler = async (event) => {
  const name = event.Records[0].dynamodb.Keys.pk.S;
  if (name === "raises") throw new Error("poison");
  if (name === "hangs") await new Promise((resolve) => setTimeout(resolve, 30000));
  require("fs").appendFileSync(process.env.SEEN, name + "\\n");
};
"""


@pytest.fixture(scope="module")
def url():
    with ExitStack() as stack:
        try:
            served = stack.enter_context(ministack())
        except NotHereError as reason:
            pytest.skip(str(reason))
        yield served


def deploy(url, name, runtime, file, source, seen):
    with zipfile.ZipFile(code := io.BytesIO(), "w") as archive:
        archive.writestr(file, source)
    keys = {"aws_access_key_id": "trizone", "aws_secret_access_key": "trizone"}
    boto3.client("lambda", "us-east-1", endpoint_url=url, **keys).create_function(
        FunctionName=name,
        Runtime=runtime,
        Role="arn:aws:iam::000000000000:role/any",
        Handler="app.handler",
        Code={"ZipFile": code.getvalue()},
        Timeout=3,
        Environment={"Variables": {"SEEN": str(seen)}},
    )


@pytest.mark.parametrize(
    ("name", "qualifier", "runtime", "file", "source"),
    [("python", ":$LATEST", "python3.11", "app.py", PYTHON), ("node", "", "nodejs20.x", "app.js", NODE)],
    ids=["python", "node"],
)
def test_a_function_gets_what_waited_for_it_and_its_errors_count(url, tmp_path, name, qualifier, runtime, file, source):
    if name == "node":
        require("node")
    with (
        Cluster(settings={"lambda_endpoint": url}) as cluster,
        closing(RouterClient(parse_endpoint(cluster.endpoint))) as router,
    ):
        client, mappings = cluster.client(), MappingClient(router)
        stream = client.create_table(
            TableName="orders",
            KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
            StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
        )["TableDescription"]["LatestStreamArn"]
        options = {"StartingPosition": "LATEST", "BatchSize": 1, "MaximumRetryAttempts": 0}
        uuid = mappings.create(EventSourceArn=stream, FunctionName=name + qualifier, **options)["UUID"]
        for each in ("first", "raises", "hangs", "last"):
            client.put_item(TableName="orders", Item={"pk": {"S": each}})
        eventually(lambda: "ResourceNotFoundException" in mappings.status(uuid)["LastError"])
        deploy(url, name, runtime, file, source, tmp_path / "seen")
        eventually(lambda: mappings.status(uuid)["LagSeconds"] == 0, timeout=60)
        assert sorted((tmp_path / "seen").read_text().split()) == ["first", "last"]
        errors = [each["error"] for each in mappings.failures(uuid)]
        assert sorted(("timed out" in each, "poison" in each) for each in errors) == [(False, True), (True, False)]
