"""What goes on beside the small requests: jobs on a large table, a bulk load, and large requests."""

import os
import random
import shutil
import sys
import time
import uuid
from collections.abc import Callable
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Any, NamedTuple

import uvloop

from bench.gigabytes.jobs import back_up, split_largest
from bench.harness import load
from bench.harness.calls import call, prepare
from bench.harness.requests import TOKEN, create_table, http_request, item_of, with_new_tokens
from bench.latency import clients, inputs
from trizone.toolkit.client import connect

LARGE, RESTORED, LOADED, BODIES = "large", "restored", "loaded", "bodies"
BUCKET = "bench"
LOAD_CONNECTIONS = 4
PAUSE_S = 1.0
"""Between the answer to a large request and the next one."""
POLL_S = 0.05
POLL_SHARE = 0.02
"""A long job is polled less often, as long as its time is exact to this share."""
DEADLINE_S = 3_600.0


class Stage:
    """A cluster and its tables. Each activity is a method that returns the bytes that it has moved."""

    def __init__(self, endpoint: str, data: Path, files: Path, count: int, seconds: float) -> None:
        """`files` has the `count` items of the large table. `seconds` is the length of activities that are no jobs."""
        self._endpoint, self._data = endpoint, data
        self._count, self._seconds = count, seconds
        self._bytes = count * inputs.ITEM_BYTES
        self._backup_arn = ""
        shutil.copytree(files, data / "archive/buckets" / BUCKET / "input", copy_function=os.link)
        for table in (clients.TABLE, LOADED, BODIES):
            prepare(endpoint, table)

    def calm(self) -> int:
        time.sleep(self._seconds)
        return 0

    def import_table(self) -> int:
        source = {"S3Bucket": BUCKET, "S3KeyPrefix": "input/"}
        started = self._call(
            "ImportTable",
            ClientToken=str(uuid.uuid4()),
            S3BucketSource=source,
            InputFormat="DYNAMODB_JSON",
            TableCreationParameters=create_table(LARGE),
        )
        arn = started["ImportTableDescription"]["ImportArn"]
        done = _polled(lambda: self._call("DescribeImport", ImportArn=arn)["ImportTableDescription"], "ImportStatus")
        return self._checked(done, "ImportedItemCount")

    def backup(self) -> int:
        self._backup_arn = back_up(self._endpoint, LARGE, POLL_S)
        return self._bytes

    def restore(self) -> int:
        self._call("RestoreTableFromBackup", TargetTableName=RESTORED, BackupArn=self._backup_arn)
        return self._checked(_polled(partial(self._table, RESTORED), "TableStatus"), "ItemCount")

    def export(self) -> int:
        started = self._call("ExportTableToPointInTime", TableArn=self._table(LARGE)["TableArn"], S3Bucket=BUCKET)
        arn = started["ExportDescription"]["ExportArn"]
        done = _polled(lambda: self._call("DescribeExport", ExportArn=arn)["ExportDescription"], "ExportStatus")
        return self._checked(done, "ItemCount")

    def split(self) -> int:
        return split_largest(connect(self._data), LARGE, POLL_S)

    def index(self) -> int:
        index = {
            "IndexName": "owners",
            "KeySchema": [{"AttributeName": "owner", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }
        self._call(
            "UpdateTable",
            TableName=LARGE,
            AttributeDefinitions=[{"AttributeName": "owner", "AttributeType": "S"}],
            GlobalSecondaryIndexUpdates=[{"Create": index}],
        )
        done = _polled(lambda: self._table(LARGE)["GlobalSecondaryIndexes"][0], "IndexStatus")
        return self._checked(done, "ItemCount")

    def bulk_load(self) -> int:
        """Put batches of new items into another table, as fast as it takes them."""
        dice = random.Random(1)
        items = [item_of(0, dice.randbytes) for _ in range(inputs.BATCH_ITEMS)]
        items = [item | {"pk": {"S": f"{number} {TOKEN}"}} for number, item in enumerate(items)]
        request = http_request(self._endpoint, "BatchWriteItem", inputs.batch_of(LOADED, items))
        requests = (request.replace(TOKEN.encode(), token) for token in with_new_tokens(cycle([TOKEN.encode()])))
        return len(request) * self._sent(load.for_seconds(requests, self._seconds), LOAD_CONNECTIONS)

    def batches(self, value: dict[str, Any]) -> int:
        return self._repeated("BatchWriteItem", inputs.batch_of(BODIES, inputs.large_items(value)))

    def transactions(self, value: dict[str, Any]) -> int:
        puts = [{"Put": {"TableName": BODIES, "Item": item}} for item in inputs.large_items(value)]
        return self._repeated("TransactWriteItems", {"TransactItems": puts})

    def batch_gets(self) -> int:
        """Read the items of the last large batch."""
        keys = [{"pk": item["pk"], "sk": item["sk"]} for item in inputs.large_items({})]
        self._repeated("BatchGetItem", {"RequestItems": {BODIES: {"Keys": keys}}})
        return 0

    def _repeated(self, operation: str, body: dict[str, Any]) -> int:
        request, sent = http_request(self._endpoint, operation, body), 0
        end = time.monotonic() + self._seconds
        while time.monotonic() < end:
            sent += self._sent(load.all_of([request]), 1)
            time.sleep(min(PAUSE_S, self._seconds))
        return sent * len(request)

    def _sent(self, next_request: Callable[[], bytes | None], connections: int) -> int:
        """Send the requests, and return their number. Exit if one fails."""
        measured = uvloop.run(load.run(self._endpoint, next_request, connections))
        if measured.errors:
            sys.exit(f"{measured.errors} batches or transactions failed.")
        return len(measured.latencies)

    def _checked(self, description: dict[str, Any], count: str) -> int:
        """Return the table's bytes. Exit unless the job has counted all items."""
        if description[count] != self._count:
            sys.exit(f"A job ended with other than {self._count} items: {description}")
        return self._bytes

    def _table(self, name: str) -> Any:
        return self._call("DescribeTable", TableName=name)["Table"]

    def _call(self, operation: str, **body: Any) -> dict[str, Any]:
        return call(self._endpoint, operation, body)


def _polled(describe: Callable[[], dict[str, Any]], status: str) -> dict[str, Any]:
    """Return a job's description once it has succeeded. Exit if it fails."""
    began = time.monotonic()
    while (description := describe())[status] in ("CREATING", "IN_PROGRESS"):
        _pause(began)
    if description[status] not in ("ACTIVE", "AVAILABLE", "COMPLETED"):
        sys.exit(f"A job failed: {description}")
    return description


def _pause(began: float) -> None:
    waited = time.monotonic() - began
    if waited > DEADLINE_S:
        sys.exit(f"A job has not ended within {DEADLINE_S:.0f} s.")
    time.sleep(max(POLL_S, POLL_SHARE * waited))


class Activity(NamedTuple):
    """`needs` are earlier activities, which run even if they are not measured. A job's length depends on the table."""

    run: Callable[[Stage], int]
    needs: tuple[str, ...] = ()
    is_job: bool = False


ACTIVITIES = {
    "calm": Activity(Stage.calm),
    "import": Activity(Stage.import_table, is_job=True),
    "backup": Activity(Stage.backup, ("import",), is_job=True),
    "restore": Activity(Stage.restore, ("import", "backup"), is_job=True),
    "export": Activity(Stage.export, ("import",), is_job=True),
    "split": Activity(Stage.split, ("import",), is_job=True),
    "index": Activity(Stage.index, ("import",), is_job=True),
    "load": Activity(Stage.bulk_load),
    "batch-3mb": Activity(partial(Stage.batches, value=inputs.DOCUMENTS)),
    "batch-16mb": Activity(partial(Stage.batches, value=inputs.NUMBERS)),
    "transaction-3mb": Activity(partial(Stage.transactions, value=inputs.DOCUMENTS)),
    "batch-text": Activity(partial(Stage.batches, value=inputs.TEXT)),
    "batch-get": Activity(Stage.batch_gets, ("batch-text",)),
}
"""In the order in which they run."""
