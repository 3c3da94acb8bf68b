"""The hourly sync of stores."""

from unittest.mock import AsyncMock, Mock

from trizone.storagenode.snapshots.copier import SYNC_INTERVAL_S, SnapshotCopier


async def test_a_store_that_awaits_its_state_is_not_synced():
    parts = Mock(replicas=Mock(notes=dict), executor=AsyncMock())
    waiting, whole = (Mock(dropped=False, replica=Mock(lacks_state=lacks)) for lacks in (True, False))
    copier = SnapshotCopier(parts, Mock())
    for now in (0, SYNC_INTERVAL_S + 1, SYNC_INTERVAL_S + 2):
        parts.clock.boottime.return_value = now
        await copier.sync_one_overdue([waiting, whole])
    parts.executor.run.assert_awaited_once_with(whole.store.sync)
