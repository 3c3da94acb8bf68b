"""The marker of a disk without plain data never lies beside any, although threads write and remove it."""

import asyncio
from random import Random

import pytest

from tests.support.builders.node import DATA, LoneNode, receive
from tests.support.samples.partition import leader_with_an_item
from tests.support.simulated.disk import SimulatedDisk
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.storagenode.space.plain_data import FILE_NAME, PlainData

MARKER = f"{DATA}/{FILE_NAME}"


async def test_the_marker_is_durably_gone_before_a_plain_entry_is_logged():
    node = LoneNode()
    hosted = node.follower()
    node.parts.plain.is_watched = True
    await node.parts.plain.record_gone(InlineExecutor())
    calls = []
    node.disk.fault = lambda operation, path: calls.append((operation, path, node.disk.exists(MARKER)))
    receive(hosted, *[entry.payload for entry in leader_with_an_item().log[1:]])
    assert (calls, node.parts.plain.is_gone) == ([], False)
    await asyncio.gather(node.flusher.run(), node.flusher.stop())
    assert calls[0] == ("sync", DATA, False)
    assert not node.log.pending()


@pytest.mark.parametrize("moment", ["before", "after"])
async def test_a_finding_wins_against_a_marker_that_a_thread_writes(moment):
    disk = SimulatedDisk()
    disk.make_directory(DATA)
    plain = PlainData(disk, DATA, is_watched=True, is_new=False)

    def find():
        if plain.found():
            plain.remove_marker()

    class Overtaken:
        async def run(self, write):
            for step in (find, write) if moment == "before" else (write, find):
                step()

    await plain.record_gone(Overtaken())
    disk.crash(Random(1))
    assert (plain.is_gone, disk.exists(MARKER)) == (False, False)
