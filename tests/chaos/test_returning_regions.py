"""A region of real processes returns from a kill or from a copy of its folder, and destroys nothing in the other."""

import asyncio
import os
import shutil
import signal
import time
from contextlib import asynccontextmanager, suppress

import pytest

from tests.chaos.harness.http_client import GaveUp, Refused
from tests.chaos.harness.real_region import RealRegion
from tests.support.launching import finished
from tests.support.waiting import eventually_async

NAMES = EAST, WEST = "us-east-1", "eu-west-1"
TABLES = ("accounts", "payments")
ACCOUNTS = 16
PAYMENT = 1_000_000
SESSION_S = 8
EXPIRY = {"Enabled": True, "AttributeName": "ends"}
pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@asynccontextmanager
async def two_regions(data, *tables):
    regions = east, west = [RealRegion(name, data, NAMES) for name in NAMES]
    try:
        for region in regions:
            await region.start()
        for table in tables:
            await create_global_table(east, west, table)
        yield regions
    finally:
        for region in regions:
            if region.port:
                await stop(region)


async def stop(region):
    await asyncio.to_thread(region.up.stop, signal.SIGTERM)
    region.port = 0


async def create_global_table(east, west, table):
    keys = {
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    }
    await east.call("CreateTable", {"TableName": table, "BillingMode": "PAY_PER_REQUEST", **keys})

    async def has_replicas(region, count):
        with suppress(Refused):
            found = (await region.call("DescribeTable", {"TableName": table}))["Table"]
            states = [found["TableStatus"], *(each["ReplicaStatus"] for each in found.get("Replicas", ()))]
            return states == ["ACTIVE"] * (1 + count)

    await eventually_async(lambda: has_replicas(east, 0), "the table is active")
    await east.call("UpdateTimeToLive", {"TableName": table, "TimeToLiveSpecification": EXPIRY})
    await east.call("UpdateTable", {"TableName": table, "ReplicaUpdates": [{"Create": {"RegionName": WEST}}]})
    for region in (east, west):
        await eventually_async(lambda region=region: has_replicas(region, 1), "the replica is active")


def adding(table, number, amount, attribute="credit"):
    update = {"UpdateExpression": f"ADD {attribute} :n", "ExpressionAttributeValues": {":n": {"N": str(amount)}}}
    return {"TableName": table, "Key": {"id": {"S": str(number)}}, **update}


async def numbers(region, table, attribute="credit"):
    found = await region.call("Scan", {"TableName": table})
    return {item["id"]["S"]: int(item[attribute]["N"]) for item in found["Items"]}


async def holds(region, table, wanted, attribute="credit"):
    async def has_them():
        return await numbers(region, table, attribute) == wanted

    await eventually_async(has_them, f"{region.name} has {wanted} in {table}")


async def command(data, *words):
    done = await asyncio.to_thread(finished, *words, "--data", str(data))
    return done.stdout + done.stderr


async def test_a_killed_region_replaces_no_payment_and_expires_no_renewed_session(tmp_path):
    async def transact(client, number):
        with suppress(GaveUp, Refused):
            while west.port:
                actions = [{"Update": adding(table, number, 1)} for table in TABLES]
                await client.call("TransactWriteItems", {"TransactItems": actions})
                done.add(number)
        await client.close()

    async def has_ended_transactions():
        gets = [
            {"Get": {"TableName": table, "Key": {"id": {"S": str(n)}}}} for table in TABLES for n in range(ACCOUNTS)
        ]
        with suppress(GaveUp, Refused):
            return await west.call("TransactGetItems", {"TransactItems": gets})

    async with two_regions(tmp_path, *TABLES, "sessions") as (east, west):
        ends, done = int(time.time()) + SESSION_S, set()
        for number in range(ACCOUNTS + 1):
            await east.call("UpdateItem", adding("sessions", number, ends, "ends"))
        await holds(west, "sessions", {str(number): ends for number in range(ACCOUNTS + 1)}, "ends")
        frozen = await east.signal_replicator(signal.SIGSTOP)
        for number in range(ACCOUNTS):
            renewed = {"id": {"S": str(number)}, "ends": {"N": str(ends + 86_400)}}
            await east.call("PutItem", {"TableName": "sessions", "Item": renewed})
        await holds(west, "sessions", {}, "ends")
        clients = [asyncio.create_task(transact(west.client(str(n), n), n)) for n in range(ACCOUNTS)]
        await eventually_async(lambda: len(done) == ACCOUNTS, "every client has finished a transaction")
        await west.kill()
        for client in clients:
            client.cancel()
        for number in range(ACCOUNTS):
            for table in TABLES:
                await east.call("UpdateItem", adding(table, number, PAYMENT))
        paid = {table: await numbers(east, table) for table in TABLES}
        sessions = {str(number): ends + 86_400 for number in range(ACCOUNTS)}
        await holds(east, "sessions", sessions, "ends")
        await west.start()
        await eventually_async(has_ended_transactions, "no item is locked")
        os.kill(frozen, signal.SIGCONT)
        for region in (west, east):
            await holds(region, "sessions", sessions, "ends")
            for table in TABLES:
                await holds(region, table, paid[table])


async def test_a_lone_region_serves_after_a_rename_but_waits_after_a_restore_until_the_loss_is_accepted(tmp_path):
    async def names_the_command(*words):
        return f"trizone regions accept-loss {WEST}" in await command(data, *words)

    async def has_saved():
        names = (await east.call("ListTables", {}))["TableNames"]
        with suppress(Refused):
            return [await numbers(east, name) for name in names if name.endswith("-overwritten")] == [{"1": 1011}]

    data = tmp_path / "data"
    async with two_regions(data, "accounts") as (east, west):
        await west.call("UpdateItem", adding("accounts", 1, 10))
        await holds(east, "accounts", {"1": 10})
        await stop(west)
        shutil.copytree(data / WEST, tmp_path / "copy")
        await east.call("UpdateItem", adding("accounts", 1, 1000))
        await west.start()
        await holds(west, "accounts", {"1": 1010})
        for region in (east, west):
            await stop(region)
        data = east.data = west.data = data.rename(tmp_path / "moved")
        await west.start()
        await west.call("UpdateItem", adding("accounts", 1, 1))
        await east.start()
        await holds(east, "accounts", {"1": 1011})
        for region in (east, west):
            await stop(region)

        shutil.rmtree(data / WEST)
        (tmp_path / "copy").rename(data / WEST)
        await west.start()
        for words in (["status"], ["regions", "status"]):
            await eventually_async(lambda words=words: names_the_command(*words), "the status names the command")
        with pytest.raises(GaveUp, match="restored from a copy"):
            await west.call("UpdateItem", adding("accounts", 1, 1))
        assert "is not among those" in await command(data, "regions", "accept-loss", EAST)
        assert "accounts serves all requests again" in await command(data, "regions", "accept-loss", WEST)
        await west.call("UpdateItem", adding("accounts", 1, 1))
        await east.start()
        await holds(east, "accounts", {"1": 11})
        await eventually_async(has_saved, "the east has saved its version")
        assert "-overwritten has items that a refill" in await command(data, "status")
