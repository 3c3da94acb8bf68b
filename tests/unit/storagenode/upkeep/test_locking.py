"""Locked replicas take turns in replaying their deferred entries, or fetch a state instead."""

from unittest.mock import AsyncMock, MagicMock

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
        hosted.store.keys.missing = hosted.health.hides_rows = False
        hosted.replica.leader = 0
        hosted.partition.replay_some.side_effect = long_step
    locking = Locking(parts, MagicMock())
    assert [locking._look() for _ in range(6)] == [0.0] * 6
    assert [hosted.partition.replay_some.call_count for hosted in parts.replicas] == [2, 2, 2]


async def test_the_start_and_the_end_of_a_fetch_are_reported():
    parts = MagicMock(settings=MagicMock(log_bytes_max=100, log_segment_bytes=10))
    hosted = MagicMock(partition=MagicMock(LockedMachine, applied=MagicMock(size=0)))
    hosted.replica.wanted_snapshot = hosted.store.keys.record = hosted.health.is_damaged = None
    locking = Locking(parts, AsyncMock())
    for size in (200, 300):
        hosted.partition.deferred_bytes = size
        locking._bound_deferred([hosted])
    at_start = hosted.touch.call_count
    await parts.tasks.essential.call_args.args[0]
    assert (at_start, hosted.touch.call_count) == (1, 2)
