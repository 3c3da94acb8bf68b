"""A table in two regions, and how conflicting writes are resolved.

    trizone up --regions us-east-1,eu-west-1
    python examples/two_regions.py http://127.0.0.1:8000 http://127.0.0.1:8001

Creates a table in the first region, adds a replica in the second, and writes the same item in both at once. Each region
briefly shows its own write; then the last writer wins in both. A put or delete by a client that has seen the winner
replaces it. Any other result gives exit code 1. The table is deleted at the end.
"""

import argparse
import json
import sys
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
from urllib.request import ProxyHandler, build_opener

import boto3

WAIT_SECONDS = 30.0
PAUSE_SECONDS = 0.05
FIRST, SECOND = "us-east-1", "eu-west-1"
ADVICE = f"Start any two regions together, as with: trizone up --regions {FIRST},{SECOND}"


def region_at(endpoint: str) -> str:
    """The name of the region at an endpoint, from Trizone's status page. Exits if there is none."""
    try:
        with build_opener(ProxyHandler({})).open(
            f"{endpoint.rstrip('/')}/trizone/status", timeout=WAIT_SECONDS
        ) as page:
            return str(json.load(page)["region"])
    except (OSError, ValueError, KeyError) as error:
        sys.exit(f"No region answers at {endpoint} ({error}). {ADVICE}")


def connect(endpoint: str) -> Any:
    """A boto3 client. Any credentials will do while the cluster does not check them."""
    return boto3.client(
        "dynamodb",
        endpoint_url=endpoint,
        region_name=region_at(endpoint),
        aws_access_key_id="any",
        aws_secret_access_key="any",
    )


def until(what: str, found: Callable[[], bool]) -> float:
    """Wait for a condition, report it, and return the seconds waited. Exits on a timeout."""
    began = time.monotonic()
    while not found():
        if time.monotonic() - began > WAIT_SECONDS:
            sys.exit(f"WRONG  it never came that {what}")
        time.sleep(PAUSE_SECONDS)
    took = time.monotonic() - began
    print(f"   ok  {what}, after {took:.2f} s")
    return took


def make_table(first: Any, second: Any, name: str) -> None:
    """A table in the first region, then its replica in the second."""
    first.create_table(
        TableName=name,
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        BillingMode="PAY_PER_REQUEST",
    )
    first.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 1})
    first.put_item(TableName=name, Item={"id": {"S": "old"}, "by": {"S": "before there was a replica"}})
    try:
        first.update_table(TableName=name, ReplicaUpdates=[{"Create": {"RegionName": second.meta.region_name}}])
    except first.exceptions.ClientError as error:
        sys.exit(f"The table gets no replica in {second.meta.region_name}. {error}\n{ADVICE}")
    until("the second region has the table, with what was in it", lambda: read(second, name, "old") is not None)


def read(client: Any, name: str, key: str) -> str | None:
    """Who wrote the item; None if there is none, or no table yet."""
    try:
        item = client.get_item(TableName=name, Key={"id": {"S": key}}).get("Item")
    except client.exceptions.ResourceNotFoundException:
        return None
    return None if item is None else str(item["by"]["S"])


def conflict(clients: dict[str, Any], name: str) -> str:
    """Write one item in both regions at once, and return the winner."""

    def write(region: str) -> None:
        clients[region].put_item(TableName=name, Item={"id": {"S": "contested"}, "by": {"S": region}})

    with ThreadPoolExecutor(len(clients)) as writers:
        list(writers.map(write, clients))
    until(
        "both regions show the same writer's item",
        lambda: len({read(client, name, "contested") for client in clients.values()}) == 1,
    )
    winner = read(next(iter(clients.values())), name, "contested")
    assert winner is not None
    print(f"       the last writer was {winner}")
    return winner


def run(first_endpoint: str, second_endpoint: str) -> None:
    """Everything above. Ends the program when something is wrong."""
    first, second = connect(first_endpoint), connect(second_endpoint)
    clients = {client.meta.region_name: client for client in (first, second)}
    if len(clients) == 1:
        sys.exit(f"Both endpoints are in {first.meta.region_name}. {ADVICE}")
    name = f"two-regions-{uuid.uuid4()}"
    try:
        make_table(first, second, name)
        winner = conflict(clients, name)
        (loser,) = clients.keys() - {winner}
        clients[loser].put_item(
            TableName=name, Item={"id": {"S": "contested"}, "by": {"S": f"{loser}, who had seen {winner}'s"}}
        )
        until(
            "a write by someone who has seen the winner wins over it",
            lambda: all((read(client, name, "contested") or "").startswith(f"{loser},") for client in clients.values()),
        )
        second.delete_item(TableName=name, Key={"id": {"S": "contested"}})
        until("a delete in one region deletes in both", lambda: read(first, name, "contested") is None)
    finally:
        remove_table(first, second.meta.region_name, name)


def remove_table(first: Any, second_region: str, name: str) -> None:
    """Delete the replica and the table, as far as they were created."""
    with suppress(first.exceptions.ResourceNotFoundException):
        if any(replica["RegionName"] == second_region for replica in _replicas(first, name)):
            first.update_table(TableName=name, ReplicaUpdates=[{"Delete": {"RegionName": second_region}}])
            until("the second region has left the table", lambda: len(_replicas(first, name)) <= 1)
        first.delete_table(TableName=name)


def _replicas(client: Any, name: str) -> list[Any]:
    """The table's replicas according to DescribeTable."""
    replicas: list[Any] = client.describe_table(TableName=name)["Table"].get("Replicas", [])
    return replicas


def main() -> None:
    """Run against two endpoints."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("first", help="endpoint of one region")
    parser.add_argument("second", help="endpoint of another region of the same cluster")
    arguments = parser.parse_args()
    run(arguments.first, arguments.second)


if __name__ == "__main__":
    main()
