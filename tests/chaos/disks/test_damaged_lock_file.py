"""A flipped bit in the writers' mutex of LMDB's lock file blocks a node's event loop for good."""

import os
import sys

import pytest

from tests.support.launching import pids_of, running, status_of
from tests.support.waiting import eventually
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import parse_endpoint

MUTEX_OFFSET = 64


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only there does the file hold the mutex")
def test_the_hung_node_is_ended_and_catches_up(tmp_path):
    options = ("--port", "0", "--data", str(tmp_path), "--set=watchdog_seconds=3", "--set=partitions_per_table=1")
    with running(*options) as up, connect(parse_endpoint(up.endpoint()), {"AWS_ACCESS_KEY_ID": ""}).api() as router:
        router.call(
            "CreateTable",
            TableName="items",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        router.call("PutItem", TableName="items", Item={"id": {"S": "before"}})
        before = pids_of(tmp_path)
        store = eventually(lambda: next(tmp_path.glob("**/partitions/*/data.mdb"), None), timeout=60).parent
        (node,) = before.keys() & set(store.parts)
        eventually(lambda: has_caught_up(tmp_path), timeout=60)

        with open(store / "lock.mdb", "r+b") as file:
            os.pwrite(file.fileno(), b"\x02", MUTEX_OFFSET)
        router.call("PutItem", TableName="items", Item={"id": {"S": "after"}})

        eventually(lambda: pids_of(tmp_path).get(node) not in (None, before[node]), timeout=60)
        eventually(lambda: has_caught_up(tmp_path), timeout=60)
        assert [name for name, pid in pids_of(tmp_path).items() if pid != before[name]] == [node]
        assert router.call("Scan", TableName="items", ConsistentRead=True)["Count"] == 2


def has_caught_up(data):
    (partition,) = status_of(data)["partitions"]
    positions = {replica["applied"] for replica in partition["replicas"]}
    return len(positions) == 1 and None not in positions
