"""The same orders go to a table keyed by date and to one keyed by order id. Only the first is throttled.

    python -m examples.hot_partition

It starts its own cluster. A partition accepts 25 write units a second instead of 1,000, so a light load is enough.
"""

import time
from collections import Counter
from typing import Any

from botocore.config import Config

from trizone import Cluster

ORDERS, ORDERS_PER_SECOND, UNITS_PER_ORDER = 60, 10, 5
KEYS = {"by-date": ("date", "order"), "by-order": ("order", "date")}


def create(client: Any, name: str) -> None:
    """An on-demand table with the partition key and sort key of `KEYS`."""
    client.create_table(
        TableName=name,
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": key, "AttributeType": "S"} for key in KEYS[name]],
        KeySchema=[
            {"AttributeName": key, "KeyType": kind} for key, kind in zip(KEYS[name], ("HASH", "RANGE"), strict=True)
        ],
    )


def write_orders(client: Any) -> dict[str, Counter[str]]:
    """Write each order to both tables, and count the throttles by table and reason."""
    throttles = {name: Counter[str]() for name in KEYS}
    for number in range(ORDERS):
        next_at = time.monotonic() + 1 / ORDERS_PER_SECOND
        item = {
            "date": {"S": "2026-11-27"},
            "order": {"S": f"{number:06}"},
            "lines": {"S": "x" * 1000 * UNITS_PER_ORDER},
        }
        for name in KEYS:
            try:
                client.put_item(TableName=name, Item=item)
            except client.exceptions.ThrottlingException as error:
                throttles[name][error.response["throttlingReasons"][0]["reason"]] += 1
        time.sleep(max(0.0, next_at - time.monotonic()))
    return throttles


def main() -> None:
    """Print the throttles of each table."""
    with Cluster(settings={"throttling": "dynamodb", "partition_write_units": 25}) as cluster:
        client = cluster.client(config=Config(retries={"total_max_attempts": 1}))
        for name in KEYS:
            create(client, name)
        for name, reasons in write_orders(client).items():
            print(f"{name:<8}  {reasons.total():3} of {ORDERS} writes throttled", *reasons, sep="  ")


if __name__ == "__main__":
    main()
