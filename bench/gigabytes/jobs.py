"""Runs a backup, a rebuild or a split to its end. Each is polled at most every `poll_s`, and exits if it fails."""

import sys
from pathlib import Path

from bench.gigabytes.cluster import POLL_S, RunningCluster, wait_until
from bench.gigabytes.usage import files_in
from bench.harness.calls import call
from trizone.cluster.clients.commands import ReadJob, SplitPartition
from trizone.toolkit.client.cluster_client import ClusterClient


def back_up(endpoint: str, table: str, poll_s: float = POLL_S) -> str:
    """Back a table up, and return the backup's ARN."""
    arn: str = call(endpoint, "CreateBackup", {"TableName": table, "BackupName": "bench"})["BackupDetails"]["BackupArn"]

    def state() -> str:
        described = call(endpoint, "DescribeBackup", {"BackupArn": arn})["BackupDescription"]
        return str(described["BackupDetails"]["BackupStatus"])

    wait_until(lambda: state() != "CREATING", "the backup", poll_s)
    if state() != "AVAILABLE":
        sys.exit(f"The backup is {state()}.")
    return arn


def rebuild_follower(cluster: RunningCluster, table: str, poll_s: float = POLL_S) -> None:
    """Empty the disk of the node that leads the fewest of a table's partitions, until it has its replicas again."""
    leaders = [each.leader for each in cluster.partitions() if each.table == table]
    node = min(cluster.nodes, key=lambda each: leaders.count(each.name))
    cluster.lose_disk(node)
    wait_for_first_replica(node)
    wait_until(cluster.catching_up(), "all replicas", poll_s)


def wait_for_first_replica(node: Path) -> None:
    """Wait until an emptied node has begun to rebuild."""
    wait_until(lambda: any(files_in(node / "partitions")), "a rebuild")


def split_largest(client: ClusterClient, table: str, poll_s: float = POLL_S) -> int:
    """Split a table's largest partition, and return the bytes of its items."""
    partitions = [each for each in client.status().partitions if each.table == table]
    largest = max(partitions, key=lambda each: each.size_bytes or 0)
    job_id = client.run(SplitPartition(table, partition=largest.partition))
    wait_until(lambda: not client.run(ReadJob(job_id)).running, "the split", poll_s)
    if (job := client.run(ReadJob(job_id))).state != "COMPLETED":
        sys.exit(f"The split failed: {job.note}")
    return largest.size_bytes or 0
