"""Upgrades under load, as docs/running/upgrades.md describes them. UPGRADE_FROM replaces the latest release."""

import os
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest

from tests.chaos.harness.deployment import CURRENT, Deployment, deployed
from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.load import TABLE, Load, create_table
from tests.chaos.harness.report import Report
from tests.chaos.harness.upgrading import LAST_RELEASE, contents, faults, progress, replicated, writing
from tests.support.launching import version_at
from tests.support.waiting import eventually_async
from trizone.cluster.features import SUPPORTED_LEVEL

COMMIT = os.environ.get("UPGRADE_FROM", LAST_RELEASE)
REGIONS = ("--regions", "eu-west-1,us-east-1", "--routers", "1")
pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


async def test_no_request_fails_during_an_upgrade_process_by_process(tmp_path: Path, report: Report) -> None:
    old = version_at(COMMIT, tmp_path / "old")
    options = ("--routers", "2", "--auto-admins", "3", "--leaders", "spread")
    async with deployed(old, tmp_path / "data", *options) as (region,):
        load, admin = Load(), region.client("admin")
        await create_table(admin)
        level = await region.gauge("feature_level")
        async with writing(region, load):
            for name in (*region.names("autoadmin"), *region.names("storagenode"), *region.names("router")):
                assert await region.gauge("feature_level") <= level
                await region.stop(name)
                await region.start(CURRENT, name)
                await eventually_async(partial(region.get, name, "/readyz?synced"), f"{name} is in sync")
                await region.healthy()
                await create_table(admin, f"after-{name}")
                await progress(region, load)
            await region.reaches("feature_level", SUPPORTED_LEVEL)
        await admin.close()
        assert await faults(region, load) == []
        assert [name for name in region.names("storagenode") if " is impaired (" in region.log(name)] == []
    report.say(f"upgrade from {COMMIT}, process by process: {len(load.acknowledged)} writes, none failed")


async def test_no_write_is_lost_during_an_upgrade_region_by_region(tmp_path: Path, report: Report) -> None:
    async with deployed(version_at(COMMIT, tmp_path / "old"), tmp_path / "data", *REGIONS) as (first, second):
        load, admin = Load(), first.client("admin")
        await create_table(admin)
        await admin.call(
            "UpdateTable", {"TableName": TABLE, "ReplicaUpdates": [{"Create": {"RegionName": "us-east-1"}}]}
        )
        await admin.close()
        await replicated(second, load)
        level = await first.gauge("feature_level")

        async with writing(second, load):
            await first.stop(*first.settings)
            await first.start(CURRENT, *first.settings)
            await first.reaches("required_level", SUPPORTED_LEVEL)
        await replicated(first, load)  # from the old version to the new
        assert await first.gauge("feature_level") <= level

        async with writing(first, load):
            sent = dict(load.ledger.added)

            async def arrived() -> bool:
                counters = (await contents(second))[1]
                return all(counters.get(name, 0) >= count for name, count in sent.items())

            await eventually_async(arrived, "the old version takes the writes of the new")
            await second.stop(*second.settings)
            await second.start(CURRENT, *second.settings)
            for region in (first, second):
                await region.reaches("feature_level", SUPPORTED_LEVEL)
        await replicated(second, load)
        assert await faults(first, load) == []
        assert await contents(first) == await contents(second)
    report.say(f"upgrade from {COMMIT}, region by region: {len(load.acknowledged)} writes, none failed")


async def test_expiries_and_transactions_reach_both_regions_at_every_step_of_an_upgrade(tmp_path: Path) -> None:
    async def work(step: str) -> None:
        """In each region, commit a transaction of two tables that puts one lasting item and one that expires."""
        for index, region in enumerate(regions):
            ends = {"ends": {"N": str(int(time.time()) + 1)}}
            lasting, ending = ({"id": {"S": f"{kind} {index} {step}"}} for kind in ("lasting", "ending"))
            puts = [(TABLE, lasting), (TABLE, ending | ends), ("local", lasting)]
            actions = [{"Put": {"TableName": table, "Item": item}} for table, item in puts]
            await call(region, "TransactWriteItems", TransactItems=actions)
            wanted.add(lasting["id"]["S"])
        await eventually_async(have_the_lasting_items, f"both regions have only the lasting items after {step}")

    async def have_the_lasting_items() -> bool:
        scans = [await call(region, "Scan", TableName=TABLE) for region in regions]
        return all({item["id"]["S"] for item in scan["Items"]} == wanted for scan in scans)

    async def call(region: Deployment, operation: str, **body: object) -> dict:
        async with client_of(region) as client:
            return await client.call(operation, body)

    wanted: set[str] = set()
    async with deployed(version_at(COMMIT, tmp_path / "old"), tmp_path / "data", *REGIONS) as regions:
        for region, table in ((regions[0], TABLE), (regions[0], "local"), (regions[1], "local")):
            async with client_of(region) as client:
                await create_table(client, table)
        expiry = {"Enabled": True, "AttributeName": "ends"}
        await call(regions[0], "UpdateTimeToLive", TableName=TABLE, TimeToLiveSpecification=expiry)
        await call(regions[0], "UpdateTable", TableName=TABLE, ReplicaUpdates=[{"Create": {"RegionName": "us-east-1"}}])
        await replicated(regions[1], Load())
        for number, region in enumerate(regions):
            for name in region.settings:
                await region.stop(name)
                await region.start(CURRENT, name)
                await region.healthy()
                await work(f"{number} {name}")
            await region.reaches("required_level", SUPPORTED_LEVEL)
            await work(f"{number} level")
        assert [name for region in regions for name in region.settings if " ERROR " in region.log(name)] == []


@asynccontextmanager
async def client_of(region: Deployment) -> AsyncIterator[HttpClient]:
    client = region.client(f"client-{time.monotonic_ns()}")
    try:
        yield client
    finally:
        await client.close()


async def test_a_process_that_is_too_old_exits_with_one_sentence(tmp_path: Path) -> None:
    program = (
        "import runpy, trizone.cluster.features as features; features.SUPPORTED_LEVEL -= 1; "
        "runpy.run_module('trizone', run_name='__main__')"
    )
    async with deployed(CURRENT, tmp_path / "data", *REGIONS) as (region, _):
        node = region.names("storagenode")[0]
        for name, lose_copy in (
            ("router-1", False),
            ("replicator", False),
            ("auto-admin", False),
            (node, False),
            (node, True),
        ):
            await region.stop(name)
            if lose_copy:  # then only auto-admin can tell it
                (region.data / "nodes" / name / "catalog").unlink()
            region.spawn((sys.executable, "-P", "-c", program), name)
            assert await region.exit_code(name) == 2, region.log(name)
            assert region.log(name).splitlines()[-1].startswith(f"The cluster requires feature level {SUPPORTED_LEVEL}")
            await region.start(CURRENT, name)
