"""Apply, seal and split stop at a broken invariant, before they change anything."""

import pytest
from msgspec.structs import replace

from tests.support.builders.node import LoneNode
from tests.support.samples.partition import Leader, item
from tests.support.samples.splits import seal_entry
from trizone.cluster.key_range import ALL_KEYS, Split
from trizone.replication.messages import Entry
from trizone.storagenode.replicas.replacing.live_copy import Destination
from trizone.storagenode.splits.children import Children
from trizone.storagenode.splits.release import Release
from trizone.storagenode.splits.sealing import Sealing
from trizone.storagenode.state import applying
from trizone.storagenode.state.lineage import Founder, SealCommand
from trizone.storagenode.storage import layout

SPLIT = Split(b"m" * 16, 30, 31)
SEAL = SealCommand(SPLIT, ALL_KEYS, (Founder(5, 1, False, (32, 33)),), leader=5, position=3, epoch=1, wall_ms=0)


@pytest.mark.parametrize("order", [(1,), (0, 2), (0, 0), (-1, 0)])
def test_entries_are_applied_once_and_without_a_gap(order):
    leader = Leader()
    for number in range(3):
        leader.put(item("a", number))
    before = leader.partition.applied
    with pytest.raises(AssertionError, match="skipped or applied twice"):
        leader.partition.apply([leader.log[before.position + each] for each in order])
    assert leader.partition.applied == before


def test_a_sealed_partition_takes_no_write(monkeypatch):
    leader = Leader()
    write = leader.put(item("a", 1)).payload
    leader.partition.apply([Entry(1, 3, seal_entry(SPLIT, ALL_KEYS, 3))])
    monkeypatch.setattr(applying, "_AFTER_SEAL", object)
    with pytest.raises(AssertionError, match="takes a write"):
        leader.partition.apply([Entry(1, 4, write)])
    with pytest.raises(AssertionError, match="sealed twice"):
        leader.partition.apply([Entry(1, 4, seal_entry(SPLIT, ALL_KEYS, 3))])
    assert leader.get("a", 1) is None


@pytest.mark.parametrize(
    ("change", "text"),
    [
        ({"position": 2}, "its own entry"),
        ({"epoch": 2}, "its own entry"),
        ({"leader": 6}, "founders"),
        ({"split": Split(ALL_KEYS.low, 30, 31)}, "some of the keys"),
    ],
)
async def test_a_wrong_seal_is_not_proposed(change, text):
    node = LoneNode()
    hosted = node.leader()
    with pytest.raises(AssertionError, match=text):
        await Sealing(node.replicas, node.clock, node.assembly.replication.elections.beat_soon).seal(
            hosted, replace(SEAL, **change)
        )
    assert (hosted.proposals.next_position, hosted.replica.epoch) == (SEAL.position, SEAL.epoch)


async def test_children_get_no_incomplete_copy():
    node = LoneNode()
    parent = node.leader()
    async with node.assembly.copies.open(parent, [Destination(30, 32, ALL_KEYS)], [layout.ITEM]) as copy:
        with pytest.raises(AssertionError, match="lack rows"):
            await Children(node.parts, node.registry, node.assembly.copies).endow(parent, SEAL, copy)


async def test_a_parent_keeps_its_rows_until_its_children_are_durable():
    node = LoneNode()
    release = Release(node.parts, node.assembly.copies)
    with pytest.raises(AssertionError, match="only durable copy"):
        await release.shrink_store(node.leader())
