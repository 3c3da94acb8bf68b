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
from tests.support.doc_output import assert_shown
from tests.support.launching import READY, Up, called
from tests.support.waiting import eventually, eventually_async
from trizone.cluster.partner_file import PartnerFile
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.toolkit.client import connect

pytestmark = pytest.mark.timeout(300)

PAGE = "docs/running/disasters.md"
TABLE = {"TableName": "orders"}
SURVIVOR, *LOST_NODES = (f"us-east-1{zone}-1" for zone in "abc")
COMMAND = re.compile(r"`trizone (.*?)`")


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


def partitions_with_a_voter_out(folder):
    """Return how many partitions a process has saved as going on without a voter."""
    return sum(len(PartnerFile(LocalDisk(), str(path.parent)).saved or ()) for path in Path(folder).rglob("partners"))


def advised_command(config):
    """Return the command that the status names for both the nodes and auto-admin, or None."""
    causes = json.loads(called("status", "--check", "--json", *config).stdout)["causes"]
    commands = [command for cause in causes for command in COMMAND.findall(cause["text"])]
    return commands[0] if len(commands) == 2 and len(set(commands)) == 1 else None


def follow_the_status(config):
    """Do what the page says, and compare the output with the page's."""
    status_text, command_text = blocks(page(PAGE, "A node waits for another"), "text")
    command = eventually(lambda: advised_command(config), "the status names one command", timeout=60, step=0.5)
    assert_shown(status_text, called("status", *config).stdout)
    plan = called("cluster", "accept-loss", *config)
    assert (plan.returncode, "Nothing was changed." in plan.stdout) == (0, True)
    assert called("status", "--check", *config).returncode == 1
    done = called(*command.split(), *config)
    assert done.returncode == 0, done.stderr
    assert_shown(command_text, done.stdout)
    again = called(*command.split(), "--json", *config)
    assert (again.returncode, json.loads(again.stdout)["state"]) == (0, "nothing waits")


@pytest.mark.extended
async def test_the_command_that_the_status_names_lets_two_servers_go_on(tmp_path):
    async with deployed(CURRENT, tmp_path / "data", "--auto-admins", "3", "--routers", "1") as (region,):
        client, config = region.client("operator"), ("--config", str(region.data / "config" / "router-1.toml"))
        holder, returning, away = zip(region.names("storagenode"), region.names("autoadmin"), strict=True)
        await create_table(client, "orders")
        await asyncio.to_thread(becomes_whole, *config)
        partitions = len((await asyncio.to_thread(status, *config))["partitions"])

        def has_recorded_who_is_out():
            return [partitions_with_a_voter_out(region.settings[name]["data"]) for name in returning] == [partitions, 1]

        region.kill(*away)
        await asyncio.to_thread(eventually, has_recorded_who_is_out, timeout=60)
        await put(client, [1])
        region.kill(*holder, *returning)
        region.spawn(CURRENT, *returning, *away)
        await asyncio.to_thread(eventually, lambda: "this member waits for" in region.log(returning[1]), timeout=60)

        await asyncio.to_thread(follow_the_status, config)
        await put(client, [2])
        assert await count(client) == 2
        await client.close()
