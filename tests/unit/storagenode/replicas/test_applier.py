"""When replicas apply: after others had their turn, once for all that came, and late unless something waits for it."""

import asyncio
from functools import cache
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from tests.support.builders.node import LoneNode, acknowledge, receive
from tests.support.samples.partition import TABLE, Leader, item, put
from tests.support.samples.regional import EAST, WEST, global_table
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.replication.lease import NEVER
from trizone.storagenode.core.store_errors import StoreFull
from trizone.storagenode.replicas.applier import BACKLOG, GATHER_SECONDS, Applier
from trizone.storagenode.replicas.apply_queue import SMALL_BYTES, ApplyQueue
from trizone.storagenode.replicas.hosted import HostedReplica


@cache
def _put_of(size: int) -> bytes:
    return Leader().decide(put(item("a", 1, v={"S": "x" * size}), operation_id=0)).payload


def _queue_write(hosted: HostedReplica, size: int = SMALL_BYTES) -> None:
    """Commit a write, which then waits to be applied. By default it makes the queue a large one."""
    hosted.propose(_put_of(size))
    acknowledge(hosted)


def _waiting(node: LoneNode, name: str, happened: list[str], size: int = SMALL_BYTES) -> HostedReplica:
    """Open a replica with a queued write. Each apply adds to `happened`, and so does the loop's next turn."""

    def note(_batch) -> None:
        happened.append(name)
        asyncio.get_running_loop().call_soon(happened.append, f"after {name}")

    hosted = node.leader(len(node.replicas.open) + 1)
    hosted.partition.observers.append(note)
    _queue_write(hosted, size)
    return hosted


def _made(happened: list[str]) -> tuple[Applier, HostedReplica, HostedReplica]:
    node = LoneNode()
    return Applier(node.space.is_ample), _waiting(node, "first", happened), _waiting(node, "second", happened)


def test_due_work_comes_before_every_replicas_turn() -> None:
    async def scenario() -> None:
        happened: list[str] = []
        applier, first, second = _made(happened)
        running = asyncio.create_task(applier.run())
        await asyncio.sleep(0)

        for hosted in (first, second, first):
            applier.soon(hosted)
        asyncio.get_running_loop().call_soon(happened.append, "acknowledged")
        await asyncio.sleep(GATHER_SECONDS / 2)
        assert happened == ["acknowledged", "first", "after first", "second", "after second"]
        running.cancel()

    run_virtual(scenario())


def test_entries_gather_until_their_time_is_over_or_something_waits() -> None:
    async def scenario() -> None:
        happened: list[str] = []
        applier, first, second = _made(happened)
        running = asyncio.create_task(applier.run())

        applier.later(first)
        await asyncio.sleep(GATHER_SECONDS * 0.9)
        applier.later(first)
        assert happened == []
        await asyncio.sleep(GATHER_SECONDS * 0.2)
        assert happened == ["first", "after first"]

        _queue_write(first)
        applier.later(first)
        await asyncio.sleep(GATHER_SECONDS * 0.5)
        applier.soon(second)
        await asyncio.sleep(GATHER_SECONDS * 0.1)
        assert happened[2:] == ["second", "after second"]

        await asyncio.sleep(GATHER_SECONDS * 0.5)
        assert happened[4:] == ["first", "after first"]
        running.cancel()

    run_virtual(scenario())


def test_the_nodes_of_a_machine_apply_at_the_same_moments() -> None:
    async def scenario() -> None:
        loop, moments, running = asyncio.get_running_loop(), [], []
        for _ in range(3):
            applier, hosted, _ = _made([])
            hosted.partition.observers.append(lambda _: moments.append(loop.time()))
            running.append(asyncio.create_task(applier.run()))
            applier.later(hosted)
            await asyncio.sleep(GATHER_SECONDS / 5)
        await asyncio.sleep(GATHER_SECONDS)
        assert moments == [moments[0]] * 3
        for task in running:
            task.cancel()

    run_virtual(scenario())


def test_urgent_replicas_pass_a_backlog_without_starving_it() -> None:
    async def scenario() -> None:
        happened: list[str] = []
        applier, first, second = _made(happened)
        running = asyncio.create_task(applier.run())
        node = LoneNode()
        for _ in range(2 * BACKLOG):
            applier.later(_waiting(node, "follower", happened))
        applier._take_due(1)
        applier.soon(first)
        applier.soon(second)
        await asyncio.sleep(GATHER_SECONDS)
        assert happened[:3] == ["follower", "first", "second"]
        assert happened.count("follower") == 2 * BACKLOG
        running.cancel()

    run_virtual(scenario())


def test_small_queues_take_turns_for_half_a_second_at_most() -> None:
    async def scenario() -> None:
        happened: list[str] = []
        applier, large, _ = _made(happened)
        running = asyncio.create_task(applier.run())
        node = LoneNode()
        for _ in range(100):
            applier.later(_waiting(node, "small", happened, size=1))
        applier.later(large)
        await asyncio.sleep(0.06)
        assert (happened.count("small"), happened.count("first")) == (3, 1)
        await asyncio.sleep(0.45)
        assert happened.count("small") == 100
        running.cancel()

    run_virtual(scenario())


@pytest.mark.parametrize(
    ("size", "ample_space", "feeds", "applies"),
    [(1000, True, False, 5), (192 << 10, True, False, 20), (1000, False, False, 20), (1000, True, True, 20)],
)
def test_entries_gather_for_longer_unless_they_are_large_or_awaited_or_space_is_scarce(
    size, ample_space, feeds, applies
):
    async def applies_in_a_second():
        moments, applier = set(), Applier(lambda: ample_space)
        hosted = LoneNode().leader(4, global_table(EAST, WEST)[EAST] if feeds else TABLE)
        hosted.partition.observers.append(lambda _: moments.add(asyncio.get_running_loop().time()))
        running = asyncio.create_task(applier.run())
        for _ in range(101):
            _queue_write(hosted, size)
            applier.later(hosted)
            await asyncio.sleep(0.01)
        running.cancel()
        return len(moments)

    assert run_virtual(applies_in_a_second()) == applies


@pytest.mark.parametrize(
    ("table", "may_wait"),
    [(TABLE, True), (replace(TABLE, archived=True), True), (global_table(EAST, WEST)[EAST], False)],
    ids=["no reader", "archive", "region"],
)
@in_virtual_time
async def test_a_large_leader_may_wait_unless_it_sends_its_changes(table, may_wait):
    hosted = LoneNode().leader(4, table)
    hosted.store.is_large = True
    _queue_write(hosted, 1)
    assert (hosted.feeds_readers, hosted.may_apply_late) == (table is not TABLE, may_wait)


@in_virtual_time
async def test_waiting_entries_keep_a_follower_fresh_only_until_its_store_refuses_them():
    node = LoneNode()
    hosted = node.follower()
    hosted.store.is_large = True

    def level_at() -> float:
        return hosted.freshness.level_at(hosted.replica, node.clock.boottime(), hosted.applying.readable)

    with patch.object(ApplyQueue, "flush"):
        receive(hosted, _put_of(1))
    assert level_at() > NEVER
    with patch.object(hosted.store, "write", side_effect=StoreFull("no space")):
        hosted.applying.flush()
    assert level_at() == NEVER
