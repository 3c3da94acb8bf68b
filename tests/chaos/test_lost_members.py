"""The manual's procedures for lost and removed members, on real processes."""

import asyncio
import shutil
from pathlib import Path

import pytest

from tests.chaos.harness.deployment import CURRENT, deployed
from tests.chaos.harness.load import create_table
from tests.support.launching import finished
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.timeout(300)


@pytest.mark.extended
async def test_the_procedure_for_two_lost_members_keeps_every_table(tmp_path: Path) -> None:
    async with deployed(CURRENT, tmp_path / "data", "--auto-admins", "3", "--routers", "1") as (region,):
        client, members = region.client("operator"), region.names("autoadmin")
        item = {"id": {"S": "kept"}}
        await create_table(client, "before")
        await client.call("PutItem", {"TableName": "before", "Item": item})
        await region.stop(*members[1:])
        for name in members[1:]:
            shutil.rmtree(region.settings[name]["data"])
        region.spawn(CURRENT, *members[1:])

        async def explained() -> bool:
            return all("a majority of the members lost their state" in region.log(name) for name in members)

        await eventually_async(explained, "every member logs the cause")
        assert [await region.get(name, "/readyz") for name in members] == [None] * 3
        await region.reaches("leader_known", 0)

        await region.stop(*members)
        for name in members:
            shutil.move(Path(region.settings[name]["data"], "state"), tmp_path / name)
        await region.start(CURRENT, *members)
        await region.reaches("catalog_epoch", 2)

        await region.healthy()
        await create_table(client, "since")
        assert (await client.call("ListTables", {}))["TableNames"] == ["before", "since"]
        assert (await client.call("Scan", {"TableName": "before"}))["Items"] == [item]
        await client.close()


@pytest.mark.slow
async def test_a_removed_node_is_not_ready(tmp_path: Path) -> None:
    async with deployed(CURRENT, tmp_path / "data", "--nodes-per-zone", "2", "--routers", "1") as (region,):
        node, config = region.names("storagenode")[-1], str(region.data / "config" / "router-1.toml")
        for action in ("drain", "remove"):
            done = await asyncio.to_thread(finished, "node", action, node, "--config", config)
            assert done.returncode == 0, done.stderr

        async def runs_but_is_not_ready() -> bool:
            return await region.get(node, "/readyz") is None and await region.get(node, "/healthz") is not None

        await eventually_async(runs_but_is_not_ready, "the removed node fails its readiness check")
