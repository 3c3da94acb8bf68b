"""Repairs of replicas that go meanwhile."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import patch

import pytest

from trizone.storagenode.log.errors import LogUnreadable
from trizone.storagenode.replicas.health import WHOLE, Damage, ReplicaHealth, step
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.upkeep.repair import Repairs

PARTITION, REPLICA = 7, 901


@dataclass(eq=False)
class FakeHosted:
    """A damaged replica that cannot be made anew of what its node has."""

    health: ReplicaHealth = WHOLE
    dropped: bool = False
    partition_id: int = PARTITION
    replica: Any = field(default_factory=lambda: SimpleNamespace(replica=REPLICA, role="follower", leader=902))
    nodes: dict[int, int] = field(default_factory=lambda: {REPLICA: 1, 902: 2, 903: 3})
    touch: Any = field(default=lambda: None)

    def change_health(self, event):
        self.health = step(self.health, event)


def repairs_of(node: Any, disk: Any) -> Repairs:
    """`node` stands for the tasks and the log, and `disk` for stores and snapshots."""
    parts = dict.fromkeys(("tasks", "log", "reader", "hand_overs", "damaged_segments"), node)
    return Repairs(SimpleNamespace(**parts, folder=disk, stores=disk, executor=disk), disk, disk)


class Node:
    """A node that drops the replica in step `at` of its repair: what its log knew of it is gone then."""

    def __init__(self, at: int) -> None:
        self.hosted = FakeHosted()
        self.bulk = asyncio.Lock()
        self.asked: list[int] = []
        self._at = at
        self._work: list[Coroutine[Any, Any, None]] = []
        self.hosted.replica.snapshots = SimpleNamespace(request_repair=lambda _: None, cancel_repair=lambda: None)

    def _step(self, number: int) -> None:
        self.hosted.dropped = self.hosted.dropped or number == self._at

    def essential(self, work: Coroutine[Any, Any, None]) -> None:
        """Keep it."""
        self._work.append(work)

    async def run(self, function: Any) -> Any:
        """As an executor does."""
        return function()

    def snapshot_position(self, partition: int) -> int:
        """The log's. Raises KeyError for a partition that is not here."""
        if self.hosted.dropped:
            raise KeyError(partition)
        return 5

    async def mend(self, _: HostedReplica, source: int) -> bool:
        """The installer's: no other replica is of help."""
        self.asked.append(source)
        self._step(len(self.asked))
        return True

    def lacks_space(self, _):
        return False

    async def sleep(self, _: float) -> None:
        """The third try would not come."""
        self._step(3)

    async def repair(self) -> None:
        """Find the replica damaged, and run what follows."""
        repairs = repairs_of(self, self)
        repairs.damaged(cast(HostedReplica, self.hosted), Damage.DIVERGED, "rows are lost")
        await self.finish()

    async def finish(self) -> None:
        """Run the work that was started."""
        with patch("asyncio.sleep", self.sleep):
            for work in self._work:
                await work


@pytest.mark.parametrize("at", range(1, 4))
async def test_a_replica_may_be_dropped_in_every_step_of_its_repair(at: int) -> None:
    node = Node(at)
    await node.repair()
    assert node.asked == [902, 903][:at]


async def test_a_replica_may_be_dropped_while_its_repair_waits_for_its_turn() -> None:
    node = Node(at=9)
    node.hosted.replica.lacks_state, node.hosted.replica.first_position = False, 1
    node.all = lambda *_: [SimpleNamespace(is_installed=bool)]
    repairs_of(node, node).damaged(node.hosted, Damage.STORE, "rows are lost")
    turn = asyncio.sleep(0)
    async with node.bulk:
        repair = asyncio.create_task(node.finish())
        await turn
        node.hosted.dropped = True
    await repair
    assert node.asked == []


async def test_a_state_that_the_log_does_not_go_on_from_any_more_is_not_used() -> None:
    """The log was trimmed while the state was made, and the node would have ended."""
    node = Node(at=9)
    hosted, done = node.hosted, []
    hosted.replica.lacks_state, hosted.replica.first_position = False, 1

    def open_empty() -> None:
        hosted.replica.first_position = 42

    async def mend(_: HostedReplica, source: int) -> bool:
        hosted.health = WHOLE
        done.append(f"mended from {source}")
        return True

    restoration = SimpleNamespace(open_empty=open_empty, discard=lambda: done.append("discarded"))
    fakes: Any = SimpleNamespace(
        all=lambda *_: [],
        restore=lambda *_: restoration,
        bulk=asyncio.Lock(),
        mend=mend,
        run=node.run,
    )
    repairs_of(node, fakes).damaged(cast(HostedReplica, hosted), Damage.STORE, "rows are lost")
    await node.finish()
    assert done == ["discarded", "mended from 902"]


@pytest.mark.parametrize(("fails", "asked"), [(3, []), (12, [902, 903])])
async def test_a_replica_goes_on_once_the_disk_reads_its_log_again(fails: int, asked: list[int]) -> None:
    """Nobody else may have applied as much, or have a state at all."""
    node, done = Node(at=9), []
    hosted: Any = node.hosted
    hosted.replica.lacks_state, hosted.replica.first_position, hosted.replica.commit = True, 40, 60
    hosted.partition = SimpleNamespace(applied=SimpleNamespace(position=50))
    hosted.lose_state = lambda: None

    def state_restored() -> None:
        done.append("restored")
        hosted.health = WHOLE

    hosted.state_restored = state_restored
    unreadable = LogUnreadable(3, 0, "the disk fails")

    async def read_log(partition: int, first_position: int, _: int) -> tuple[()]:
        done.append(f"reads {partition} from {first_position}")
        if len(done) < fails:
            raise unreadable
        return ()

    host: Any = node
    host.read, host.add = read_log, lambda _: None
    repairs_of(host, host).log_damaged(hosted, unreadable)
    await node.finish()
    assert done == [*["reads 7 from 51"] * fails, "restored"]
    assert node.asked == asked, "the others are asked when it takes long"


async def test_the_start_and_the_end_of_a_fetch_are_reported():
    node, asked_at_touch = Node(at=1), []
    node.hosted.touch = lambda: asked_at_touch.append(list(node.asked))
    await node.repair()
    assert asked_at_touch == [[], [902]]
