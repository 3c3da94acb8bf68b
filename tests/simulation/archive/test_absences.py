"""`archive verify` notices a lost cluster backup or manifest, but no deleted one."""

import asyncio
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from tests.simulation.archive.schedules import SETTINGS, back_up, files, simulated
from tests.simulation.archive.stories import folder_of, run
from tests.simulation.identity.world import operator_of
from tests.simulation.scenarios.histories import TABLE
from tests.support.waiting import until
from trizone.cluster.archive.catalog_copy import copy_of
from trizone.cluster.archive.check import LACKS_MANIFEST
from trizone.cluster.archive.encoding import decode_document, encode_document
from trizone.cluster.archive.manifest import TableManifest
from trizone.cluster.archive.receipts import add_missing_receipts, lost_backups, receipt_key
from trizone.cluster.clients.commands import ReportDamage
from trizone.operator_tools.backup import backup
from trizone.operator_tools.backup.sources import TablePast
from trizone.operator_tools.backup.verify import ArchiveCheck

pytestmark = pytest.mark.extended


async def damage_in(store, catalog=None):
    return (await ArchiveCheck(store, read_data=False).verify(catalog)).damage


@simulated()
async def test_a_lost_cluster_backup_is_reported_until_it_is_deleted(site):
    store, admin = site.cluster.storage.archive, operator_of(site.cluster)
    await backup.write_backup(admin, store, "nightly", SETTINGS)
    await back_up(site)
    await back_up(site)  # its retention deletes the one before
    await asyncio.sleep(2)
    assert await damage_in(store) == {}
    del store.objects[key := files(site)["nightly"]]
    for catalog in (None, copy_of(site.topology, 0)):
        assert await damage_in(store, catalog) == {key: "missing"}
    await backup._delete(admin, store, "nightly", None)
    assert await damage_in(store) == {}


@simulated()
async def test_a_new_leader_adds_the_receipt_that_a_backup_lacks(site):
    store = site.cluster.storage.archive
    created = await backup.write_backup(operator_of(site.cluster), store, "nightly", SETTINGS)
    del store.objects[receipt := receipt_key(created.copy.root, "nightly")]
    await asyncio.sleep(2)
    assert await damage_in(store) == {}
    await site.cluster.auto_admin.crash()
    site.cluster.start()
    assert await until(lambda: receipt in store.objects)


@simulated()
async def test_a_backup_that_is_deleted_while_it_gets_its_receipt_is_not_lost(site):
    store = site.cluster.storage.archive
    root = (await backup.write_backup(operator_of(site.cluster), store, "nightly", SETTINGS)).copy.root
    del store.objects[receipt_key(root, "nightly")]
    put, file = store.put, files(site)["nightly"]

    async def put_after_deletion(key, data):
        store.objects.pop(file, None)
        return await put(key, data)

    with patch.object(store, "put", put_after_deletion):
        await add_missing_receipts(store, root)
    assert (file in store.objects, await lost_backups(store, root)) == (False, [])


def manifests_in(objects):
    return sorted(key for key in objects if "/manifests/" in key)


@pytest.mark.parametrize("lost", [slice(0, 1), slice(1, 2), slice(0, 2)], ids=["spare", "newest", "both"])
def test_a_lost_manifest_is_reported_until_auto_admin_has_replaced_it(lost):
    async def story(copy, objects):
        await copy.back_up()
        await copy.fail_over()
        await asyncio.sleep(5)
        store = copy.world.store
        assert await damage_in(store) == {}
        for key in manifests_in(objects)[lost]:
            del objects[key]
        damage = await damage_in(store)
        assert damage == {folder_of(copy).manifests: LACKS_MANIFEST}
        await ReportDamage(tuple(damage)).run(operator_of(copy.cluster))
        await copy.expect(lambda: len(manifests_in(objects)) == 2, "replace its manifests")
        await asyncio.sleep(1)
        assert await damage_in(store) == {}

    run(story)


@pytest.mark.parametrize("cause", ["unfinished upload", "lost manifest", "earlier release"])
def test_a_restore_is_incomplete_if_a_lost_manifest_may_have_named_newer_changes(cause):
    async def story(copy, objects):
        await copy.note_moment()
        await asyncio.sleep(3)
        before = {key: objects[key] for key in manifests_in(objects)}
        await copy.write()
        await copy.note_moment()
        folder, table = folder_of(copy), copy.topology.table_named(TABLE)
        await copy.cluster.auto_admin.crash()
        for key in manifests_in(objects):
            del objects[key]
        objects |= before
        if cause == "lost manifest":
            del objects[min(before)]  # as the next one's writer did
        elif cause == "earlier release":
            for key, data in before.items():
                objects[key] = encode_document(replace(decode_document(key, data, TableManifest), previous=""))
        source, problem = await TablePast(folder.store, folder.root, table, {}, None).choose(read_data=False)
        assert source is not None
        assert (folder.manifests in problem) == (cause == "lost manifest")
        assert bool(await damage_in(folder.store)) == (cause == "lost manifest")

    run(story)
