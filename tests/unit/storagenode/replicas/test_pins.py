"""Writes wait at a pin's bound until its work advances, and only a stalled reader loses its pin."""

import asyncio
from unittest.mock import Mock, patch

import pytest

from tests.support.builders.node import LoneNode, receive
from tests.support.samples.partition import leader_with_an_item
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.storagenode.replicas.pins import READER_BYTES_MIN, ROOM_BYTES_MIN, STALLED_S, PinBound, bound_reader
from trizone.storagenode.storage.store import Space

LIMIT = 12 << 20


def follower(spare_bytes=1 << 40):
    node = LoneNode(disk_reserve_bytes=1000)
    node.space.free = 1000 + spare_bytes
    return node, node.follower()


def commit_an_entry(node, hosted):
    receive(hosted, leader_with_an_item().log[1].payload)
    node.write_log()


@pytest.mark.parametrize(
    ("spare_bytes", "done_share", "grown_bytes", "hurries", "holds"),
    [
        (1 << 40, 0.0, 1 << 20, False, False),
        (1 << 40, 0.0, 2 << 20, True, False),
        (1 << 40, 0.0, 3 << 20, True, True),
        (1 << 40, 1.0, 3 << 20, False, False),
        (1 << 40, 1.0, LIMIT, True, True),
        (3 << 20, 1.0, 3 << 20, True, True),
        (0, 1.0, ROOM_BYTES_MIN // 2, False, False),
    ],
)
async def test_the_allowance_follows_the_work_and_the_free_space(spare_bytes, done_share, grown_bytes, hurries, holds):
    node, hosted = follower(spare_bytes)
    bound = PinBound(node.parts, hosted, LIMIT, is_gradual=True)
    bound.advanced(done_share)
    assert bound.check(grown_bytes)
    assert (bound.hurries, bound.holds) == (hurries, holds)
    bound.close()
    assert (hosted.applying.gatherers, hosted.applying.mirrors) == (0, [])


@in_virtual_time
async def test_entries_wait_at_the_limit_for_as_long_as_the_reader_advances():
    (node, hosted), end = follower(), Mock()
    bound = bound_reader(node.parts, hosted, end)
    with patch.object(hosted.store, "space", return_value=Space(2 * READER_BYTES_MIN, 0)):
        await asyncio.sleep(0.1)
        commit_an_entry(node, hosted)
        for step in range(1, 5):
            bound.advanced(step / 100)
            await asyncio.sleep(STALLED_S - 0.5)
            assert hosted.applying.held
        bound.close()
        await asyncio.sleep(0.1)
    assert (hosted.applying.held, end.called) == ([], False)


@in_virtual_time
async def test_a_stalled_reader_delays_no_write_and_loses_its_pin_at_the_limit():
    (node, hosted), end = follower(), Mock()
    bound = bound_reader(node.parts, hosted, end)
    with patch.object(hosted.store, "space", return_value=Space(READER_BYTES_MIN // 2, 0)) as space:
        await asyncio.sleep(0.1)
        commit_an_entry(node, hosted)
        await asyncio.sleep(STALLED_S / 2)
        bound.advanced(0.0)  # only asking again is no progress
        assert hosted.applying.held
        await asyncio.sleep(STALLED_S / 2 + 0.1)
        assert (hosted.applying.held, end.called) == ([], False)
        space.return_value = Space(2 * READER_BYTES_MIN, 0)
        await asyncio.sleep(1)
    assert (end.call_count, bound.is_closed) == (1, True)
