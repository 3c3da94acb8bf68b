"""What a table does beside its items: indexes, streams, expiry, vectors, backups and exports."""

import time
from functools import partial
from typing import Any

from bench.harness.calls import call
from bench.width.cases import items
from bench.width.clusters import CaseError, global_index, string_attributes, wait_until, with_global_indexes
from bench.width.shapes import Item, Shape, Shapes, key, number, text
from bench.width.trial import Case, Trial

STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}
STREAMS_SERVICE = "DynamoDBStreams"
DIMENSIONS = 384
_VECTOR_INDEX = {
    "IndexName": "similar",
    "VectorAttribute": {"AttributeName": "content"},
    "Dimensions": DIMENSIONS,
    "DistanceFunction": "COSINE",
    "Projection": {"ProjectionType": "ALL"},
}


def _put_indexed(trial: Trial, indexes: int, content: Item) -> None:
    """Send puts that move their item in every index."""
    names = [f"group{position}" for position in range(indexes)]
    create = partial(trial.cluster.new_table, **with_global_indexes(*names))
    table = trial.cluster.kept_table(f"{indexes} indexes", create)

    def body_of(serial: int) -> dict[str, Any]:
        groups = {name: text(f"{name} {serial}") for name in names}
        return {"TableName": table, "Item": key(serial % 200) | content | groups}

    trial.send("PutItem", body_of)


def _put_with_indexes(trial: Trial) -> None:
    _put_indexed(trial, trial.size, trial.shapes.record())


def _put_with_one_index(trial: Trial, shape: Shape) -> None:
    _put_indexed(trial, 1, shape(trial.shapes, trial.size))


def _put_with_stream(trial: Trial) -> None:
    table = trial.cluster.kept_table("stream", partial(trial.cluster.new_table, **STREAM))
    items.put(trial, Shapes.attributes, table)


def _get_records(trial: Trial) -> None:
    """Read `size` records of one shard, of which half have an old image."""
    changes = (
        key("one", position % max(25, trial.size // 2)) | trial.shapes.record() for position in range(trial.size)
    )
    table = trial.cluster.kept_table(f"{trial.size} changes", partial(trial.cluster.new_table, changes, **STREAM))
    ask = partial(call, trial.cluster.endpoint, service=STREAMS_SERVICE)
    stream = {"StreamArn": trial.cluster.describe(table)["LatestStreamArn"]}
    for shard in ask("DescribeStream", stream)["StreamDescription"]["Shards"]:
        request = ask("GetShardIterator", stream | {"ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"})
        if ask("GetRecords", request | {"Limit": 1})["Records"]:
            break
    else:
        raise CaseError("The stream is empty.")
    trial.send("GetRecords", lambda _: request, service=STREAMS_SERVICE)


def _expire(trial: Trial) -> None:
    past = {"expires": number(int(time.time()) - 60)}
    table = trial.cluster.new_table(key(position) | past for position in range(trial.size))
    scan = partial(trial.cluster.call, "Scan", TableName=table, Limit=1, ConsistentRead=True)
    with trial.measuring(trial.size):
        enabled = {"Enabled": True, "AttributeName": "expires"}
        trial.cluster.call("UpdateTimeToLive", TableName=table, TimeToLiveSpecification=enabled)
        wait_until(lambda: not scan()["Count"], "the expiry")


def _vector_table(trial: Trial, count: int, dimensions: int) -> str:
    vectors = (key(position) | trial.shapes.numbers(dimensions) for position in range(count))
    create = partial(trial.cluster.new_table, vectors, VectorIndexes=[_VECTOR_INDEX | {"Dimensions": dimensions}])
    return trial.cluster.kept_table(f"{count} vectors of {dimensions}", create)


def _put_vector(trial: Trial) -> None:
    """Replace vectors of `size` dimensions."""
    table = _vector_table(trial, 0, trial.size)
    vectors = [trial.shapes.numbers(trial.size) for _ in range(items.KEYS + 1)]
    trial.send(
        "PutItem",
        lambda serial: {"TableName": table, "Item": key(serial % items.KEYS) | vectors[serial % len(vectors)]},
    )


def _search_vectors(trial: Trial) -> None:
    """Search among `size` vectors."""
    vector = trial.shapes.numbers(DIMENSIONS)["content"]["L"]
    table = _vector_table(trial, trial.size, DIMENSIONS)
    request = {"TableName": table, "IndexName": "similar", "TopK": 10, "SearchVector": vector}
    trial.send("SearchVectors", lambda _: request)


def filled_table(trial: Trial) -> str:
    """Return a new table of `size` records."""
    return trial.cluster.new_table(key(position) | trial.shapes.record() for position in range(trial.size))


def _build_index(trial: Trial) -> None:
    cluster, table = trial.cluster, filled_table(trial)
    updates = [{"Create": global_index("email")}]
    with trial.measuring(trial.size):
        attributes = string_attributes("email")
        cluster.call(
            "UpdateTable", TableName=table, AttributeDefinitions=attributes, GlobalSecondaryIndexUpdates=updates
        )
        wait_until(lambda: cluster.describe(table)["GlobalSecondaryIndexes"][0]["IndexStatus"] == "ACTIVE", "the index")


def _backed_up(trial: Trial, table: str) -> str:
    """Make a backup, and return its ARN."""
    started = trial.cluster.call("CreateBackup", TableName=table, BackupName=trial.cluster.new_name())
    arn: str = started["BackupDetails"]["BackupArn"]
    describe = partial(trial.cluster.call, "DescribeBackup", BackupArn=arn)
    wait_until(lambda: describe()["BackupDescription"]["BackupDetails"]["BackupStatus"] == "AVAILABLE", "the backup")
    return arn


def _back_up(trial: Trial) -> None:
    table = filled_table(trial)
    with trial.measuring(trial.size):
        _backed_up(trial, table)


def _restore(trial: Trial) -> None:
    arn, target = _backed_up(trial, filled_table(trial)), trial.cluster.new_name()
    with trial.measuring(trial.size):
        trial.cluster.call("RestoreTableFromBackup", TargetTableName=target, BackupArn=arn)
        wait_until(lambda: trial.cluster.describe(target)["TableStatus"] == "ACTIVE", "the restore")


def _export(trial: Trial) -> None:
    name, recovery = filled_table(trial), {"PointInTimeRecoveryEnabled": True}
    trial.cluster.call("UpdateContinuousBackups", TableName=name, PointInTimeRecoverySpecification=recovery)
    table = trial.cluster.describe(name)["TableArn"]
    (trial.cluster.data / "archive/buckets/bench").mkdir(parents=True, exist_ok=True)
    with trial.measuring(trial.size):
        started = trial.cluster.call("ExportTableToPointInTime", TableArn=table, S3Bucket="bench")
        describe = partial(trial.cluster.call, "DescribeExport", ExportArn=started["ExportDescription"]["ExportArn"])
        wait_until(lambda: describe()["ExportDescription"]["ExportStatus"] != "IN_PROGRESS", "the export")
    if failure := describe()["ExportDescription"].get("FailureMessage"):
        raise CaseError(failure)


CASES = [
    Case("index-put", _put_with_indexes, 1),
    Case("index-put-maps", partial(_put_with_one_index, shape=Shapes.maps), 200),
    Case("index-build", _build_index, 1_000, unit="item"),
    Case("stream-put", _put_with_stream, 10),
    Case("stream-get-records", _get_records, 100, "get"),
    Case("expiry", _expire, 1_000, unit="item"),
    Case("vector-put", _put_vector, 150),
    Case("vector-search", _search_vectors, 100, "get"),
    Case("backup", _back_up, 1_000, unit="item"),
    Case("restore", _restore, 1_000, unit="item"),
    Case("export", _export, 1_000, "get", unit="item"),
]
