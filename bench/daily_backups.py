"""What the backup of a table with point-in-time recovery costs, the first time and after 1 % of it has changed.

python -m bench.daily_backups [--megabytes N] [--source FOLDER]
"""

import argparse
import random
import time
from collections.abc import Sequence
from pathlib import Path

from bench.harness.requests import create_table, item_of
from bench.harness.server import cpu_seconds, settle, started_cluster
from trizone.toolkit.client import connect
from trizone.toolkit.client.router_client import RouterClient

TABLE = "daily"
BATCH_ITEMS = 25
CHANGED_SHARE = 0.01
POLL_INTERVAL_S = 0.1


def main() -> None:
    """Print one line for each backup."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=float, default=1000, help="of random items of 1 KB")
    parser.add_argument("--source", type=Path, help="another checkout to measure")
    options = parser.parse_args()
    count, dice = round(options.megabytes * 1000), random.Random(1)
    with started_cluster([], options.source) as (_, pids, data), connect(data).api() as client:
        client.call("CreateTable", **create_table(TABLE))
        _put(client, range(count), dice)
        enabled = {"PointInTimeRecoveryEnabled": True}
        client.call("UpdateContinuousBackups", TableName=TABLE, PointInTimeRecoverySpecification=enabled)
        _await_window(client)
        _back_up(client, pids, "first")
        _put(client, dice.sample(range(count), round(count * CHANGED_SHARE)), dice)
        _back_up(client, pids, "second")


def _put(client: RouterClient, numbers: Sequence[int], dice: random.Random) -> None:
    for first in range(0, len(numbers), BATCH_ITEMS):
        puts = [
            {"PutRequest": {"Item": item_of(each, dice.randbytes)}} for each in numbers[first : first + BATCH_ITEMS]
        ]
        left = {TABLE: puts}
        while left:
            left = client.call("BatchWriteItem", RequestItems=left).get("UnprocessedItems", {})


def _await_window(client: RouterClient) -> None:
    """Wait until the table's snapshot is in the archive, so that the first backup only reads it back."""
    while "LatestRestorableDateTime" not in str(client.call("DescribeContinuousBackups", TableName=TABLE)):
        time.sleep(POLL_INTERVAL_S)


def _back_up(client: RouterClient, pids: list[int], name: str) -> None:
    """Print the time, and what auto-admin has used. The nodes take no part, but may still be busy with the load."""
    (admin,) = (pid for pid in pids if b"\0autoadmin\0" in Path(f"/proc/{pid}/cmdline").read_bytes())
    settle([admin])
    began, cpu, read = time.monotonic(), cpu_seconds([admin]), _read_bytes(admin)
    arn = client.call("CreateBackup", TableName=TABLE, BackupName=name)["BackupDetails"]["BackupArn"]
    while "AVAILABLE" not in str(client.call("DescribeBackup", BackupArn=arn)):
        time.sleep(POLL_INTERVAL_S)
    seconds, cpu, read = time.monotonic() - began, cpu_seconds([admin]) - cpu, _read_bytes(admin) - read
    print(f"{name} backup: {seconds:.1f} s, {cpu:.2f} s of CPU, {read / 1e6:.1f} MB read", flush=True)


def _read_bytes(pid: int) -> int:
    """Return what the process has read from files, the archive's among them (proc(5))."""
    return int(Path(f"/proc/{pid}/io").read_text().split()[1])


if __name__ == "__main__":
    main()
