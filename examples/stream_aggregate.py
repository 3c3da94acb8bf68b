"""A stream consumer that maintains each customer's order total.

    python examples/stream_aggregate.py http://127.0.0.1:8000

Several writers place, change and cancel orders while a reader sums the stream. The reader is periodically replaced by
one that resumes from its checkpoints. The final sums must match the table; otherwise the exit code is 1. The table is
deleted at the end.

StreamReader keeps the rules of the Kinesis Client Library: shards are found by DescribeStream, a shard is read only
when its parent is finished, and a checkpoint is the sequence number of the last record that is in the aggregate.
"""

import argparse
import random
import sys
import time
import uuid
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

import boto3
from botocore import xform_name

from trizone.streams import StreamReader

WRITERS = 4
CHANGES_PER_WRITER = 60
CUSTOMERS = ("ada", "grace", "edsger")
RECORDS_PER_READER = 20
PAUSE_SECONDS = 0.05


def connect(service: str, endpoint: str) -> Any:
    """A boto3 client. Any credentials will do while the cluster does not check them."""
    return boto3.client(
        service,
        endpoint_url=endpoint,
        region_name="us-east-1",
        aws_access_key_id="any",
        aws_secret_access_key="any",
    )


@dataclass
class Totals:
    """The aggregate and its checkpoints. A real application would write both in one transaction."""

    by_customer: Counter[str] = field(default_factory=Counter)
    checkpoints: dict[str, str] = field(default_factory=dict)
    """By shard: the sequence number of the last record in it, or "finished"."""
    records: int = 0

    def take(self, shard: str, record: dict[str, Any]) -> None:
        """Apply a record: subtract the old order and add the new one."""
        change = record["dynamodb"]
        for image, sign in ((change.get("OldImage"), -1), (change.get("NewImage"), 1)):
            if image is not None:
                self.by_customer[image["customer"]["S"]] += sign * int(image["amount"]["N"])
        self.checkpoints[shard] = change["SequenceNumber"]
        self.records += 1


class Reader:
    """Follows all shards of a stream, starting at the previous reader's checkpoints."""

    def __init__(self, streams: Any, arn: str, totals: Totals) -> None:
        self._totals = totals
        self._stream = StreamReader(
            lambda operation, request: getattr(streams, xform_name(operation))(**request), arn, totals.checkpoints
        )

    def read(self) -> int:
        """Read from every eligible shard. Returns the number of records."""
        before = self._totals.records
        for shard, record in self._stream.read():
            self._totals.take(shard, record)
        return self._totals.records - before


def create_table(dynamodb: Any) -> tuple[str, str]:
    """A table of orders with a stream; its name, and the stream's ARN."""
    name = f"orders-{uuid.uuid4()}"
    made = dynamodb.create_table(
        TableName=name,
        AttributeDefinitions=[{"AttributeName": "order", "AttributeType": "S"}],
        KeySchema=[{"AttributeName": "order", "KeyType": "HASH"}],
        BillingMode="PAY_PER_REQUEST",
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
    )
    dynamodb.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 1})
    arn: str = made["TableDescription"]["LatestStreamArn"]
    return name, arn


def trade(dynamodb: Any, table: str, seed: int) -> None:
    """Place, change and cancel orders. The writers contend for the same ones."""
    dice = random.Random(seed)
    for _ in range(CHANGES_PER_WRITER):
        key = {"order": {"S": str(dice.randrange(20))}}
        if dice.random() < 0.25:
            dynamodb.delete_item(TableName=table, Key=key)
        else:
            order = {"customer": {"S": dice.choice(CUSTOMERS)}, "amount": {"N": str(dice.randrange(1, 100))}}
            dynamodb.put_item(TableName=table, Item={**key, **order})


def totals_of(dynamodb: Any, table: str) -> Counter[str]:
    """The totals computed from the table itself."""
    found: Counter[str] = Counter()
    for page in dynamodb.get_paginator("scan").paginate(TableName=table, ConsistentRead=True):
        for order in page["Items"]:
            found[order["customer"]["S"]] += int(order["amount"]["N"])
    return found


def run(endpoint: str, while_it_runs: Callable[[], None] = lambda: None) -> Totals:
    """The whole example; ends the program if the aggregate is wrong. `while_it_runs` is called now and then."""
    dynamodb, streams = connect("dynamodb", endpoint), connect("dynamodbstreams", endpoint)
    table, arn = create_table(dynamodb)
    print(f"{WRITERS} writers, {WRITERS * CHANGES_PER_WRITER} changes, read from {arn}")
    totals = Totals()
    reader, next_change = Reader(streams, arn, totals), RECORDS_PER_READER
    with ThreadPoolExecutor(WRITERS) as writers:
        trading = [writers.submit(trade, dynamodb, table, seed) for seed in range(WRITERS)]
        while not all(writer.done() for writer in trading):
            reader.read()
            while_it_runs()
            if totals.records >= next_change:
                reader = Reader(streams, arn, totals)  # a new reader resumes from the checkpoints
                next_change += RECORDS_PER_READER
            time.sleep(PAUSE_SECONDS)
        for writer in trading:
            writer.result()
    while reader.read():
        pass
    expected = totals_of(dynamodb, table)
    dynamodb.delete_table(TableName=table)
    for customer in CUSTOMERS:
        print(f"   {customer:8} {totals.by_customer[customer]:6}   in the table {expected[customer]:6}")
    if +totals.by_customer != +expected:
        sys.exit("WRONG: the aggregate is not what the table says")
    print(f"   ok  {totals.records} records, every change once")
    return totals


def main() -> None:
    """Run against the endpoint on the command line."""
    parser = argparse.ArgumentParser(description="Keep an aggregate of a table by its stream.")
    parser.add_argument("endpoint", help="such as http://127.0.0.1:8000")
    run(parser.parse_args().endpoint)


if __name__ == "__main__":
    main()
