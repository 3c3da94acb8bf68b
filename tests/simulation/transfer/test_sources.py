"""A rebuild ends if any replica can supply a file, and its retries hold up no other partition or repair."""

import asyncio
import errno
from itertools import pairwise
from unittest.mock import patch

import pytest

from tests.simulation.harness.file_rebuilds import RESERVE, SLOW, run_rebuild
from tests.simulation.harness.replicas import MANY, follower, installed, replica
from tests.simulation.harness.snapshot_cluster import run
from tests.support.tiers import tiered
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until
from trizone.autoadmin.plans.stalls import STALLED_AFTER_S
from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.walking import RowsDamaged
from trizone.storagenode.transfer.download import Download
from trizone.storagenode.transfer.intake import Intake
from trizone.storagenode.transfer.pinning import FilePin
from trizone.storagenode.transfer.sender import Sender

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("crowded", tiered(extended=["the leader"], rotating=["both"]))
def test_a_leader_without_room_for_its_file_to_grow_supplies_it_only_if_no_other_replica_does(crowded):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        free = RESERVE + rebuild.sender.store.space().live * 3 // 4
        if crowded == "both":
            replica(world, rebuild.third).replica.snapshots.request_repair(1 << 40)
        with patch.object(world.node(rebuild.source).disk, "free", lambda _: free):
            await asyncio.sleep(2)  # until it has measured its disk
            await rebuild.begin(pieces=1)
        replica(world, rebuild.third).replica.snapshots.cancel_repair()
        await rebuild.finish(20)
        assert rebuild.offers == [rebuild.source if crowded == "both" else rebuild.third]

    run_rebuild(story, disk_reserve_bytes=RESERVE)


@pytest.mark.rotating
@pytest.mark.parametrize("is_third_crowded", [False, True])
def test_a_repair_spares_a_crowded_leader_if_another_has_room(is_third_crowded):
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin()
        await rebuild.finish()
        for name in (rebuild.source, rebuild.third)[: 1 + is_third_crowded]:
            world.node(name).disk.free = lambda _: RESERVE + rebuild.sender.store.space().live * 3 // 4
        await asyncio.sleep(2)  # until they have measured their disks
        assert rebuild.sender.serving
        hosted = replica(world, rebuild.target)
        hosted.events.damaged(hosted, Damage.DIVERGED, "a bit flipped")
        assert await until(lambda: installed(world, rebuild.target) == 2, 20)
        assert rebuild.offers[1:] == [rebuild.source if is_third_crowded else rebuild.third]

    run_rebuild(story, disk_reserve_bytes=RESERVE, expected_errors=("a bit flipped",))


@pytest.mark.rotating
def test_a_source_needs_no_space():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        for name in (rebuild.source, rebuild.third):
            rebuild.node(name).space.treat_as_full = True
        await rebuild.begin()
        await rebuild.finish()
        assert len(rebuild.offers) == 1

    run_rebuild(story, expected_errors=("is short of space",))


@pytest.mark.rotating
@pytest.mark.parametrize("first_piece", [0, 2])
@pytest.mark.parametrize("trouble", ["hangs", "fails", "has a bug"])
def test_a_leader_that_cannot_read_its_file_is_passed_over_before_that_counts_as_a_stall(trouble, first_piece):
    async def story(rebuild, world):
        async def troubled(pin, number):
            if pin.hosted is rebuild.sender and number >= first_piece and not mended.is_set():
                if trouble != "hangs":
                    raise OSError(errno.EMFILE, "too many open files") if trouble == "fails" else KeyError("planted")
                await mended.wait()
            return await read(pin, number)

        await rebuild.prepare(world)
        read, mended = FilePin.read, asyncio.Event()
        with patch.object(FilePin, "read", troubled):
            await rebuild.begin()
            assert await until(lambda: rebuild.third in rebuild.offers, STALLED_AFTER_S)
            assert await until(lambda: installed(world, rebuild.target), 20)
            mended.set()
        world.cluster.failures[:] = [each for each in world.cluster.failures if "planted" not in each]
        await world.settle()
        world.check()

    with expecting_errors():
        run_rebuild(story, expected_errors=("planted",), **SLOW)


@pytest.mark.rotating
def test_a_download_resumes_after_a_long_silence_if_no_other_source_answers():
    async def story(rebuild, world):
        await rebuild.prepare(world)
        await rebuild.begin(pieces=2)
        for name in (rebuild.source, rebuild.third):
            world.cluster.network.cut(name, rebuild.target)
        await asyncio.sleep(25)
        await world.node(rebuild.third).crash()
        world.cluster.network.mend()
        assert await until(lambda: installed(world, rebuild.target), 40)
        assert rebuild.offers == [rebuild.source]

    run_rebuild(story, **SLOW)


async def restart_without_state(world):
    """A follower keeps its trimmed log, but loses its store. Returns its name."""
    await world.start()
    await world.write(MANY)
    await world.rest()
    member = world.node(follower(world))
    await member.crash(power_lost=True)
    member._forget_stores()
    member.start()
    assert await until(member.hosted_all, 5.0)
    return member.name


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "step", "error"),
    [
        (Intake, "begin", OSError(errno.ENOSPC, "no space")),
        (Intake, "store", OSError(errno.EDQUOT, "quota")),
        (Download, "open", OSError(errno.EIO, "I/O error")),
        (Download, "verify", RowsDamaged("a row is damaged")),
    ],
)
def test_an_idle_partition_retries_a_failed_installation_less_and_less_often(monkeypatch, owner, step, error):
    real, times = getattr(owner, step), []

    async def failing(*arguments):
        times.append(asyncio.get_running_loop().time())
        if len(times) <= 5:
            raise error
        return await real(*arguments)

    async def story(world):
        away = await restart_without_state(world)
        assert await until(lambda: len(times) > 5, 200, step=1)
        await world.settle()
        assert [later - earlier for earlier, later in pairwise(times[:6])] == pytest.approx([5, 10, 20, 40, 60], abs=2)
        assert installed(world, away) == 1
        await world.check_items()

    monkeypatch.setattr(owner, step, failing)
    run(6, story, expected_errors=("is of no use", "has lost its state", "could not be kept"))


def withhold_files(monkeypatch, applies):
    """Replicas for which `applies` holds never have a file ready. Returns the requests that they put off."""
    real, requests = Sender._answer, []

    async def answer(sender, hosted, request):
        if not applies(hosted):
            return await real(sender, hosted, request)
        requests.append(request)
        return SnapshotReply(state=SnapshotReply.PREPARING)

    monkeypatch.setattr(Sender, "_answer", answer)
    return requests


@pytest.mark.rotating
def test_a_repair_does_not_wait_for_a_leader_that_only_promises_a_file(monkeypatch):
    requests = withhold_files(monkeypatch, lambda hosted: hosted.replica.role == "leader")

    async def story(world):
        away = await restart_without_state(world)
        assert await until(lambda: requests, 5)
        hosted = replica(world, away)
        hosted.events.damaged(hosted, Damage.STORE, "a bit flipped")
        assert await until(lambda: installed(world, away), 10, step=0.5)
        await world.check_items()

    run(6, story, expected_errors=("has lost its state", "a bit flipped"))


@pytest.mark.rotating
def test_a_repair_does_not_wait_for_the_pause_after_a_failed_attempt():
    async def story(world):
        with patch.object(Download, "verify", side_effect=RowsDamaged("a row is damaged")) as verify:
            away = await restart_without_state(world)
            assert await until(lambda: verify.call_count == 4, 60, step=1)
        hosted = replica(world, away)
        hosted.events.damaged(hosted, Damage.STORE, "a bit flipped")
        assert await until(lambda: installed(world, away), 10)
        await world.check_items()

    run(6, story, expected_errors=("is of no use", "has lost its state", "a bit flipped"))


@pytest.mark.rotating
def test_a_fetch_that_gets_nothing_makes_way_for_other_partitions(monkeypatch):
    monkeypatch.setattr("trizone.storagenode.transfer.installer.FETCHES_MAX", 1)

    async def story(world):
        await world.start()
        await world.node("node-a").crash()
        await world.write(2 * MANY)
        await world.rest()
        own = {each.partition_id for each in world.hosted("node-b")}

        def is_first_asked(hosted):
            return hosted.partition_id == requests[0].partition if requests else hosted.partition_id in own

        def filled():
            return sum(each.partition.applied.items > 0 for each in world.hosted("node-a"))

        with monkeypatch.context() as patches:
            requests = withhold_files(patches, is_first_asked)
            world.node("node-a").start()
            assert await until(lambda: requests, 5)
            assert await until(lambda: filled() == 1, 30, step=0.5)
        await world.settle()
        assert filled() == 2
        world.check()

    run(5, story, partitions=2)


@pytest.mark.rotating
def test_the_pause_between_the_sources_of_a_repair_does_not_grow(monkeypatch):
    times = []

    async def failing(*_):
        times.append(asyncio.get_running_loop().time())
        raise OSError(errno.ENOSPC, "no space")

    async def story(world):
        await world.start()
        await world.write(20)
        hosted = replica(world, follower(world))
        hosted.events.damaged(hosted, Damage.DIVERGED, "a bit flipped")
        assert await until(lambda: len(times) >= 4, 60, step=1)
        assert times[3] - times[2] == pytest.approx(5, abs=1)

    monkeypatch.setattr(Intake, "begin", failing)
    run(5, story, expected_errors=("could not be kept", "a bit flipped"))


@pytest.mark.rotating
def test_a_young_store_in_memory_is_sent_too(monkeypatch):
    async def story(world):
        await world.start()
        await world.write(2)
        await world.settle()
        hosted = replica(world, name := follower(world))
        assert all(replica(world, each.name).store.checkpoints is None for each in world.cluster.nodes)
        hosted.events.damaged(hosted, Damage.DIVERGED, "a bit flipped")
        assert await until(lambda: installed(world, name), 5)
        await world.settle()
        world.check()

    monkeypatch.setattr("trizone.storagenode.replicas.young_stores.YOUNG_SECONDS", 1000)
    run(5, story, expected_errors=("a bit flipped",))
