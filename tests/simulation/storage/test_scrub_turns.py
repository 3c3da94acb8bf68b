"""The scrub goes on where a restart has interrupted it, and says how long ago it checked its oldest replica."""

import asyncio
from unittest.mock import patch

import pytest

from tests.simulation.harness.snapshot_cluster import SMALL_STORES, run
from tests.support.waiting import until
from trizone.storagenode.upkeep.scrub import Scrub
from trizone.storagenode.upkeep.scrub_dates import FILE_NAME

pytestmark = pytest.mark.extended

PARTITIONS, REPLICA_S = 6, 2.5
SLOW = {"scrub_bytes_per_second": int(10 * 3100 / REPLICA_S), "log_segment_bytes": 1 << 20, "log_bytes_max": 64 << 20}
"""Each replica has about ten items, which count 3,100 bytes each."""


async def filled(made):
    await made.start()
    await made.write(60, keys=60)
    await made.settle()
    return made.cluster.nodes[0]


async def restart(made, member, down_s=0.0, change=lambda: None):
    member.stop_cleanly()
    assert await until(lambda: member.down, 20)
    change()
    await asyncio.sleep(down_s)
    member.start()
    assert await until(lambda: len(made.hosted(member.name)) == PARTITIONS, 20)
    return member.node.upkeep.scrub


def test_a_node_that_lives_shorter_than_a_round_checks_all_its_replicas():
    checked, check = [], Scrub.check

    async def recorded(self, hosted):
        await check(self, hosted)
        checked.append(hosted)

    async def story(made):
        member, partitions = await filled(made), set()
        for _ in range(4):
            await restart(made, member)
            checked.clear()
            ours = made.hosted(member.name)
            assert await until(lambda ours=ours: len(set(ours) & set(checked)) >= 3, 60, 0.05)
            partitions |= {hosted.partition_id for hosted in ours if hosted in checked}
        assert len(partitions) == PARTITIONS

    with patch.object(Scrub, "check", recorded):
        run(1, story, partitions=PARTITIONS, **SLOW)


@pytest.mark.parametrize("is_damaged", [False, True])
def test_the_oldest_age_outlasts_a_stop_and_falls_with_the_next_round(is_damaged):
    async def story(made):
        member = await filled(made)
        scrub = await restart(made, member)
        assert await until(lambda: scrub.replicas_checked >= len(member.hosted_all()), 60)
        assert await until(lambda: scrub._dates._is_saved, 10)

        def damage():
            if is_damaged:
                member.disk.open(f"data/{FILE_NAME}").write_at(9, b"!")

        scrub = await restart(made, member, 30.0, damage)
        assert await until(lambda: scrub.oldest_age_s, 2)
        assert (scrub.oldest_age_s > 30) != is_damaged
        assert await until(lambda: scrub.replicas_checked >= len(member.hosted_all()), 60)
        assert scrub.oldest_age_s < 30

    run(2, story, partitions=PARTITIONS, **SLOW, **SMALL_STORES)


def test_the_scrub_ends_although_a_stream_adds_rows_faster_than_its_rate():
    async def story(made):
        await made.start()
        stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
        reply = await made.client.call("UpdateTable", {"TableName": "items", "StreamSpecification": stream})
        assert not reply.error
        await made.write(60)
        member = made.cluster.nodes[0]
        (hosted,), scrub = made.hosted(member.name), member.node.upkeep.scrub
        before, checking = scrub.replicas_checked, asyncio.ensure_future(scrub.check(hosted))
        for _ in range(100):  # each time, more than the scrub may read
            await made.write(4)
            if await until(checking.done, 0.1, 0.1):
                break
        assert checking.done()
        assert scrub.replicas_checked > before

    with patch("trizone.storagenode.replicas.walking.SLICE_ROWS", 8):
        run(3, story, **SLOW | {"scrub_bytes_per_second": 100_000})
