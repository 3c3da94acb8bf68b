"""`trizone table copy` from other emulators gives equal items and schemas."""

import socket
import subprocess

import boto3
import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, Client, NotHereError, prepare
from tests.clients.servers import MOTO
from tests.support.launching import finished
from tests.support.samples.copied_table import fill, items_of, schema_in
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + 120)]
SOURCES = (
    MOTO,
    Client("dynalite", "node_modules/.bin/dynalite --host 127.0.0.1 --port", node=("dynalite",)),
)


@pytest.fixture(params=SOURCES, ids=lambda source: source.name)
def source(request, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    folder = HOME / request.param.name
    try:
        prepare(request.param, folder)
    except NotHereError as reason:
        pytest.skip(str(reason))
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with subprocess.Popen([*request.param.program.split(), str(port)], cwd=folder) as server:
        try:
            eventually(lambda: _listens(port), timeout=60)
            yield request.param.name, f"http://127.0.0.1:{port}"
        finally:
            server.kill()


def _listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def test_the_copies_equal_their_originals(source, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)  # for the checkpoint
    name, url = source
    original = boto3.client(
        "dynamodb", "eu-west-1", endpoint_url=url, aws_access_key_id="any", aws_secret_access_key="any"
    )
    stream = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}} if name == "moto" else {}
    fill(original, "large", 1_100, **stream)
    fill(original, "empty", 0)
    arn = original.describe_table(TableName="large")["Table"]["TableArn"]
    original.tag_resource(ResourceArn=arn, Tags=[{"Key": f"k{each}", "Value": "v"} for each in range(12)])
    if name == "moto":  # dynalite has neither streams nor this operation
        original.update_time_to_live(TableName="large", TimeToLiveSpecification={"Enabled": True, "AttributeName": "t"})
    with Cluster() as cluster:
        done = finished("table", "copy", "--from", url, "--from-region", "eu-west-1", "--endpoint", cluster.endpoint)
        assert (done.returncode, done.stderr) == (0, "")
        for table, count in (("large", 1_100), ("empty", 0)):
            copied = items_of(cluster.client(), table)
            assert len(copied) == count
            assert copied == items_of(original, table)
            assert schema_in(cluster.client(), table) == schema_in(original, table)
