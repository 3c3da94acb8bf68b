"""The log after a file stays for as long as its receiver makes progress, and no longer."""

import asyncio
from contextlib import nullcontext
from functools import partial
from random import Random
from unittest.mock import patch

import pytest

from tests.simulation.harness.file_rebuilds import RESERVE, run_rebuild, verify_slowly
from tests.simulation.harness.replicas import MANY, installed, replica
from tests.simulation.harness.snapshot_cluster import SMALL, TABLE
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.storagenode.replicas.walking import require_whole
from trizone.storagenode.transfer import download
from trizone.storagenode.transfer.progress import DownloadProgress
from trizone.storagenode.trimming.leases import LogLeases

pytestmark = pytest.mark.extended


async def hand_over(world, name, successor_name):
    hosted, successor, now = replica(world, name), replica(world, successor_name), world.node(name).clock.boottime()
    hosted.raft.perform(hosted.replica.elections.hand_over(successor.replica.replica, now))
    assert await until(lambda: successor.serving, 5)


def installs_slowly_beside_writes(trouble="none"):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        if trouble == "nearly full log":
            rebuild.node(rebuild.source).trimming.trimmer.fullness = lambda: 0.8
        leaders_disk = world.node(rebuild.source).disk
        is_crowded = trouble == "crowded leader"
        with patch.object(leaders_disk, "free", lambda _: RESERVE + (800 << 10)) if is_crowded else nullcontext():
            await asyncio.sleep(2)  # until it has measured its disk
            await rebuild.begin(pieces=1)
        if trouble == "another leader":
            await hand_over(world, rebuild.source, rebuild.third)
        while not installed(world, rebuild.target) and len(rebuild.offers) == 1:
            await world.write(2)
            await asyncio.sleep(1)
        assert rebuild.offers == [rebuild.third if is_crowded else rebuild.source], "the download begins again"
        await rebuild.finish()
        assert len(rebuild.offers) == 1, "the download begins again"

    with patch.object(download, "require_whole", verify_slowly):
        run_rebuild(story, disk_reserve_bytes=RESERVE)


@pytest.mark.parametrize(
    "trouble", tiered(extended=["none"], rotating=["crowded leader", "nearly full log", "another leader"])
)
def test_a_rebuild_whose_installation_outlasts_a_lease_finishes_beside_writes(trouble):
    installs_slowly_beside_writes(trouble)


async def write_twice_the_logs_bound(world, log):
    """Fill the log through another table, so that the pinned file does not grow."""
    await world.write(1)
    for number in range(100):
        item = {"id": {"S": "other"}, "data": {"S": Random(number).randbytes(20_000).hex()}}
        assert log.size < SMALL["log_bytes_max"], "the receiver fills the log"
        assert not (await world.client.call("PutItem", {"TableName": "other", "Item": item})).error
        await asyncio.sleep(2)


def is_stuck(trouble="hung verification"):
    async def when_mended(*arguments):
        await mended.wait()
        await require_whole(*arguments)

    async def story(rebuild, world):
        await world.start((TABLE, "other"))
        await rebuild.prepare(world)
        with patch.object(world.node(rebuild.target).disk, "free", lambda _: 1 << (20 if is_full else 40)):
            await rebuild.begin(pieces=1)
            await write_twice_the_logs_bound(world, rebuild.node(rebuild.source).log)
        mended.set()
        await rebuild.finish()

    mended, is_full = asyncio.Event(), trouble == "full disk"
    with patch.object(download, "require_whole", when_mended):
        run_rebuild(story, disk_reserve_bytes=RESERVE, expected_errors=("is short of space",))


@pytest.mark.rotating
@pytest.mark.parametrize("trouble", ["full disk", "hung verification"])
def test_a_receiver_that_is_stuck_does_not_fill_the_senders_log(trouble):
    is_stuck(trouble)


@pytest.mark.rotating
@pytest.mark.parametrize("hands_over", [False, True])
def test_a_finished_transfer_does_not_fill_the_log_before_its_lease_ends(hands_over):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin()
        await rebuild.finish()
        if hands_over:
            await hand_over(world, rebuild.source, rebuild.target)
        for _ in range(12):
            await world.write(MANY // 4)
            await asyncio.sleep(0.3)
            assert rebuild.node(rebuild.source).log.size < SMALL["log_bytes_max"]
        assert rebuild.lease_holders() == {rebuild.source, rebuild.third}

    run_rebuild(story)


MUTANTS = Mutants()
MUTANTS.add(
    "no lease keeps the log",
    partial(installs_slowly_beside_writes, "nearly full log"),  # a shorter one is kept for any absent follower
    "the download begins again",
    replaced(LogLeases, "first_leased", lambda *_: None),
)
MUTANTS.add(
    "a lease is renewed without progress",
    is_stuck,
    "the receiver fills the log",
    patch.object(DownloadProgress, "moved_at", property(lambda _: 1e12, lambda *_: None), create=True),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
