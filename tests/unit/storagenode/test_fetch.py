"""A follower's lane goes on, whatever became of reading the entries that it lacks."""

from unittest.mock import Mock

import pytest

from tests.support.builders.node import LoneNode, acknowledge, replica_id
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.replication.effects import Fetch
from trizone.storagenode.core.log_errors import LogCorrupt, LogTrimmed, LogUnreadable
from trizone.storagenode.replicas.fetcher import READ_AGAIN_SECONDS

PEER = replica_id(3)


@pytest.mark.parametrize(
    ("outcome", "pause"),
    [
        (None, 0.0),
        (LogTrimmed("gone"), 0.0),
        (LogUnreadable(1, 0, "the disk fails"), READ_AGAIN_SECONDS),
        (LogCorrupt(1, 0, "a flipped bit"), READ_AGAIN_SECONDS),
    ],
    ids=lambda value: type(value).__name__,
)
@in_virtual_time
async def test_the_lane_is_woken_after_every_outcome(outcome: object, pause: float, monkeypatch) -> None:
    node = LoneNode()
    hosted = node.leader()
    node.write_log()
    replica = hosted.replica
    replica.log.shrink(0, replica.applied)
    acknowledge(hosted, 0, peer=PEER)
    fetch = replica.sending.append_for(PEER, 1)
    assert isinstance(fetch, Fetch)
    if outcome is not None:
        monkeypatch.setattr(node.log, "read", Mock(side_effect=outcome))
    link = node.peers.link(3)
    handed = []
    woken = []
    monkeypatch.setattr(link, "fetched", lambda _, append: handed.append(append and append.entries[0].position))
    monkeypatch.setattr(link, "wake", lambda _, peer: woken.append((peer, node.clock.boottime())))
    node.peers.fetch(link, hosted, fetch)
    await node.run_for(2 * READ_AGAIN_SECONDS)
    assert woken == [(PEER, pause)]
    assert handed == [1 if outcome is None else None]
