"""The jobs: walks over cold data, each on a cluster that has just started.

A job is a generator of the number of items that it has done so far, or of 0 while that is unknown.
"""

import shutil
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

import orjson

from bench.harness.calls import call, call_raw
from bench.harness.server import settle
from bench.servers.cluster import ENDPOINT, NODES, ServerCluster
from bench.servers.tables import INDEXED, INDEXED_MEMBERS, LARGE, Body
from trizone.cluster.clients.commands import ReadJob, SplitPartition

type Progress = Iterator[float]
RESTORED = "restored"
REBUILT = NODES[-1]
POLL_S = 0.5


def _scrub(cluster: ServerCluster, _: int) -> Progress:
    replicas, rows_before = sum(cluster.metric("replicas")), sum(cluster.metric("scrub_rows_checked_total"))
    while True:
        is_done = sum(cluster.metric("scrub_replicas_checked_total")) >= replicas
        yield sum(cluster.metric("scrub_rows_checked_total")) - rows_before
        if is_done:
            return
        time.sleep(POLL_S)


def _remove_state(cluster: ServerCluster, _: Mapping[str, object]) -> None:
    """Leave one node only its trimmed log, so that it must fetch its replicas from their leaders."""
    shutil.rmtree(cluster.folder / REBUILT / "data/partitions")
    shutil.rmtree(cluster.folder / REBUILT / "data/snapshots", ignore_errors=True)  # of releases up to 0.7.0


def _start_rebuilt(cluster: ServerCluster, memory_mib: int) -> None:
    """Start the emptied node, and return when it has read its log and begins to fetch."""
    cluster.start_late(memory_mib)
    while "needs a snapshot from its leader" not in cluster.log(REBUILT):
        cluster.require_alive()
        time.sleep(0.01)


def _rebuild(cluster: ServerCluster, count: int) -> Progress:
    """Wait until the node has all items, and then until it has applied what the others had applied by then."""
    of_table = f'{{(?:index="",)?[^}}]*table="{LARGE}"}}'
    while (items := sum(cluster.metric(f"replica_items{of_table}", REBUILT))) < count:
        yield items
        time.sleep(POLL_S / 2)
    positions = partial(cluster.metric, f"replica_applied_position{of_table}")
    reached = sum(positions(NODES[0]))
    while sum(positions(REBUILT)) < reached:
        yield count
        time.sleep(POLL_S / 2)
    yield count


def _backup(_: ServerCluster, count: int) -> Progress:
    arn = _call("CreateBackup", TableName=LARGE, BackupName="cold")["BackupDetails"]["BackupArn"]

    def status() -> Any:
        return _call("DescribeBackup", BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"]

    yield from _waiting(lambda: status() != "CREATING", POLL_S / 5)
    if status() != "AVAILABLE":
        sys.exit("The backup failed.")
    yield count


def _split(cluster: ServerCluster, _: int) -> Progress:
    client = cluster.client
    partition = next(each for each in client.status().partitions if each.table == LARGE)
    reading = ReadJob(client.run(SplitPartition(LARGE, partition=partition.partition)))
    yield from _waiting(lambda: not client.run(reading).running)
    if (job := client.run(reading)).state != "COMPLETED":
        sys.exit(f"The split failed: {job.note}")

    def serving_children() -> int:
        return sum(each.parent == partition.partition and bool(each.leader) for each in client.status().partitions)

    yield from _waiting(lambda: serving_children() == 2)  # the job ends before the nodes hear of the children
    yield partition.items or 0


def _new_index(_: ServerCluster, count: int) -> Progress:
    _call(
        "UpdateTable",
        TableName=LARGE,
        AttributeDefinitions=[{"AttributeName": "buyer", "AttributeType": "S"}],
        GlobalSecondaryIndexUpdates=[{"Create": INDEXED_MEMBERS["GlobalSecondaryIndexes"][0]}],
    )
    while (index := _table(LARGE)["GlobalSecondaryIndexes"][0])["IndexStatus"] != "ACTIVE":
        yield index["ItemCount"]
        time.sleep(POLL_S)
    yield count


def _restore(cluster: ServerCluster, settings: Mapping[str, object]) -> None:
    """Restore a backup of the large table, which writes its stores in key order."""
    with cluster.running(settings):
        list(_backup(cluster, 0))
        (backup,) = _call("ListBackups")["BackupSummaries"]
        _call("RestoreTableFromBackup", TargetTableName=RESTORED, BackupArn=backup["BackupArn"])
        cluster.wait_until(lambda: _table(RESTORED)["TableStatus"] == "ACTIVE", "the restore")
        settle(cluster.node_pids)
        cluster.stop()


def _scan_restored(_: ServerCluster, count: int) -> Progress:
    page = _call("Scan", TableName=RESTORED, Select="COUNT")
    found = page["Count"]
    while start := page.get("LastEvaluatedKey"):
        yield found
        page = _call("Scan", TableName=RESTORED, Select="COUNT", ExclusiveStartKey=start)
        found += page["Count"]
    if found != count:
        sys.exit(f"The restored table has {found} items instead of {count}.")
    yield found


def _read_stream(_: ServerCluster, count: int) -> Progress:
    """Read the shards in turns, from their start."""
    arn = _table(INDEXED)["LatestStreamArn"]
    iterators: deque[str] = deque()
    for shard in _streams("DescribeStream", StreamArn=arn)["StreamDescription"]["Shards"]:
        start = _streams("GetShardIterator", StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
        iterators.append(start["ShardIterator"])
    found = 0
    while found < count:
        page = _streams("GetRecords", ShardIterator=iterators.popleft())
        if following := page.get("NextShardIterator"):
            iterators.append(following)
        found += len(page["Records"])
        yield found


def _expiry(cluster: ServerCluster, count: int) -> Progress:
    while left := sum(cluster.metric(f'replica_items{{index="",[^}}]*table="{INDEXED}"}}')) / len(NODES):
        yield count - left
        time.sleep(POLL_S)
    yield count


def _waiting(is_done: Callable[[], bool], poll_s: float = POLL_S) -> Progress:
    while not is_done():
        yield 0
        time.sleep(poll_s)


def _table(name: str) -> Any:
    return _call("DescribeTable", TableName=name)["Table"]


def _call(operation: str, **body: object) -> Body:
    return call(ENDPOINT, operation, body)


def _streams(operation: str, **body: object) -> Any:
    return orjson.loads(call_raw(ENDPOINT, operation, body, "DynamoDBStreams"))


class ServerJob(NamedTuple):
    """`run` gets the number of the table's items. `prepare` gets the stopped cluster, and the settings to change.

    `upkeep` names the settings that return to their defaults. Such a job begins by itself when the nodes start.
    Its counts then include the start, unless it can tell what it has done since, and `counts_start` is False.
    The node `late` is started by `begin`, which gets its memory, and returns when the measurement is to begin.
    """

    run: Callable[[ServerCluster, int], Progress]
    table: str = LARGE
    upkeep: tuple[str, ...] = ()
    prepare: Callable[[ServerCluster, dict[str, object]], None] | None = None
    late: str = ""
    begin: Callable[[ServerCluster, int], None] | None = None
    counts_start: bool = True


JOBS = {
    "scrub": ServerJob(_scrub, upkeep=("scrub_bytes_per_second",), counts_start=False),
    "rebuild": ServerJob(_rebuild, prepare=_remove_state, late=REBUILT, begin=_start_rebuilt),
    "backup": ServerJob(_backup),
    "split": ServerJob(_split),
    "new-index": ServerJob(_new_index),
    "restored-scan": ServerJob(_scan_restored, prepare=_restore),
    "stream": ServerJob(_read_stream, INDEXED),
    "expiry": ServerJob(_expiry, INDEXED, upkeep=("ttl_sweep_interval",)),
}
