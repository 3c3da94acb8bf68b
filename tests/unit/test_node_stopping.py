"""A storage node that is stopping: answers still come in, and begin nothing any more."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.storage.memory_store import MemoryStores
from trizone.storagenode.storage.store import StoreBroken, StoreFull
from trizone.storagenode.tasks import Tasks


class _Stop(Exception):  # noqa: N818
    pass


async def test_nothing_begins_once_the_node_stops() -> None:
    begun: list[str] = []

    async def work(name: str) -> None:
        begun.append(name)

    async def run() -> None:
        """As `StorageNode.run`, with one task that an answer comes to while it is cancelled."""
        async with asyncio.TaskGroup() as group:
            tasks.group = group
            tasks.start(work("before"))
            group.create_task(late())
            await asyncio.sleep(0)
            raise _Stop

    async def late() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            assert tasks.start(work("while it stops")) is None

    tasks = Tasks()
    with pytest.raises(ExceptionGroup) as raised:
        await run()
    assert [type(error) for error in raised.value.exceptions] == [_Stop]
    assert tasks.start(work("after")) is None
    assert begun == ["before"]


def replicas_with_a_failing_sync(stores, error):
    hosted = {
        number: SimpleNamespace(partition_id=number, replica=SimpleNamespace(replica=9), store=stores.open(number, 9))
        for number in (1, 2)
    }
    hosted[2].store.sync = Mock(side_effect=error)
    return SimpleNamespace(_hosted=hosted, _stores=stores)


@pytest.mark.parametrize("error", [StoreBroken, StoreFull])
def test_a_store_whose_last_sync_fails_is_discarded(error):
    stores = MemoryStores()
    with pytest.raises(StoreBroken, match="partition 2"):
        Replicas.sync(replicas_with_a_failing_sync(stores, error))
    assert stores.existing() == [(1, 9)]


def test_a_failed_discard_is_reported_as_a_broken_store():
    stores = MemoryStores()
    stores.discard = Mock(side_effect=OSError("bad sector"))
    with pytest.raises(StoreBroken, match="bad sector"):
        Replicas.sync(replicas_with_a_failing_sync(stores, StoreBroken))
