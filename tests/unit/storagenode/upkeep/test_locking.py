"""Replicas take turns in replaying their deferred entries."""

from unittest.mock import MagicMock

from trizone.storagenode.state.locked import LockedMachine
from trizone.storagenode.upkeep.locking import STEP_SECONDS, Locking


def test_a_long_replay_keeps_no_other_replica_waiting():
    parts = MagicMock()
    parts.clock.boottime.return_value = 0.0
    parts.space.short, parts.space.free = False, 1 << 40
    parts.settings.configure_mock(log_bytes_max=1 << 30, log_segment_bytes=1 << 20, disk_reserve_bytes=0)

    def long_step():
        parts.clock.boottime.return_value += 2 * STEP_SECONDS
        return False

    parts.replicas = [MagicMock(partition=MagicMock(LockedMachine, deferred_bytes=0), dropped=False) for _ in range(3)]
    for hosted in parts.replicas:
        hosted.store.keys.missing = hosted.damage.hidden = False
        hosted.replica.leader = 0
        hosted.partition.replay_some.side_effect = long_step
    locking = Locking(parts, MagicMock())
    assert [locking._look() for _ in range(6)] == [0.0] * 6
    assert [hosted.partition.replay_some.call_count for hosted in parts.replicas] == [2, 2, 2]
