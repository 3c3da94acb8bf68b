"""Trimming and rebuilding, in virtual time on simulated disks: what bounds the log, and what brings replicas back."""

import asyncio
import errno
from functools import partial
from random import Random

import orjson
import pytest

from tests.simulation.harness import snapshot_cluster
from tests.simulation.harness.replicas import MANY, damage_checkpoint, follower, installed, leader, replica
from tests.simulation.harness.snapshot_cluster import SnapshotCluster
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.cluster.settings import DEFAULT_LARGE_STORE_BYTES
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.storage.generations import Generations

pytestmark = pytest.mark.extended

KEPT_SECONDS = 4.0
run = partial(snapshot_cluster.run, large_store_bytes=DEFAULT_LARGE_STORE_BYTES)


def log_size(made: SnapshotCluster, name: str) -> int:
    node = made.node(name).node
    assert node is not None
    return node.log.size


@pytest.mark.rotating_repeats
def test_a_follower_that_was_away_for_long_is_rebuilt_from_a_peers_file() -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(50)
        away = follower(made)
        last = replica(made, away).replica.last_position
        await made.node(away).crash()
        await made.write(2 * MANY)
        assert replica(made, leader(made)).replica.first_position > last + 1
        made.node(away).start()
        await made.settle()
        assert installed(made, away) == 1
        assert replica(made, away).replica.first_position > last + 1
        await made.write(50)
        await made.settle()
        made.check()
        await made.check_items()

    run(1, story)


def test_a_follower_that_was_away_for_a_moment_catches_up_from_the_log() -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(50)
        away = follower(made)
        await made.node(away).crash()
        await made.write(MANY // 2)
        made.node(away).start()
        await made.settle()
        assert installed(made, away) == 0
        made.check()

    run(2, story)


def test_after_a_power_cut_the_state_comes_from_the_own_checkpoint_and_log() -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(MANY)
        await made.rest()
        away = follower(made)
        first = replica(made, away).replica.first_position
        assert first > 1
        await made.node(away).crash(power_lost=True)
        made.node(away).start()
        await made.settle()
        assert installed(made, away) == 0
        made.check()
        await made.check_items()

    run(3, story)


@pytest.mark.rotating
def test_when_all_lose_power_at_once_nothing_acknowledged_is_missing() -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(MANY)
        await made.rest()
        for member in made.cluster.nodes:
            await member.crash(power_lost=True)
        made.cluster.start()
        await made.settle()
        made.check()
        await made.check_items()
        assert all(installed(made, member.name) == 0 for member in made.cluster.nodes)

    run(4, story)


async def restart_without_state(made: SnapshotCluster) -> str:
    """A follower keeps its trimmed log, but loses its store. Returns its name."""
    await made.start()
    await made.write(MANY)
    await made.rest()
    member = made.node(follower(made))
    await member.crash(power_lost=True)
    member._forget_stores()
    member.start()
    assert await until(lambda: member.node is not None and bool(member.node.address), 5.0)
    return member.name


@pytest.mark.rotating
def test_the_state_of_a_lost_store_comes_from_the_leader() -> None:
    async def story(made: SnapshotCluster) -> None:
        away = await restart_without_state(made)
        await made.settle()
        assert installed(made, away) == 1
        made.check()
        await made.check_items()

    run(5, story, expected_errors=("has lost its state",))


async def damage_a_follower(made: SnapshotCluster, fault=Damage.STORE) -> str:
    await made.start()
    await made.write(MANY)
    await made.rest()
    hosted = replica(made, name := follower(made))
    await damage_checkpoint(hosted)
    hosted.events.damaged(hosted, fault, "a bit flipped")
    return name


@pytest.mark.rotating
@pytest.mark.parametrize("cause", [restart_without_state, damage_a_follower])
@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EIO])
def test_a_store_that_cannot_be_renamed_leaves_no_replica_without_state(monkeypatch, cause, code):
    real, left = Generations.choose, [code]

    def failing(*arguments):
        if left:
            raise OSError(left.pop(), "the rename failed")
        real(*arguments)

    async def story(made: SnapshotCluster) -> None:
        member = made.node(await cause(made))
        assert await until(lambda: not left, 5)
        await made.write(20)
        await made.settle()
        assert await until(lambda: replica(made, member.name).health.serves, 10)
        await made.settle()
        made.check()
        await made.check_items()

    monkeypatch.setattr(Generations, "choose", failing)
    run(5, story, expected_errors=("the rename failed", "has lost its state", "a bit flipped"))


def test_while_a_state_is_made_of_the_log_because_its_store_is_lost_the_log_stays() -> None:
    """The log says that a checkpoint covers its beginning, and that checkpoint is gone."""

    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(MANY // 4)
        away = follower(made)
        member = made.node(away)
        node = member.node
        assert node is not None
        assert await until(lambda: node.log.snapshot_position(replica(made, away).partition_id), 10.0)
        assert replica(made, away).replica.first_position == 1
        await member.crash(power_lost=True)
        member._forget_stores()
        for other in made.cluster.nodes:
            if other is not member:
                made.cluster.network.cut(away, other.name)
        member.start()  # and nobody tells it what is committed
        assert await until(lambda: member.node is not None and bool(member.node.address), 5.0)
        assert replica(made, away).replica.applied == 0
        await asyncio.sleep(KEPT_SECONDS)
        await made.rest()
        assert replica(made, away).replica.first_position == 1
        made.cluster.network.mend()
        await made.settle()
        assert installed(made, away) == 0
        made.check()
        await made.check_items()

    run(15, story, log_keep_seconds=KEPT_SECONDS)


@pytest.mark.rotating
def test_the_log_stays_within_its_bound_though_idle_partitions_pin_it() -> None:
    bound = 2 << 20

    async def story(made: SnapshotCluster) -> None:
        tables = ("items", *(f"idle-{number}" for number in range(9)))
        await made.start(tables)
        for round_ in range(6):
            await made.write(MANY // 2, keys=5)
            for member in made.cluster.nodes:
                assert log_size(made, member.name) <= bound, f"round {round_}"
        assert [len(made.hosted("node-a", table)) for table in tables] == [3] * 10
        for member in made.cluster.nodes:
            assert member.node is not None
            assert member.node.log.oldest_segment > 1
        await made.settle()
        made.check()

    run(6, story, partitions=3, log_bytes_max=bound)


@pytest.mark.rotating
def test_a_file_that_is_mostly_empty_is_replaced_by_its_compact_copy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("trizone.storagenode.upkeep.compactor.COMPACT_BYTES", 64 << 10)

    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(MANY, keys=MANY)
        for number in range(MANY - 20):
            await made.client.call("DeleteItem", {"TableName": "items", "Key": {"id": {"S": f"key-{number + 1}"}}})
            made.acknowledged.pop(f"key-{number + 1}", None)
        await made.write(MANY // 2, keys=5)
        await made.rest()
        await made.settle()
        for member in made.cluster.nodes:
            assert member.node is not None
            assert member.node.upkeep.compactor.compacted >= 1
            space = replica(made, member.name).store.space()
            assert space.file <= max(2 * space.live, space.live + (64 << 10))
        made.check()
        await made.check_items()
        # It is the file in use: what is written into it is there after a restart.
        for member in made.cluster.nodes:
            await member.crash()
        made.cluster.start()
        await made.settle()
        made.check()
        await made.check_items()

    run(7, story)


def test_a_retry_whose_answer_was_trimmed_is_told_so_and_not_done_again() -> None:
    async def put(made: SnapshotCluster, value: str, invocation: str) -> HttpResponse:
        headers = {
            b"x-amz-target": b"DynamoDB_20120810.PutItem",
            b"amz-sdk-invocation-id": invocation.encode(),
            b"host": b"simulated",
        }
        body = orjson.dumps({"TableName": "items", "Item": {"id": {"S": "it"}, "v": {"S": value}}})
        return await made.cluster.routers[0].request(HttpRequest(b"POST", b"/", headers, body))

    async def story(made: SnapshotCluster) -> None:
        await made.start()
        assert (await put(made, "first", "one")).status == 200
        assert (await put(made, "first", "one")).status == 200, "it is answered from its entry"
        assert (await put(made, "second", "two")).status == 200
        await made.write(MANY)
        await made.rest()
        again = await put(made, "first", "one")
        assert again.status == 500
        assert b"done before" in again.body
        reply = await made.client.call("GetItem", {"TableName": "items", "Key": {"id": {"S": "it"}}})
        assert reply is not None
        assert reply.body["Item"]["v"] == {"S": "second"}
        await made.settle()
        made.check()

    run(8, story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", tiered(range(100, 102), slow=range(102, 108), soak=range(1000, 1100)))
def test_crashes_at_any_moment_lose_nothing(seed: int) -> None:
    """Nodes die and lose power in the middle of whatever their disks do, while checkpoints are taken, logs trimmed and
    followers rebuilt all the time."""
    run_crashes(seed)


def run_crashes(seed: int) -> None:
    """Break nodes again and again under load; then heal, and look whether all is there."""
    random = Random(seed)
    over = asyncio.Event()

    async def write(made: SnapshotCluster) -> None:
        while not over.is_set():
            await made.put(keys=40)

    async def story(made: SnapshotCluster) -> None:
        await made.start()
        writing = [asyncio.ensure_future(write(made)) for _ in range(4)]
        for _ in range(8):
            await asyncio.sleep(random.uniform(0.05, 0.5))
            await break_one(made, random)
        over.set()
        await asyncio.gather(*writing)
        made.cluster.start()
        await made.settle()
        made.check()
        await made.check_items()
        assert any(replica(made, member.name).replica.first_position > 1 for member in made.cluster.nodes)

    run(seed, story, log_bytes_max=1 << 20)


async def break_one(made: SnapshotCluster, random: Random) -> None:
    """End one node somehow, and start it again a little or much later."""
    member = random.choice(made.cluster.nodes)
    power_lost = random.random() < 0.5
    if random.random() < 0.7:
        member.crash_at(random.choice(("write", "sync")), random.randint(0, 60), power_lost=power_lost)
        await until(lambda: member.down, 1.0)
    await member.crash(power_lost=power_lost)
    await asyncio.sleep(random.choice((0.0, 0.2, 1.5)))
    assert await until(lambda: member.down, 1.0)
    member.start()
