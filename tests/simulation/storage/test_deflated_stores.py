"""Replicas with deflated rows agree with plain ones, through compactions, rebuilds, splits, locks and upgrades."""

import asyncio

import msgspec
import pytest

from tests.simulation.checkers.plain_data import claims_encryption, plain_copies
from tests.simulation.checkers.replicas import topology_of
from tests.simulation.encryption.stories import disabled_over_restarts, restart, tell
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.replicas import checkpointed, installed, numbers, replace_disk, replica
from tests.simulation.harness.snapshot_cluster import AT_REST_S, ROOMY, TABLE, run
from tests.simulation.workloads.items import table_definition
from tests.support.stored_rows import deflated_keys, stored_rows
from tests.support.unlifted import unlifted
from tests.support.waiting import until
from trizone.cluster.runtime.files import read_file
from trizone.migration.level_floor import is_lifted
from trizone.storagenode.storage import layout

pytestmark = pytest.mark.extended

NAMES = ("node-a", "node-b", "node-c")
LARGE = {"large_store_bytes": 1, "compress_large_stores": True, **ROOMY}


def configure(member, **settings):
    member._settings = msgspec.structs.replace(member._settings, **settings)


async def restart_with(made, **settings):
    for member in made.cluster.nodes:
        configure(member, **settings)
    await restart(made.cluster.nodes, power_lost=False)
    await made.settle()


def is_marked(made, name):
    return b"it needs release 0.7.0" in read_file(made.node(name).disk, "data/identity.json")


def deflated_items(made, name):
    keys = [key for hosted in made.hosted(name) for key in deflated_keys(hosted.store)]
    return sum(key.startswith(layout.ITEM) for key in keys)


def test_replicas_with_other_settings_have_equal_sums_sizes_indexes_and_changes():
    async def story(made):
        configure(made.node("node-b"), large_store_bytes=1 << 30)
        configure(made.node("node-c"), compress_large_stores=False)
        await made.start(("other",))
        definition = table_definition(indexed=False, collections=True, streamed=True) | {"TableName": TABLE}
        for index in definition["LocalSecondaryIndexes"]:
            index["Projection"] = {"ProjectionType": "ALL"}
        assert not (await made.client.call("CreateTable", definition)).error
        await made.settle()
        for number in range(30):
            names = definition["AttributeDefinitions"]
            item = {each["AttributeName"]: {each["AttributeType"]: str(number % 20)} for each in names}
            request = {"TableName": TABLE, "Item": item | {"text": {"S": "words " * (100 + number)}}}
            assert not (await made.client.call("PutItem", request)).error
        await asyncio.sleep(12)
        stores = [replica(made, name).store for name in NAMES]
        kinds = [{key[:1] for key in deflated_keys(store)} for store in stores]
        assert kinds == [{layout.ITEM, layout.LOCAL_INDEX, layout.CHANGE}, set(), set()]
        seen = [(each.row_sum(), each.applied(), list(each.rows(layout.ITEM, layout.PENDING))) for each in stores]
        assert seen[0] == seen[1] == seen[2]
        assert sum(member.node.upkeep.scrub.replicas_compared for member in made.cluster.nodes)
        assert [numbers(made, name) for name in NAMES] == [(0, 0, 0, 0)] * 3

    run(1, story, scrub_interval=2.0, **LARGE)


def test_an_older_store_is_compacted_once_and_a_rebuild_keeps_its_rows_deflated(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.SPARSE_BYTES", 64 << 10)

    async def story(made):
        await made.start()
        await made.write(100, keys=100)
        await made.settle()
        for name in NAMES:  # or the start would write the rows again
            await checkpointed(replica(made, name))
        await restart_with(made, compress_large_stores=True)
        before = replica(made, "node-a").store.space().file
        await made.write(1, keys=100)
        await asyncio.sleep(3 * AT_REST_S)
        assert [member.node.upkeep.compactor.compacted for member in made.cluster.nodes] == [1, 1, 1]
        assert replica(made, "node-a").store.space().file < before / 4
        configure(made.node("node-b"), compress_large_stores=False)
        await replace_disk(made, "node-b")
        assert installed(made, "node-b")
        assert is_marked(made, "node-b")
        assert [deflated_items(made, name) for name in NAMES] == [100] * 3
        made.check()
        await made.check_items()

    run(1, story, **LARGE | {"compress_large_stores": False})


def test_a_split_deflates_the_rows_of_children_that_are_below_the_threshold():
    async def story(made):
        await made.start()
        await made.write(60, keys=60)
        await restart_with(made, compress_large_stores=True)
        parent = replica(made, "node-a")
        size = parent.partition.applied.size
        await order_split(made.cluster, "split", parent.table_id, parent.partition_id, b"")
        assert await until(lambda: all(len(made.hosted(name)) == 2 for name in NAMES) and parent.dropped, 60, 0.5)
        await made.settle()
        assert [deflated_items(made, name) for name in NAMES] == [60] * 3
        assert sum(child.partition.applied.size for child in made.hosted("node-a")) == size
        await made.check_items()

    run(1, story, large_store_bytes=110_000, **ROOMY)


def test_encrypting_a_deflated_store_keeps_it_deflated_and_leaves_no_readable_item():
    async def story(made):
        await made.start()
        await made.write(20)
        await made.settle()
        assert await until(lambda: any("data.mdb" in found for found in plain_copies(made.node("node-a"))), 5, 0.5)
        made.cluster.keys.configured = True
        await restart([*made.cluster.nodes, *made.cluster.auto_admins], power_lost=False)
        assert await until(lambda: replica(made, "node-a").store.encrypted if made.hosted("node-a") else False, 60, 0.5)
        assert await until(lambda: claims_encryption(made.cluster), 90, 0.5)
        assert [deflated_items(made, name) for name in NAMES] == [20] * 3
        assert not [found for member in made.cluster.nodes for found in plain_copies(member)]
        await made.check_items()

    run(1, story, **LARGE)


@pytest.mark.slow
def test_locked_replicas_keep_deflated_rows():
    async def story(made):
        await disabled_over_restarts(made)
        assert all(len(deflated_keys(made.hosted(name, "secret")[0].store)) == 20 for name in NAMES)

    tell(story, seed=2)


def test_nothing_is_deflated_until_the_catalog_is_lifted():
    async def story(made):
        with unlifted():
            await made.start()
            await made.write(40)
            await asyncio.sleep(AT_REST_S)
        for name in NAMES:
            hosted = replica(made, name)
            own = layout.format_row(hosted.partition_id, hosted.replica.replica)
            assert (deflated_items(made, name), stored_rows(hosted.store)[layout.FORMAT_KEY]) == (0, own)
            assert not is_marked(made, name)
        assert await until(lambda: is_lifted(topology_of(made.cluster)))
        await made.write(10)
        await made.settle()
        assert [deflated_items(made, name) for name in NAMES] == [10] * 3
        assert all(is_marked(made, name) for name in NAMES)
        await made.check_items()

    run(1, story, **LARGE)
