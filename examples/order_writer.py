"""Takes orders and counts them until it is stopped: a program to try scenarios with.

    trizone scenario run lost-replies -- python examples/order_writer.py

With --naive, it counts with a plain update and leaves all retries to the SDK, which several scenarios expose.
"""

import os
import sys
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import boto3
from botocore.exceptions import ClientError, HTTPClientError

ATTEMPTS = 10
RETRYABLE = ("Throttling", "ProvisionedThroughput", "TransactionConflict", "InternalServerError", "ServiceUnavailable")
COUNT = {
    "TableName": "orders",
    "Key": {"id": {"S": "count"}},
    "UpdateExpression": "ADD orders :one",
    "ExpressionAttributeValues": {":one": {"N": "1"}},
}


def retrying(call: Callable[..., Any], **request: Any) -> Any:
    """SDKs give up within seconds, and never retry a cancelled transaction."""
    for attempt in range(ATTEMPTS - 1):
        try:
            return call(**request)
        except (ClientError, HTTPClientError) as error:
            if isinstance(error, ClientError) and not any(code in str(error) for code in RETRYABLE):
                raise
        time.sleep(min(0.05 * 2**attempt, 1))
    return call(**request)


def main() -> None:
    """Create the table unless it exists, and take orders."""
    client = boto3.client("dynamodb", endpoint_url=os.environ.get("AWS_ENDPOINT_URL", "http://127.0.0.1:8000"))
    with suppress(client.exceptions.ResourceInUseException):
        client.create_table(
            TableName="orders",
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        )
    client.get_waiter("table_exists").wait(TableName="orders", WaiterConfig={"Delay": 1})
    while True:
        order = str(uuid.uuid4())
        put = {"TableName": "orders", "Item": {"id": {"S": order}}}
        if "--naive" in sys.argv:
            client.update_item(**COUNT)
            client.put_item(**put)
        else:
            actions = [{"Put": put}, {"Update": COUNT}]
            retrying(client.transact_write_items, TransactItems=actions, ClientRequestToken=order)
            retrying(client.get_item, TableName="orders", Key=put["Item"])
        time.sleep(0.02)


if __name__ == "__main__":
    main()
