"""The small stores of release 0.7.0 lose their snapshots after an upgrade, and a held upgrade can go back."""

from itertools import count
from pathlib import Path

import pytest

from tests.chaos.harness.deployment import CURRENT, deployed
from tests.chaos.harness.load import Load, create_table
from tests.chaos.harness.upgrading import faults, writing
from tests.support.launching import version_at
from tests.support.waiting import eventually_async

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

RELEASE = "edc96e61"
SETTINGS = (
    "partitions_per_table=1",
    "feature_level_max=55",
    "log_segment_bytes=1048576",
    "snapshot_log_bytes=262144",
    "log_keep_seconds=0.5",
)
TEXTS, ITEMS = "texts", 100
META_BYTES = 2 * 4096


class Upgrade:
    """Three nodes, the writes of the load, and a table whose overwrites make the logs move on."""

    def __init__(self, region):
        self.region, self.load, self.nodes = region, Load(), region.names("storagenode")
        self.folders = [Path(region.settings[name]["data"]) for name in self.nodes]
        self._versions, self._version = count(), 0

    def _item(self, number):
        return {"id": {"S": str(number)}, "text": {"S": f"version {self._version} of item {number}, " * 600}}

    async def write_and_trim(self):
        """Write to both tables, and then until no node has the entries of those writes."""
        async with writing(self.region, self.load):
            await self._overwrite()
        segments = [max(folder.glob("log/*.segment"), key=self._last_written) for folder in self.folders]

        async def are_trimmed():
            await self._overwrite()
            return not any(map(Path.exists, segments))

        await eventually_async(are_trimmed, "the logs are trimmed")

    @staticmethod
    def _last_written(path):
        return path.stat().st_mtime if path.exists() else 0

    async def _overwrite(self):
        client, self._version = self.region.client(TEXTS), next(self._versions)
        for number in range(ITEMS):
            await client.call("PutItem", {"TableName": TEXTS, "Item": self._item(number)})
        await client.close()

    def have_snapshots(self):
        return [any(folder.glob("snapshots/*.manifest")) for folder in self.folders]

    async def restart(self, version, *, loses_checkpoints=False):
        """Stop the first node, kill the second, and cut the power of the third, which tears its stores."""
        region, (stopped, *killed) = self.region, self.nodes
        region.kill(*killed)
        await region.stop(stopped)
        (self.folders[2] / "boot").write_text("another boot")
        for store in self.folders[2].glob("partitions/*"):
            with (store / "data.mdb").open("r+b") as file:
                file.write(bytes(META_BYTES))
            if loses_checkpoints:
                (store / "checkpoint").unlink(missing_ok=True)
        await region.start(version, *self.nodes)
        await region.healthy()

    async def check(self):
        """Every write is there, and each node has come back from its own files."""
        client, keys = self.region.client(TEXTS), [{"id": {"S": str(number)}} for number in range(ITEMS)]
        found = [await client.call("GetItem", {"TableName": TEXTS, "Key": key, "ConsistentRead": True}) for key in keys]
        await client.close()
        assert [each.get("Item") for each in found] == list(map(self._item, range(ITEMS)))
        assert await faults(self.region, self.load) == []
        assert not any("by a snapshot" in self.region.log(name) for name in self.nodes)


async def test_each_version_opens_the_small_stores_of_the_other_after_any_stop(tmp_path):
    old = version_at(RELEASE, tmp_path / "old")
    async with deployed(old, tmp_path / "data", "--routers=2", *(f"--set={each}" for each in SETTINGS)) as (region,):
        admin, upgrade = region.client("admin"), Upgrade(region)
        await create_table(admin)
        await create_table(admin, TEXTS)
        await admin.close()
        await upgrade.write_and_trim()
        for _ in ("the upgrade", "the upgrade after going back"):
            assert all(upgrade.have_snapshots())
            await upgrade.restart(CURRENT, loses_checkpoints=True)
            await upgrade.check()
            await upgrade.write_and_trim()
            assert not any(upgrade.have_snapshots())
            await upgrade.restart(old)
            await upgrade.check()
            await upgrade.write_and_trim()
        assert region.log(upgrade.nodes[2]).count("restored from the snapshot of an older release") >= 4
