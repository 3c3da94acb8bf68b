"""A follower's lane goes on, whatever became of reading the entries that it lacks."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any, cast

import pytest

from trizone.cluster.runtime.tasks import Tasks
from trizone.replication.effects import Fetch
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.log.damaged_segments import DamagedSegments
from trizone.storagenode.log.errors import LogCorrupt, LogTrimmed, LogUnreadable
from trizone.storagenode.replicas.fetcher import READ_AGAIN_SECONDS, EntryFetcher
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PeerLink

ENTRIES = (Entry(1, 25, b"x", NORMAL),)


class Node:
    """Stands for the log, the link and the replica."""

    def __init__(self, outcome: object) -> None:
        self.outcome = outcome
        self.slept = 0.0
        self.handed: list[object] = []
        self.woken: list[int] = []
        self.replica = SimpleNamespace(
            sending=SimpleNamespace(fetched=lambda _, entries: entries or None), has_append_for=lambda _: True
        )
        self.partition_id = 2

    async def read(self, *_: object) -> object:
        """Entries, or what is raised."""
        if isinstance(self.outcome, Exception):
            raise self.outcome
        return self.outcome

    async def sleep(self, seconds: float) -> None:
        """Count the time."""
        self.slept += seconds

    def fetched(self, _: object, append: object) -> None:
        """The link's."""
        self.handed.append(append)

    def wake(self, _: object, peer: int) -> None:
        """The link's."""
        self.woken.append(peer)


@pytest.mark.parametrize(
    ("outcome", "pause"),
    [
        (ENTRIES, 0.0),
        (LogTrimmed("gone"), 0.0),
        (LogUnreadable(1, 0, "the disk fails"), READ_AGAIN_SECONDS),
        (LogCorrupt(1, 0, "a flipped bit"), READ_AGAIN_SECONDS),
    ],
    ids=lambda value: type(value).__name__,
)
async def test_the_lane_is_woken_after_every_outcome(outcome: object, pause: float, monkeypatch) -> None:
    node: Any = Node(outcome)
    monkeypatch.setattr(asyncio, "sleep", node.sleep)
    await EntryFetcher(Tasks(), node, DamagedSegments())._fetch(
        cast(PeerLink, node), cast(HostedReplica, node), Fetch(4, 25, 1_000)
    )
    assert node.woken == [4]
    assert node.slept == pause
    assert node.handed == [ENTRIES if outcome is ENTRIES else None]
