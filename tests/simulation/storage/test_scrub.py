"""Damaged rows, in virtual time: the scrub finds them, replicas are made anew, and nobody reads a wrong value."""

import asyncio
from collections.abc import Callable
from contextlib import closing
from unittest.mock import patch

import orjson
import pytest

from tests.simulation.harness.replicas import checkpointed, follower, leader, numbers, replica
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE, SnapshotCluster, run
from tests.simulation.harness.stores import damage_row
from tests.support.stored_rows import stored_rows
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.dynamo.keys import partition_hash
from trizone.storagenode.replicas.applier import GATHER_SECONDS
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.health import HealthState
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.row_sums import row_hash
from trizone.storagenode.storage.store import StoreBroken, StoreFull, WriteBatch

pytestmark = pytest.mark.extended

INTERVAL = 2.0
FOUND_SECONDS = 3 * INTERVAL
KEY = "key-7"
ROW = layout.ITEM + partition_hash("S", KEY)


def key_of(hosted: HostedReplica) -> bytes:
    """The whole key of the item's row."""
    with closing(hosted.store.rows(ROW, ROW + b"\xff")) as found:
        return next(found)[0]


def hide(hosted: HostedReplica) -> None:
    """A row is there no more, and nothing says so."""
    damage_row(hosted.store, key_of(hosted), None)


def flip(hosted: HostedReplica) -> None:
    """A bit of the item's body has flipped."""
    key = key_of(hosted)
    value = bytearray(stored_rows(hosted.store)[key])
    value[-5] ^= 1
    damage_row(hosted.store, key, bytes(value))


async def repaired(made: SnapshotCluster, name: str, seconds: float = FOUND_SECONDS) -> None:
    """Wait until the node has repaired a replica."""
    assert await until(lambda: numbers(made, name)[3] == 1, seconds), f"{name} was not repaired"


async def get(made: SnapshotCluster, key: str, *, consistent: bool = True) -> HttpResponse:
    """One try of a read, without a client's retries."""
    body = {"TableName": TABLE, "Key": {"id": {"S": key}}, "ConsistentRead": consistent}
    headers = {b"x-amz-target": b"DynamoDB_20120810.GetItem", b"host": b"simulated"}
    return await made.cluster.routers[0].request(HttpRequest(b"POST", b"/", headers, orjson.dumps(body)))


def is_right(made: SnapshotCluster, key: str, answer: HttpResponse) -> bool:
    body = orjson.loads(answer.body)
    return answer.status == 200 and int(body["Item"]["n"]["N"]) == made.acknowledged[key]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("whose", [leader, follower])
def test_a_hidden_row_is_found_and_comes_back_from_the_log(whose: Callable[[SnapshotCluster], str]) -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(40)
        await made.settle()
        victim = whose(made)
        hide(replica(made, victim))
        await repaired(made, victim)
        assert numbers(made, victim) == (0, 1, 0, 1)
        await made.settle()
        assert is_right(made, KEY, await get(made, KEY))
        made.check()

    run(1, story, scrub_interval=INTERVAL)


def test_a_damaged_row_is_never_read_and_comes_back_from_the_checkpoint_before_it() -> None:
    async def story(made: SnapshotCluster) -> None:
        await fill(made)
        victim = leader(made)
        assert replica(made, victim).replica.first_position > 1
        flip(replica(made, victim))
        # Not the scrub: the read itself finds it, and another replica answers.
        assert is_right(made, KEY, await get(made, KEY))
        assert leader(made) != victim
        await repaired(made, victim)
        await made.settle()
        made.check()
        node = made.node(victim).node
        assert node is not None
        assert node.transfers.installer.installed == 0

    run(2, story, scrub_interval=600.0, **SMALL_STORES)


async def fill(made: SnapshotCluster) -> None:
    """Start, and write so much that all logs are trimmed."""
    await made.start()
    await made.write(300)
    await made.rest()
    await made.settle()


def test_a_replica_whose_checkpoint_is_damaged_too_gets_the_leaders_file() -> None:
    async def story(made: SnapshotCluster) -> None:
        await fill(made)
        victim = follower(made)
        hide(replica(made, victim))
        await checkpointed(replica(made, victim))
        await repaired(made, victim, 3 * FOUND_SECONDS)
        node = made.node(victim).node
        assert node is not None
        assert node.transfers.installer.installed == 1
        await made.settle()
        await made.write(20)
        await made.settle()
        made.check()

    run(3, story, scrub_interval=INTERVAL)


@pytest.mark.rotating
def test_a_replica_is_mended_by_the_leaders_snapshot_while_clients_write() -> None:
    flushed = Flusher.flushed

    async def slowly(flusher: Flusher) -> None:
        await asyncio.sleep(10 * GATHER_SECONDS)
        await flushed(flusher)

    async def story(made: SnapshotCluster) -> None:
        await fill(made)
        victim = follower(made)
        hide(replica(made, victim))
        await checkpointed(replica(made, victim))
        mended = asyncio.create_task(repaired(made, victim, 3 * FOUND_SECONDS))
        while not mended.done():
            await made.write(8)
        await mended
        await made.settle()
        made.check()
        await made.check_items()

    with patch.object(Flusher, "flushed", slowly):
        run(9, story, scrub_interval=INTERVAL)


def test_the_one_whole_replica_mends_the_two_others() -> None:
    async def story(made: SnapshotCluster) -> None:
        await fill(made)
        first, *others = sorted((member.name for member in made.cluster.nodes), key=lambda name: name != leader(made))
        for victim in (first, others[0]):
            flip(replica(made, victim))
        await asyncio.gather(*(checkpointed(replica(made, victim)) for victim in (first, others[0])))
        assert await until(lambda: numbers(made, first)[3] + numbers(made, others[0])[3] == 2, 120.0)
        await made.settle()
        assert is_right(made, KEY, await get(made, KEY))
        made.check()

    run(8, story, scrub_interval=INTERVAL, **SMALL_STORES)


def test_a_row_damaged_everywhere_fails_at_once_and_the_rest_is_served() -> None:
    async def story(made: SnapshotCluster) -> None:
        await fill(made)
        for member in made.cluster.nodes:
            flip(replica(made, member.name))
            await checkpointed(replica(made, member.name))
        loop = asyncio.get_running_loop()

        def hopeless() -> bool:
            return all(replica(made, member.name).health.state is HealthState.STRANDED for member in made.cluster.nodes)

        async def asked() -> None:
            while not hopeless():
                await get(made, KEY)
                await get(made, KEY, consistent=False)

        async with asyncio.timeout(120):
            await asked()
        for _ in range(3):
            began = loop.time()
            answer = await get(made, KEY)
            assert (answer.status, orjson.loads(answer.body)["__type"].rpartition("#")[2]) == (
                500,
                "InternalServerError",
            )
            assert loop.time() - began < 0.5
            assert is_right(made, "key-8", await get(made, "key-8"))
        assert await made.put(1)  # writes go on as well

    run(4, story, scrub_interval=600.0, **SMALL_STORES)


def test_the_replica_that_differs_from_two_others_is_made_anew() -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(60)
        await made.settle()
        for victim in (follower(made), leader(made)):
            store = replica(made, victim).store
            # As if apply had gone wrong: rows and sum agree with each other, and with nobody else.
            value = store.row(key := key_of(replica(made, victim)))
            hide(replica(made, victim))
            store._sum.value = (store._sum.value - row_hash(key, value)) % (1 << 128)
            await made.write(1, keys=1)
            await made.settle()
            await repaired(made, victim, 15 * FOUND_SECONDS)
            await made.settle()
            made.check()
        assert is_right(made, KEY, await get(made, KEY))

    run(5, story, scrub_interval=INTERVAL)


@pytest.mark.parametrize("whose", [leader, follower])
def test_a_store_that_cannot_be_written_is_made_anew(whose: Callable[[SnapshotCluster], str]) -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(30)
        await made.settle()
        victim = whose(made)
        broken, write = replica(made, victim).store, LmdbStore.write

        def refuse(store: LmdbStore, batch: WriteBatch) -> None:
            if store is broken and batch.applied.position > 20 and not numbers(made, victim)[3]:
                raise StoreBroken("MDB_CORRUPTED: Located page was wrong type")
            write(store, batch)

        with patch.object(LmdbStore, "write", refuse):
            await made.write(30)
            # The very same store is filled anew; from then on it may be written.
            node = made.node(victim).node
            assert node is not None
            node.upkeep.repairs.repaired += 1
            await until(lambda: not replica(made, victim).health.is_damaged, FOUND_SECONDS)
            await made.settle()
        made.check()
        await made.check_items()

    run(6, story, scrub_interval=600.0, **SMALL_STORES)


@pytest.mark.parametrize("whose", [leader, follower])
def test_a_store_without_room_goes_on_once_there_is_some(whose: Callable[[SnapshotCluster], str]) -> None:
    async def story(made: SnapshotCluster) -> None:
        await made.start()
        await made.write(30)
        await made.settle()
        victim = whose(made)
        full, write, tries = replica(made, victim).store, LmdbStore.write, 0

        def refuse(store: LmdbStore, batch: WriteBatch) -> None:
            nonlocal tries
            if store is full:
                tries += 1
                raise StoreFull("MDB_SHORT_WRITE")
            write(store, batch)

        with patch.object(LmdbStore, "write", refuse):
            await made.write(30)
            await made.check_items()
            assert leader(made) != victim
            assert await until(lambda: tries >= 12, 30)
        await made.settle()
        made.check()
        await made.check_items()

    run(7, story, scrub_interval=600.0)
