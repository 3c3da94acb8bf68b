"""During a rolling upgrade from the last release, nodes of either version rebuild their replicas from the other."""

import base64
from random import Random

import pytest

from tests.chaos.harness.deployment import CURRENT, deployed
from tests.chaos.harness.load import Load, create_table
from tests.chaos.harness.upgrading import LAST_RELEASE, faults, rebuild, writing
from tests.support.launching import version_at

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

SETTINGS = ("log_segment_bytes=1048576", "snapshot_log_bytes=262144", "log_keep_seconds=0.5")
LARGE_STORE_BYTES = 1 << 20
LARGE, ITEMS = "large", 60
"""The store of this table is large. That of the load's table stays small, so the release sends it as a snapshot."""


def large_item(number, version):
    data = base64.b64encode(Random(f"{number} {version}").randbytes(40_000)).decode()
    return {"id": {"S": str(number)}, "data": {"B": data}}


async def overwrite(region, version):
    client = region.client("large")
    for number in range(ITEMS):
        await client.call("PutItem", {"TableName": LARGE, "Item": large_item(number, version)})
    await client.close()


async def has_items(region, version):
    client, keys = region.client("large"), [{"id": {"S": str(number)}} for number in range(ITEMS)]
    found = [await client.call("GetItem", {"TableName": LARGE, "Key": key, "ConsistentRead": True}) for key in keys]
    await client.close()
    return [each.get("Item") for each in found] == [large_item(number, version) for number in range(ITEMS)]


async def test_small_and_large_stores_are_rebuilt_in_each_direction(tmp_path):
    old, load = version_at(LAST_RELEASE, tmp_path / "old"), Load()
    settings = (*SETTINGS, f"large_store_bytes={LARGE_STORE_BYTES}")
    options = ("--routers", "2", "--set=partitions_per_table=1", *(f"--set={each}" for each in settings))
    async with deployed(old, tmp_path / "data", *options) as (region,):
        admin, (first, second, third) = region.client("admin"), region.names("storagenode")
        await create_table(admin)
        await create_table(admin, LARGE)
        await admin.close()
        async with writing(region, load):
            await overwrite(region, 1)
            await rebuild(region, CURRENT, first, replicas=2)  # both of its peers run the release
            await region.stop(second)
            await region.start(CURRENT, second)
            await region.healthy()
            await overwrite(region, 2)
            await rebuild(region, old, third, replicas=2)  # neither of its peers does
        for name in (second, first):  # each rebuilt node must be part of a majority
            region.kill(name)
            assert await has_items(region, 2)
            assert await faults(region, load) == []
            await region.start(CURRENT, name)
            await region.healthy()
