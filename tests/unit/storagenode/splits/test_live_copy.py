"""What a live copy does about a source that becomes encrypted, and about a slow disk."""

import asyncio

import pytest

from tests.support.builders.node import LoneNode
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.key_range import ALL_KEYS
from trizone.storagenode.replicas.replacing.live_copy import STEP_COST_MIN, Destination
from trizone.storagenode.storage import layout, range_copy
from trizone.storagenode.storage.store import WriteBatch


@pytest.mark.parametrize(("encrypts", "copied"), [(False, [b"first", b"later"]), (True, [None, None])])
async def test_a_plain_copy_gets_no_row_of_a_source_that_becomes_encrypted(encrypts, copied):
    node = LoneNode()
    source = node.follower()
    async with node.assembly.copies.open(source, [Destination(30, 32, ALL_KEYS)], [layout.META]) as copy:
        copy.rows.step()
        (observe,) = source.partition.observers
        observe(WriteBatch(meta={b"a": b"first"}, encrypts=encrypts))
        observe(WriteBatch(meta={b"b": b"later"}))
        target = copy.staged[0].store
        assert [target.meta(b"a"), target.meta(b"b")] == copied
        assert copy.valid != encrypts


@pytest.mark.parametrize(("disk_s", "search_s", "step_s"), [(0, 0, 1), (0.7, 0, 1), (3, 0, 3), (0.7, 0.5, 1.5)])
def test_waiting_for_the_disk_counts_as_a_copys_rest_but_searching_does_not(disk_s, search_s, step_s, monkeypatch):
    monkeypatch.setattr(range_copy, "STEP_ROWS", 1)

    async def seconds_per_step():
        async def fetch(*_):
            await asyncio.sleep(search_s + disk_s)
            source.pages.total_search_s += search_s

        node, now = LoneNode(snapshot_bytes_per_second=STEP_COST_MIN), asyncio.get_running_loop().time
        source = node.follower()
        source.store.write(WriteBatch(source.store.applied(), meta={b"%d" % number: b"" for number in range(200)}))
        monkeypatch.setattr(source.pages, "fetch", fetch)
        async with node.assembly.copies.open(source, [Destination(30, 32, ALL_KEYS)], [layout.META]) as copy:
            began = now()
            for _ in range(100):
                await copy.advance()
            return (now() - began) / 100

    assert run_virtual(seconds_per_step()) == pytest.approx(step_s, rel=0.02)
