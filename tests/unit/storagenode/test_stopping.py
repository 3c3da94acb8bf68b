"""The last sync of a storage node that is stopping."""

from unittest.mock import Mock

import pytest

from tests.support.builders.node import LoneNode, replica_id
from trizone.storagenode.storage.store import StoreBroken, StoreFull


def node_with_a_failing_sync(error):
    node = LoneNode()
    node.follower(1)
    node.follower(2).store.sync = Mock(side_effect=error)
    return node


async def test_a_store_without_room_for_its_last_checkpoint_stays_and_the_stop_is_not_clean():
    node = node_with_a_failing_sync(StoreFull)
    assert not node.registry.sync()
    assert len(node.parts.stores.existing()) == 2


async def test_a_store_whose_last_sync_fails_is_discarded():
    node = node_with_a_failing_sync(StoreBroken)
    with pytest.raises(StoreBroken, match="partition 2"):
        node.registry.sync()
    assert node.parts.stores.existing() == [(1, replica_id(1, 1))]


async def test_a_failed_discard_is_reported_as_a_broken_store():
    node = node_with_a_failing_sync(StoreBroken)
    node.parts.stores.discard = Mock(side_effect=OSError("bad sector"))
    with pytest.raises(StoreBroken, match="bad sector"):
        node.registry.sync()
