"""The last sync of a storage node that is stopping."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from tests.support.simulated.stores import MemoryStores
from trizone.cluster.runtime.clock import SystemClock
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.storage.store import StoreBroken, StoreFull


def replicas_with_a_failing_sync(stores, error):
    hosted = {
        number: SimpleNamespace(partition_id=number, replica=SimpleNamespace(replica=9), store=stores.open(number, 9))
        for number in (1, 2)
    }
    hosted[2].store.sync = Mock(side_effect=error)
    return SimpleNamespace(_hosted=hosted, _stores=stores, _context=SimpleNamespace(clock=SystemClock()))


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
