"""The large stores of release 0.6.0 lose their snapshots after an upgrade, and that release then refuses them."""

from pathlib import Path

import pytest

from tests.chaos.harness.deployment import CURRENT, deployed
from tests.chaos.harness.load import Load, create_table
from tests.chaos.harness.upgrading import faults, rebuild, writing
from tests.support.launching import version_at
from tests.support.waiting import eventually_async
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.process import EXIT_CANNOT_START

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

TRIMMING = ("log_segment_bytes=1048576", "snapshot_log_bytes=262144", "log_keep_seconds=0.5")
LARGE = ("env", "TRIZONE_LARGE_STORE_BYTES=1", *CURRENT)
"""The current version, with a setting that the release would refuse in a file."""
TEXTS, ITEMS = "texts", 200


def text_item(number, version):
    return {"id": {"S": str(number)}, "text": {"S": f"version {version} of item {number}, " * 600}}


async def overwrite(region, version):
    client = region.client("texts")
    for number in range(ITEMS):
        await client.call("PutItem", {"TableName": TEXTS, "Item": text_item(number, version)})
    await client.close()


async def has_texts(region, version):
    client, keys = region.client("texts"), [{"id": {"S": str(number)}} for number in range(ITEMS)]
    found = [await client.call("GetItem", {"TableName": TEXTS, "Key": key, "ConsistentRead": True}) for key in keys]
    await client.close()
    return [each.get("Item") for each in found] == [text_item(number, version) for number in range(ITEMS)]


def folder_of(region, name):
    return Path(region.settings[name]["data"])


def are_marked(region):
    return [
        b"0.7.0" in (folder_of(region, name) / "identity.json").read_bytes() for name in region.names("storagenode")
    ]


def have_snapshots(region):
    return [any(folder_of(region, name).glob("snapshots/*.manifest")) for name in region.names("storagenode")]


async def is_refused_unchanged(region, old, name):
    """Start the release on a folder after a power cut, more often than it takes to make it discard stores."""

    def files():
        return {path: path.read_bytes() for path in folder_of(region, name).rglob("*") if path.is_file()}

    region.kill(name)
    (folder_of(region, name) / "boot").write_text("detached")
    before = files()
    for _ in range(4):
        region.spawn(old, name)
        assert await region.exit_code(name) == EXIT_CANNOT_START
    assert "it needs release 0.7.0" in region.log(name)
    assert files() == before
    await region.start(LARGE, name)
    await region.healthy()


async def test_large_stores_are_rebuilt_after_an_upgrade_and_need_no_snapshots(tmp_path):
    old, load = version_at("94c48c3d", tmp_path / "old"), Load()
    options = ("--routers", "2", "--leaders", "spread", *(f"--set={each}" for each in TRIMMING))
    async with deployed(old, tmp_path / "data", *options) as (region,):
        admin, nodes = region.client("admin"), region.names("storagenode")
        await create_table(admin)
        await create_table(admin, TEXTS)
        await admin.close()

        async def all_have_snapshots():
            return all(have_snapshots(region))

        async def has_no_snapshots():
            return not any(have_snapshots(region))

        async with writing(region, load):
            await overwrite(region, 1)
        assert not any(are_marked(region))
        await eventually_async(all_have_snapshots, "the release has taken snapshots")
        await region.stop(*region.settings)
        await region.start(LARGE, *region.settings)
        await region.healthy()
        assert await has_texts(region, 1)
        async with writing(region, load):
            await region.reaches("feature_level", SUPPORTED_LEVEL)
            await overwrite(region, 2)
            assert all(are_marked(region))
            await rebuild(region, LARGE, nodes[1])
        await eventually_async(has_no_snapshots, "the checkpoints have replaced the snapshots")
        await is_refused_unchanged(region, old, nodes[2])
        region.kill(nodes[0])  # the rebuilt node must now be part of every majority
        assert await has_texts(region, 2)
        assert await faults(region, load) == []
