"""When replicas apply: after others had their turn, once for all that came, and late unless something waits for it."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import cast
from unittest.mock import Mock

import pytest

from tests.support.simulated.virtual_loop import run_virtual
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.replicas.applier import BACKLOG, GATHER_SECONDS, Applier
from trizone.storagenode.replicas.apply_queue import ApplyQueue
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.memory_store import MemoryStore


class Replica:
    is_small = feeds_readers = False

    partition = SimpleNamespace(applied=SimpleNamespace(position=1))

    def __init__(self, name: str, happened: list[str]) -> None:
        self._name = name
        self._happened = happened

    @property
    def applying(self):
        return self

    def flush(self) -> None:
        self._happened.append(self._name)
        asyncio.get_running_loop().call_soon(self._happened.append, f"after {self._name}")


def _made(happened: list[str]) -> tuple[Applier, HostedReplica, HostedReplica]:
    first, second = (cast(HostedReplica, Replica(name, happened)) for name in ("first", "second"))
    return Applier(), first, second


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
            hosted.flush = lambda: moments.append(loop.time())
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
        for _ in range(10 * BACKLOG):
            applier.later(cast(HostedReplica, Replica("follower", happened)))
        applier._take_due(1)
        applier.soon(first)
        applier.soon(second)
        await asyncio.sleep(GATHER_SECONDS)
        assert happened[:3] == ["follower", "first", "second"]
        assert happened.count("follower") == 10 * BACKLOG
        running.cancel()

    run_virtual(scenario())


def test_small_queues_take_turns_for_half_a_second_at_most() -> None:
    async def scenario() -> None:
        happened: list[str] = []
        applier, large, _ = _made(happened)
        running = asyncio.create_task(applier.run())
        for _ in range(100):
            small = Replica("small", happened)
            small.is_small = True
            applier.later(small)
        applier.later(large)
        await asyncio.sleep(0.06)
        assert (happened.count("small"), happened.count("first")) == (3, 1)
        await asyncio.sleep(0.45)
        assert happened.count("small") == 100
        running.cancel()

    run_virtual(scenario())


@pytest.mark.parametrize(
    ("size", "ample_space", "feeds", "applies"),
    [(1000, True, False, 5), (512 << 10, True, False, 20), (1000, False, False, 20), (1000, True, True, 20)],
)
def test_entries_gather_for_longer_unless_they_are_large_or_awaited_or_space_is_scarce(
    size, ample_space, feeds, applies
):
    async def applies_in_a_second():
        batches, applier = [], Applier(lambda: ample_space)
        hosted = Mock(
            partition_id=4, feeds_readers=feeds, applying=ApplyQueue(MemoryStore(), batches.append, Mock(), Mock())
        )
        running = asyncio.create_task(applier.run())
        for _ in range(101):
            hosted.applying.entries.append(Entry(1, 1, bytes(size), NORMAL))
            applier.later(hosted)
            await asyncio.sleep(0.01)
        running.cancel()
        return len(batches)

    assert run_virtual(applies_in_a_second()) == applies
