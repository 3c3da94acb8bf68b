"""A bug that is planted in real storage nodes, or in the embedded engine, raises for one item."""

import os
import subprocess
import sys
from urllib.request import urlopen

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.support.endpoint import key, new_table
from tests.support.launching import called, pids_of, running, status_of
from tests.support.sources import ROOT
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import eventually

pytestmark = pytest.mark.slow

PLANT = """
from trizone.storagenode.state.applying import WriteBatchBuilder

add = WriteBatchBuilder.add

def faulty(builder, entry):
    if b"poison" in bytes(entry.payload):
        raise KeyError("poison")
    add(builder, entry)

WriteBatchBuilder.add = faulty
"""
HEEDLESS_TEST = """
import trizone
from tests.support.endpoint import key, new_table
from tests.support.waiting import eventually

def test_heedless(caplog):
    with trizone.Cluster() as cluster:
        client = cluster.client()
        client.create_table(**new_table("items", "id:S"))
        client.put_item(TableName="items", Item=key(id="poison"))
        eventually(lambda: "unforeseen" in caplog.text)
"""


def client_of(endpoint):
    config = Config(retries={"total_max_attempts": 1})
    return boto3.client(
        "dynamodb",
        "us-east-1",
        endpoint_url=endpoint,
        aws_access_key_id="any",
        aws_secret_access_key="any",
        config=config,
    )


def test_a_bad_entry_ends_no_node_and_is_applied_after_a_restart_with_mended_code(tmp_path, monkeypatch):
    def halted():
        found = [each for each in status_of(data)["problems"] if each["state"] == "halted"]
        return len(found) == 3 and found

    data, poison = tmp_path / "data", key(id="poison")
    (tmp_path / "sitecustomize.py").write_text(PLANT)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with expecting_errors() as errors, running("--data", str(data)) as up:
        client, pids = client_of(up.endpoint()), pids_of(data)
        for table in ("items", "other"):
            client.create_table(**new_table(table, "id:S"))
            client.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05, "MaxAttempts": 600})
        client.put_item(TableName="items", Item=poison)
        ((table, position),) = {(each["table"], each["position"]) for each in eventually(halted)}
        assert table == "items"
        assert (
            f"KeyError in applying at position {position} of table items"
            in called("status", "--data", str(data)).stdout
        )
        with pytest.raises(ClientError, match=f"halted by an unforeseen error at position {position};"):
            client.get_item(TableName="items", Key=poison)
        client.put_item(TableName="other", Item=key(id="fine"))
        node = next(each for each in status_of(data)["processes"] if each["role"] == "storagenode")
        with urlopen(f"http://{node['metrics']}/metrics") as page:
            assert f'table="items",work="applying"}} {position}.0' in page.read().decode()
        assert pids_of(data) == pids
    assert len(errors) == 3
    (tmp_path / "sitecustomize.py").unlink()
    with running("--data", str(data)) as up:
        assert client_of(up.endpoint()).get_item(TableName="items", Key=poison, ConsistentRead=True)["Item"] == poison


def test_an_error_that_a_test_does_not_expect_fails_the_run(tmp_path):
    (tmp_path / "test_heedless.py").write_text(PLANT + HEEDLESS_TEST)
    command = [sys.executable, "-m", "pytest", "-p", "tests.support.unforeseen"]
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert "1 passed, 1 error" in done.stdout
    assert "a storage node has met unforeseen errors" in done.stdout
