"""Single puts and gets, without retries."""

from random import Random
from typing import Any

from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.load import TABLE
from tests.chaos.harness.real_cluster import RealCluster

SEED = 20_262


def put_of(key: str, value: int = 1) -> dict[str, Any]:
    """The body of a PutItem."""
    return {"TableName": TABLE, "Item": {"id": {"S": key}, "value": {"N": str(value)}}}


def get_of(key: str) -> dict[str, Any]:
    """The body of a strongly consistent GetItem."""
    return {"TableName": TABLE, "Key": {"id": {"S": key}}, "ConsistentRead": True}


def client_of(cluster: RealCluster, name: str = "client") -> HttpClient:
    """A client of the cluster."""
    return HttpClient("127.0.0.1", cluster.port, name, Random(f"{SEED} {name}"))
