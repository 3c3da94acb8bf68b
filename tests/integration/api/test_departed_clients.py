"""Over real connections, the writes of clients that have gone do not replace later, acknowledged ones."""

import json
import socket
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import product
from urllib.parse import urlsplit

import pytest
from botocore import xform_name

from tests.support.programs import needs
from tests.support.sources import ROOT
from tests.support.waiting import eventually
from tests.support.writes import ITEM_WRITES
from trizone import Cluster

TABLE, EAST, WEST = "features", "us-east-1", "eu-west-1"


def create(client):
    client.create_table(
        TableName=TABLE,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )
    client.get_waiter("table_exists").wait(TableName=TABLE, WaiterConfig={"Delay": 0.05})


def send_each_write(endpoint, region, name):
    """Pipeline one request of each operation on a new connection, and return that."""
    url = urlsplit(endpoint)
    connection = socket.create_connection((url.hostname, url.port), timeout=10)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for operation, body_of in ITEM_WRITES.items():
        body = json.dumps(body_of(TABLE, f"{name}-{operation}", "abandoned"))
        head = (
            f"POST / HTTP/1.1\r\nx-amz-target: DynamoDB_20120810.{operation}\r\ncontent-length: {len(body)}\r\n"
            f"authorization: AWS4-HMAC-SHA256 Credential=any/20270101/{region}/dynamodb/aws4_request\r\n\r\n"
        )
        connection.sendall((head + body).encode())
    return connection


def reset(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


WAYS_TO_LEAVE = {"close": socket.socket.close, "reset": reset, "half": lambda each: each.shutdown(socket.SHUT_WR)}


def values(client):
    return {item["id"]["S"]: item["value"]["S"] for item in client.scan(TableName=TABLE, ConsistentRead=True)["Items"]}


def calls_in_flight(cluster, region):
    return cluster._all_services[cluster.regions.index(region)].router.executor.outstanding


@pytest.mark.parametrize(
    ("zones", "region"),
    [
        ("ab", EAST),
        pytest.param("a", EAST, marks=pytest.mark.slow),
        pytest.param("b", EAST, marks=pytest.mark.slow),
        pytest.param("c", EAST, marks=pytest.mark.slow),
        pytest.param("ab", WEST, marks=pytest.mark.slow, id="forwarded"),
    ],
)
def test_an_abandoned_write_does_not_replace_a_later_one(zones, region):
    with Cluster(other_regions={region} - {EAST}, lazy_partitions=False) as cluster, ThreadPoolExecutor() as pool:
        client, faults = cluster.client(region=region), cluster.faults_in(region)
        create(client)
        for way, (operation, body_of) in product(WAYS_TO_LEAVE, ITEM_WRITES.items()):
            getattr(client, xform_name(operation))(**body_of(TABLE, f"{way}-{operation}", "first"))
        keys = [{"id": {"S": name}} for name in values(client)]
        for key in keys:
            client.delete_item(TableName=TABLE, Key=key)

        for zone in zones:
            faults.cut_zone(region + zone)
        connections = {way: send_each_write(cluster.endpoint, region, way) for way in WAYS_TO_LEAVE}
        if len(zones) > 1:
            eventually(lambda: calls_in_flight(cluster, region))
        for way, leave in WAYS_TO_LEAVE.items():
            leave(connections[way])
        with closing(connections["half"]) as last:
            while last.recv(1 << 16):  # until its grace time is over, and with it that of the closed connection
                pass
        eventually(lambda: not calls_in_flight(cluster, region), "the router gives the writes up", timeout=10)
        later = [pool.submit(client.put_item, TableName=TABLE, Item=key | {"value": {"S": "later"}}) for key in keys]
        faults.clear()
        for each in later:
            each.result()
        assert values(client) == {key["id"]["S"]: "later" for key in keys}


@contextmanager
def balancer_of_compose(endpoint, folder):
    """Run haproxy with the defaults of Compose's file in front of one router, and yield its endpoint."""
    defaults, _ = (ROOT / "deploy/haproxy/haproxy.cfg").read_text().split("\nresolvers ")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        proxy = f"listen routers\n bind fd@{listener.fileno()}\n server router {urlsplit(endpoint).netloc}\n"
        (folder / "haproxy.cfg").write_text(defaults + proxy)
        command = ["haproxy", "-db", "-n", "100", "-f", folder / "haproxy.cfg"]
        with subprocess.Popen(command, pass_fds=[listener.fileno()]) as process:
            try:
                yield f"http://127.0.0.1:{listener.getsockname()[1]}"
            finally:
                process.terminate()


@needs("haproxy")
def test_the_balancer_of_compose_serves_a_half_closed_client_and_passes_a_close_on(tmp_path):
    with Cluster(lazy_partitions=False) as cluster, balancer_of_compose(cluster.endpoint, tmp_path) as endpoint:
        create(cluster.client())
        with socket.create_connection(("127.0.0.1", urlsplit(endpoint).port), timeout=10) as half:
            half.sendall(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n")
            half.shutdown(socket.SHUT_WR)
            assert half.recv(1 << 16).startswith(b"HTTP/1.1 200")

        for zone in "ab":
            cluster.faults.cut_zone(EAST + zone)
        with send_each_write(endpoint, EAST, "closed"):
            eventually(lambda: calls_in_flight(cluster, EAST))
        eventually(lambda: not calls_in_flight(cluster, EAST), "the router gives the writes up", timeout=10)
