"""A trigger that keeps the number of each customer's orders, and stays right when a batch comes twice.

    python examples/order_counts.py    # creates the tables orders and order_counts
    trizone trigger run orders --handler order_counts.handler --folder examples

A counter must not simply be increased, because delivery is at least once. Each change is therefore counted in one
transaction with a mark that says so. Marks expire after two days, when the stream no longer has their records.
"""

import os
import time
from contextlib import suppress
from functools import cache
from typing import Any

import boto3

COUNTS = os.environ.get("COUNTS_TABLE", "order_counts")
MARK_S = 2 * 24 * 3600
CHANGES = {"INSERT": "1", "REMOVE": "-1"}


def handler(event: dict[str, Any], _context: object) -> None:
    """Lambda's entry point. The SDK finds its endpoint and credentials in the environment."""
    for record in event["Records"]:
        count(_client(), record)


def count(client: Any, record: dict[str, Any]) -> None:
    """Count one change of an order, unless it was counted before."""
    if record["eventName"] not in CHANGES:
        return
    mark = {
        "TableName": COUNTS,
        "Item": {"PK": {"S": f"EVENT#{record['eventID']}"}, "expires": {"N": str(int(time.time()) + MARK_S)}},
        "ConditionExpression": "attribute_not_exists(PK)",
    }
    counter = {
        "TableName": COUNTS,
        "Key": {"PK": record["dynamodb"]["Keys"]["PK"]},
        "UpdateExpression": "ADD orders :change",
        "ExpressionAttributeValues": {":change": {"N": CHANGES[record["eventName"]]}},
    }
    try:
        client.transact_write_items(TransactItems=[{"Put": mark}, {"Update": counter}])
    except client.exceptions.TransactionCanceledException as error:
        if error.response["CancellationReasons"][0]["Code"] != "ConditionalCheckFailed":
            raise  # the batch comes again


def create_tables(client: Any) -> None:
    """Those that do not exist yet. An order's PK names its customer."""
    stream = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}
    for table, keys, options in (("orders", {"PK": "HASH", "SK": "RANGE"}, stream), (COUNTS, {"PK": "HASH"}, {})):
        with suppress(client.exceptions.ResourceInUseException):
            client.create_table(
                TableName=table,
                KeySchema=[{"AttributeName": name, "KeyType": kind} for name, kind in keys.items()],
                AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in keys],
                BillingMode="PAY_PER_REQUEST",
                **options,
            )
        client.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 1})
    if client.describe_time_to_live(TableName=COUNTS)["TimeToLiveDescription"]["TimeToLiveStatus"] == "DISABLED":
        expiry = {"Enabled": True, "AttributeName": "expires"}
        client.update_time_to_live(TableName=COUNTS, TimeToLiveSpecification=expiry)


@cache
def _client() -> Any:
    return boto3.client("dynamodb")


if __name__ == "__main__":
    endpoint = os.environ.get("AWS_ENDPOINT_URL", "http://127.0.0.1:8000")
    create_tables(boto3.Session("any", "any", region_name="us-east-1").client("dynamodb", endpoint_url=endpoint))
