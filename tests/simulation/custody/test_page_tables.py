"""A store without its page table, as one of an older release is, serves only once its rows are verified."""

import asyncio
from pathlib import Path
from random import Random
from unittest.mock import AsyncMock, patch

import pytest

from tests.simulation.custody.driver import CONSTANTS, KEYS, SEED, SETTINGS, Scene
from tests.simulation.harness.replicas import checkpointed
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.damage.pages import Pages, damaged, put_back
from trizone.storagenode.replicas.health import Damage, HealthState
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.table_files import FILE_NAMES
from trizone.storagenode.storage.store import SCHEMA
from trizone.storagenode.transfer.fetch import FetchOutcome
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.upkeep import reopening

pytestmark = pytest.mark.extended


def tell(story):
    """Run a story on a table whose logs are trimmed, and whose nodes are stopped. It gets their stores' folders."""

    async def main(world):
        scene = Scene(world, None)
        await world.start()
        await world.write(KEYS, keys=KEYS)
        await scene.trim()
        await scene.wait_for_all(scene.has_one_copy)
        await world.settle()
        for member in scene.nodes:
            await checkpointed(scene.replica(member))
            member.stores_are_damaged = True
        folders = {each: Path(scene.replica(each).store.folder.path) for each in scene.nodes}
        await scene.on_each(scene.stop)
        await story(scene, folders)

    with lowered(CONSTANTS):
        run(SEED, main, expected_errors=("",), **SETTINGS)


def lose_table(member, folder):
    for path in filter(Path.exists, (folder / name for name in FILE_NAMES)):
        member.store_disk.note_damage(path)
        put_back(path, b"")


def damage_an_item(member, folder, how):
    pages = Pages((path := folder / "data.mdb").read_bytes())
    pages.aim_at(key := max(key for key in pages.rows if key.startswith(layout.ITEM)))
    member.store_disk.note_damage(path)
    put_back(path, how(pages, key))


def drop_a_row(pages, _key):
    return damaged(pages, pages, "leaf: last row dropped", Random(1))


def flip_its_body(pages, key):
    data = bytearray(pages.data)
    values = pages.fields["leaf value"] + pages.fields["overflow value"][-1:]
    offset, size = next((each for each in values if 0 < each[0] - pages.rows[key][1] <= len(key) + 1), values[-1])
    data[offset + size - 5] ^= 1
    return data


def fetched(scene):
    return [member.node.transfers.installer.installed for member in scene.nodes]


def test_stores_without_tables_are_verified_once_and_need_no_peer():
    async def story(scene, folders):
        for member, folder in folders.items():
            lose_table(member, folder)
        with patch.object(reopening, "require_whole", wraps=reopening.require_whole) as walk:
            for _ in range(2):
                await scene.on_each(scene.start)
                await scene.wait_for_all(lambda member: scene.replica(member).may_serve)
                assert all(scene.replica(member).store.is_proved for member in scene.nodes)
                assert (walk.call_count, fetched(scene)) == (3, [0, 0, 0])
                await scene.world.check_items()
                await asyncio.sleep(1)
                await scene.on_each(scene.stop)

    tell(story)


@pytest.mark.parametrize("has_table", [True, False])
def test_a_row_that_a_stopped_node_has_lost_is_fetched_from_a_peer(has_table):
    async def story(scene, folders):
        victim = scene.nodes[0]
        damage_an_item(victim, folders[victim], drop_a_row)
        if not has_table:
            lose_table(victim, folders[victim])
        await scene.on_each(scene.start)
        await scene.world.check_items()
        await scene.wait(lambda: victim.node.upkeep.repairs.repaired)
        await scene.world.settle()
        assert fetched(scene) == [1, 0, 0]
        scene.world.check()

    tell(story)


@pytest.mark.parametrize("row", ["schema", "operation ids"])
def test_a_row_that_an_unverified_store_cannot_load_counts_as_damage(row):
    async def story(scene, folders):
        victim = scene.nodes[0]
        pages = Pages((path := folders[victim] / "data.mdb").read_bytes())
        key = max(key for key in pages.rows if key.startswith(layout.OPERATION_IDS))
        data, at = bytearray(pages.data), pages.rows[key][1] + 2  # a high byte of the position
        if row == "schema":
            key = layout.meta_key(SCHEMA)
            at = data.index(b"{", pages.rows[key][1] + len(key))
        data[at] ^= 1
        victim.store_disk.note_damage(path)
        put_back(path, data)
        lose_table(victim, folders[victim])
        await scene.on_each(scene.start)
        await scene.wait(lambda: victim.node.upkeep.repairs.repaired)
        await scene.world.settle()
        scene.world.check()

    tell(story)


def test_a_stale_page_that_the_row_sum_cannot_show_is_not_trusted_after_a_restart():
    def flip_an_unused_byte(pages, key):
        data = bytearray(pages.data)
        data[pages.rows[key][0] + 16] ^= 1  # the header's padding
        return data

    async def story(scene, folders):
        victim = scene.nodes[0]
        damage_an_item(victim, folders[victim], flip_an_unused_byte)
        with patch.object(Installer, "mend", AsyncMock(return_value=FetchOutcome.UNANSWERED)):
            await scene.on_each(scene.start)
            for _ in range(2):
                await scene.wait(lambda: Damage.CHECKPOINT in scene.replica(victim).health.faults)
                await scene.world.write(5, keys=KEYS)
                await scene.world.rest()
                await checkpointed(scene.replica(victim))
                await scene.restart(victim)
            await scene.wait(lambda: Damage.CHECKPOINT in scene.replica(victim).health.faults)
            assert not scene.replica(victim).may_serve
        await scene.wait(lambda: scene.replica(victim).may_serve, 120.0)
        assert fetched(scene) == [1, 0, 0]

    tell(story)


def test_an_item_that_is_damaged_on_every_disk_costs_no_other_item():
    async def story(scene, folders):
        for member, folder in folders.items():
            damage_an_item(member, folder, flip_its_body)
        await scene.on_each(scene.start)
        await scene.wait_for_all(lambda member: scene.replica(member).health.state is HealthState.STRANDED, 120.0)
        errors = []
        for key in scene.world.acknowledged:
            request = {"TableName": TABLE, "Key": {"id": {"S": key}}, "ConsistentRead": True}
            reply = await scene.world.client.call_once("GetItem", request)
            errors += [reply.error] if reply.error else []
            assert reply.error or int(reply.body["Item"]["n"]["N"]) == scene.world.acknowledged[key]
        assert errors == ["InternalServerError"]

    tell(story)
