"""Follows docs/running/disasters.md with real processes, and compares what the commands print with that page."""

import asyncio
import json
import os
import re
import signal
from pathlib import Path

import pytest

from tests.chaos.harness.deployment import CURRENT, deployed
from tests.chaos.harness.load import create_table
from tests.support.doc_commands import blocks, page
from tests.support.launching import READY, Up, called
from tests.support.waiting import eventually, eventually_async
from trizone.toolkit.client import connect

pytestmark = pytest.mark.timeout(300)

PAGE = "docs/running/disasters.md"
TABLE = {"TableName": "orders"}
SURVIVOR, *LOST_NODES = (f"us-east-1{zone}-1" for zone in "abc")


def step(heading, *options):
    (line,) = blocks(page(PAGE, heading), "sh")
    return called(*line.split()[1:], *options)


def wording(text):
    """Return the text without its counts and spacing, which differ from run to run."""
    return " ".join(re.sub(r"\d+(, \d+)*( \+ its log)?", "0", text).split())


async def follow(heading, config):
    done = await asyncio.to_thread(step, heading, *config)
    assert done.returncode == 0, done.stderr
    (shown,) = blocks(page(PAGE, heading), "text")
    assert wording(done.stdout).endswith(wording(shown)), done.stdout


async def put(client, numbers):
    for number in numbers:
        await client.call("PutItem", TABLE | {"Item": {"id": {"S": str(number)}}})


async def count(client, table="orders"):
    return (await client.call("Scan", {"TableName": table, "ConsistentRead": True}))["Count"]


def status(*target):
    return json.loads(called("status", "--json", *target).stdout)


def is_whole(*target):
    """Return whether the ledger exists, all replicas have their partition's whole log, and all members vote."""
    found = status(*target)
    partitions = found["partitions"]
    return (
        any(not each["table"] for each in partitions)
        and all(each["state"] == "ok" and each["leader"] for each in partitions)
        and all(len({replica["applied"] for replica in each["replicas"]}) == 1 for each in partitions)
        and all(each["role"] in ("leader", "follower") for each in found["auto_admins"])
    )


def becomes_whole(*target):
    eventually(lambda: is_whole(*target), "the cluster is whole", timeout=90, step=0.5)


@pytest.mark.extended
async def test_two_zones_are_lost_with_their_auto_admins(tmp_path):
    async with deployed(CURRENT, tmp_path / "data", "--auto-admins", "3", "--routers", "1") as (region,):
        client, lost = region.client("operator"), [*LOST_NODES, *region.names("autoadmin")[1:]]
        config = "--config", str(region.data / "config" / "router-1.toml")
        await create_table(client, "orders")
        window = {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}}
        await client.call("UpdateContinuousBackups", TABLE | window)
        await put(client, range(20))
        await asyncio.to_thread(becomes_whole, *config)
        await region.stop(SURVIVOR)
        await put(client, range(20, 30))
        assert (await asyncio.to_thread(called, "cluster", "backup", *config)).returncode == 0  # archives them
        region.kill(*lost)
        region.spawn(CURRENT, SURVIVOR)
        await eventually_async(lambda: region.get(SURVIVOR, "/healthz"), "the survivor runs")

        await follow("1. Show the plan", config)
        await follow("2. Recover", config)
        assert await count(client) == 20

        region.spawn(CURRENT, *lost)
        for name in lost:
            assert await region.exit_code(name) == 2, region.log(name)
            assert os.listdir(Path(region.settings[name]["data"], "set-aside-1"))
        await region.start(CURRENT, *lost)
        await asyncio.to_thread(becomes_whole, *config)

        async def kept():
            backups = (await client.call("ListBackups", TABLE | {"BackupType": "SYSTEM"}))["BackupSummaries"]
            return [each["BackupArn"] for each in backups if each["BackupStatus"] == "AVAILABLE"]

        async def is_restored():
            return (await client.call("DescribeTable", {"TableName": "later"}))["Table"]["TableStatus"] == "ACTIVE"

        (backup,) = await eventually_async(kept, "the archive's later state is a backup")
        await client.call("RestoreTableFromBackup", {"TargetTableName": "later", "BackupArn": backup})
        await eventually_async(is_restored, "the later state is restored")
        assert await count(client, "later") == 30
        await client.close()


@pytest.mark.slow
def test_one_disk_and_then_two_are_lost_under_trizone_up_with_tls(tmp_path):
    data = tmp_path / "data"
    target = "--data", str(data)

    def lose_disks(*names):
        def ids():
            return {each["id"] for each in json.loads(called("node", "list", "--json", *target).stdout)}

        before = ids()
        for name in names:
            (data / "nodes" / name).rename(tmp_path / name)
        eventually(lambda: len(ids() - before) == len(names), "empty nodes have joined", timeout=60, step=0.5)

    up = Up("--port", "0", "--routers", "1", "--tls", *target)
    try:
        up.line_with(READY, 120)
        with connect(data).api() as api:
            keys = {
                "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
                "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
            }
            api.call("CreateTable", TABLE | keys | {"BillingMode": "PAY_PER_REQUEST"})
        becomes_whole(*target)
        lose_disks(SURVIVOR)
        becomes_whole(*target)
        refused = step("2. Recover", *target)
        assert (refused.returncode, refused.stdout) == (1, "")

        lose_disks(*LOST_NODES)
        assert "no majority" in called("status", *target).stdout
        done = step("2. Recover", "--json", *target)
        assert done.returncode == 0, done.stderr
        report = json.loads(done.stdout)
        assert (report["state"], [each["name"] for each in report["lost_nodes"]]) == ("ended", LOST_NODES)
        assert {(each["fate"], each["node"]) for each in report["losses"]} == {("survivor", SURVIVOR)}
        becomes_whole(*target)
    finally:
        up.stop(signal.SIGTERM)
