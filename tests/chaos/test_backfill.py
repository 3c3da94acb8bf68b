"""A backfill runs beside a client that updates and deletes, while it and a node are killed and a partition splits."""

import asyncio
import json
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import boto3
import pytest

from tests.chaos.harness.real_cluster import RealCluster, running_cluster
from tests.support.launching import finished, trizone_command
from tests.support.samples.backfills import CENTS, numbers_in, priced_table
from tests.support.throttled import error_of
from tests.support.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]
ITEMS, CLIENTS, SEED = 6_000, 3, 4_701
UNGUARDED = """
import sys
from trizone.__main__ import main
from trizone.data_tools.backfill import changes, paced_table

guarded = changes._request

def unguarded(*arguments):
    request = guarded(*arguments)
    condition = request["ConditionExpression"]
    return request | {"ConditionExpression": f"attribute_exists(#k) OR attribute_not_exists(#k) OR {condition}"}

changes._request = unguarded
paced_table.statement_of = lambda *_: None  # a statement cannot lose all of its condition
sys.exit(main())
"""


async def test_no_update_is_lost_and_each_item_is_converted_once(tmp_path: Path) -> None:
    async with running_cluster(tmp_path / "data") as cluster:
        expected, found = await asyncio.to_thread(backfilled, cluster, tmp_path, trizone_command())
    assert found == expected


async def test_without_the_condition_updates_are_lost_and_items_return(tmp_path: Path) -> None:
    async with running_cluster(tmp_path / "data") as cluster:
        expected, found = await asyncio.to_thread(backfilled, cluster, tmp_path, [sys.executable, "-c", UNGUARDED])
    assert found.keys() - expected.keys()
    assert any(found[id_] < cents for id_, cents in expected.items())


def backfilled(cluster: RealCluster, folder: Path, program: list[str]) -> tuple[dict[int, int], dict[int, int]]:
    """The prices in cents that the items should have, and those that they have."""
    client = boto3.client(
        "dynamodb", "us-east-1", endpoint_url=cluster.endpoint, aws_access_key_id="a", aws_secret_access_key="a"
    )
    table, checkpoint, done = priced_table(client, ITEMS), folder / "checkpoint.json", threading.Event()
    prices = {each: each + 1 for each in range(ITEMS)}
    (folder / "cents.py").write_text(CENTS)
    command = [*program, "table", "backfill", table, "--transform", f"{folder}/cents.py:convert", "--overwrite"]
    command += ["--checkpoint", str(checkpoint), "--data", str(cluster.data)]

    def scanned() -> int:
        return sum(json.loads(checkpoint.read_text())["checkpoint"]["counts"].values()) if checkpoint.exists() else 0

    def advances() -> None:
        before = scanned()
        eventually(lambda: scanned() >= before + 200, timeout=60)

    def kill_leader() -> None:
        cluster.kill(next(each.leader for each in asyncio.run(cluster.partitions()) if each.leader))

    def split() -> None:
        ended = finished("partition", "split", table, "--data", str(cluster.data), timeout=90)
        assert ended.returncode == 0, ended.stderr

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(application, client, table, prices, each, done) for each in range(CLIENTS)]
        try:
            for failure in (lambda: None, split, kill_leader):
                with subprocess.Popen([*command, "--write-units", "100"]) as process:
                    try:
                        advances()
                        failure()
                        advances()
                        assert process.poll() is None
                    finally:
                        process.kill()
            assert subprocess.run([*command, "--write-units", "500"], timeout=120, check=False).returncode == 0
        finally:
            done.set()
        assert all(each.result() > 50 for each in clients)
    return {id_: 100 * price for id_, price in prices.items()}, numbers_in(client, table)


def application(client, table: str, prices: dict[int, int], number: int, done: threading.Event) -> int:
    """Deletes its own items, or raises their prices in the form that they have. Returns the number of its writes."""
    print(f"seed {SEED + number}")
    dice, own, writes = Random(SEED + number), list(range(number, ITEMS, CLIENTS)), 0
    while not done.wait(0.002):
        id_ = dice.choice(own)
        item, writes = {"TableName": table, "Key": {"id": {"N": str(id_)}}}, writes + 1
        if dice.random() < 0.3 and len(own) > ITEMS // CLIENTS // 2:
            client.delete_item(**item)
            own.remove(id_)
            del prices[id_]
            continue
        prices[id_] += 1
        for condition, factor in (("attribute_not_exists(version)", 1), ("attribute_exists(version)", 100)):
            # It adds, so that a lost update stays lost. `stamp` makes a retry harmless.
            values = {":more": {"N": str(factor)}, ":stamp": {"N": str(writes)}}
            error = error_of(
                client.update_item,
                **item,
                UpdateExpression="ADD price :more SET stamp = :stamp",
                ConditionExpression=f"{condition} AND NOT stamp = :stamp",
                ExpressionAttributeValues=values,
            )
            assert not error or error["Error"]["Code"] == "ConditionalCheckFailedException"
    return writes
