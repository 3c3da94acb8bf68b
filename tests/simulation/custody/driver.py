"""Tells a story about stores, and cuts the power of all three nodes at one of its steps.

A *step* is an operation that changes a node's disk. Each node stops at its own step of that number, so one run meets
the same place on all of them. Afterwards each must come back from its own disk, with all acknowledged items.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from contextlib import ExitStack, nullcontext
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final
from unittest.mock import patch

from tests.simulation.checkers.replicas import describe
from tests.simulation.harness.cluster import NodeMember
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE, SnapshotCluster, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.unforeseen import expecting_errors
from tests.support.unlifted import unlifted
from tests.support.waiting import until
from trizone.cluster.runtime.files import replace_file
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.stop_files import CRASH_FILE
from trizone.storagenode.transfer.fetch import Fetch

SEED: Final = 2
KEYS: Final = 24
SETTINGS: Final = {"large_store_bytes": 1, "compress_large_stores": False, "roll_call_seconds": 0.0}
CONSTANTS: Final = {"YOUNG_SECONDS": 0.1}
WRITE_PAUSE_S: Final = 0.3
LAG_S: Final = 1.0
"""How long after the first node the others may reach their step. They are cut then at the latest."""
KEEPS_NAMES: Final = (False, True, None)
"""What each node's cut leaves. Two drop all unsynced sectors, without and with the unsynced names. None: any mix."""


@dataclass(frozen=True)
class Story:
    """`event` runs on a cluster whose logs are trimmed, and asserts that it has reached its place in the product."""

    event: Callable[[Scene], Awaitable[None]]
    settings: Mapping[str, Any] = field(default_factory=dict)
    constants: Mapping[str, float] = field(default_factory=dict)
    is_unlifted: bool = False
    """Whether the catalog is below the floor at first, so that the logs are whole."""
    is_new: bool = False
    """Whether the table is still empty, and its stores take no checkpoints until `faults` is closed."""
    errors: tuple[str, ...] = ()
    """Texts of the errors that the event plants."""
    withholds_copies: bool = False
    """A child asks its leader until its parent has replayed the seal. This shows that it can do without an answer."""

    def with_small_stores(self) -> Story:
        """Return the same story at the default threshold, which none of its stores reaches."""
        return replace(self, settings={**self.settings, **SMALL_STORES})


class Scene:
    """One telling of a story. `steps` counts each node's steps, and `faults` ends with the cut."""

    def __init__(self, world: SnapshotCluster, cut_at: int | None) -> None:
        self.world, self.cluster, self.nodes = world, world.cluster, world.cluster.nodes
        self.steps: Counter[str] = Counter()
        self.faults = ExitStack()
        self.below_floor = ExitStack()
        self.may_fetch: set[NodeMember] = set()
        """The nodes that are allowed a peer's copy."""
        self.before_start: Callable[[NodeMember], None] = lambda _: None
        """What the operator does to each node after the cut."""
        self.writes = True
        self._cut_at = cut_at
        self._is_counting = False
        self._left: dict[NodeMember, tuple[Any, ...]] = {}
        self._parts: dict[NodeMember, asyncio.Task[None]] = {}
        self._fetched: Counter[str] = Counter()

    def replica(self, member: NodeMember) -> HostedReplica:
        """Return the node's first replica of the table."""
        return member.hosted_of(TABLE)[0]

    def bases(self, member: NodeMember) -> list[set[str]]:
        """Return what each of the node's replicas of the table could be rebuilt from."""
        return [member.durability.bases(each.partition_id) for each in member.hosted_of(TABLE)]

    def has_one_copy(self, member: NodeMember) -> bool:
        """Return whether the node's replicas are whole, and have no base but their checkpoints."""
        replicas = member.hosted_of(TABLE)
        is_whole = replicas and all(each.health.serves for each in replicas)
        return bool(is_whole) and all(each == {"checkpoint"} for each in self.bases(member))

    async def wait(self, condition: Callable[[], object], seconds: float = 30.0, step: float = 0.02) -> None:
        """Wait for a condition that must come."""
        assert await until(condition, seconds, step), f"the event does not end:\n{describe(self.cluster)}"

    async def wait_for_all(self, condition: Callable[[NodeMember], object], seconds: float = 30.0) -> None:
        """Wait for a condition on every node."""
        await self.wait(lambda: all(map(condition, self.nodes)), seconds)

    async def on_each(self, part: Callable[[NodeMember], Awaitable[None]]) -> None:
        """Run a part of the event on all nodes at once. It ends early on a node that loses power."""
        self._parts = {each: asyncio.ensure_future(part(each)) for each in self.nodes if each not in self._left}
        for result in await asyncio.gather(*self._parts.values(), return_exceptions=True):
            if isinstance(result, Exception):
                raise result

    async def restart(self, member: NodeMember, **settings: Any) -> None:
        """Kill a node, and start it until it listens."""
        await self.stop(member)
        member.configure(**settings)
        await self.start(member)

    async def abort(self, member: NodeMember, tracebacks: bytes = b"Fatal Python error: Aborted") -> None:
        """Restart a node after a crash by a signal, or without `tracebacks` after a kill that is known as one."""
        await self.stop(member)
        replace_file(member.disk, "data", CRASH_FILE, tracebacks)
        await self.start(member)

    async def stop(self, member: NodeMember, *, power_lost: bool = False) -> None:
        """End a node's process. No cancellation leaves it half dead."""
        self._note_fetches(member)
        await asyncio.shield(member.crash(power_lost=power_lost))
        await self.wait(lambda: member.down)

    async def start(self, member: NodeMember) -> None:
        """Start a node, and wait until it listens."""
        if member not in self._left:
            self.watch(member)
            member.start()
        await self.wait(lambda: member.node is not None and member.node.address, step=0.002)

    def watch(self, member: NodeMember) -> None:
        """Count the steps on the disks that the node has now."""
        member.watch_disks()
        member.durability.after_step = partial(self._step, member, member.durability)

    async def prepare(self, story: Story) -> None:
        """Fill a table until all logs are trimmed, unless the story begins earlier."""
        if story.is_unlifted:
            self.below_floor.enter_context(unlifted())
        if story.is_new:
            self.faults.enter_context(patch.object(Checkpoints, "may_begin", False))
        await self.world.start()
        if not story.is_new:
            await self.world.write(KEYS, keys=KEYS)
        if not (story.is_new or story.is_unlifted):
            await self.trim()
            await self.wait_for_all(self.has_one_copy)

    async def trim(self) -> None:
        """Write until every log has lost all entries that it has now."""
        ends = {each: each.replica.last_position for member in self.nodes for each in member.hosted_of(TABLE)}
        for _ in range(200):
            if all(each.replica.first_position > end for each, end in ends.items()):
                return
            await self.world.write(2, keys=KEYS, at_once=1)
            await asyncio.sleep(0.25)
        raise AssertionError(f"the logs are not trimmed:\n{describe(self.cluster)}")

    async def tell(self, story: Story) -> None:
        """Run the event beside a writer, until it ends or the first node has reached its step."""
        for member in self.nodes:
            self.watch(member)
        self._is_counting = True
        event, writer = asyncio.ensure_future(story.event(self)), asyncio.ensure_future(self._write())
        with self.faults:
            assert await until(lambda: event.done() or self._left, 300.0, 0.01)
            writer.cancel()
            if not self._left:
                event.result()
            await until(lambda: not self._left or len(self._left) == len(self.nodes), LAG_S, 0.01)
            for member in self.nodes:
                self._cut(member)
            event.cancel()
            await asyncio.gather(event, writer, return_exceptions=True)
            await self.wait(lambda: all(each.down for each in self.nodes))
        self._is_counting = False

    async def recover(self) -> None:
        """Give the nodes the disks of the cut, start them, and check that they have lost nothing."""
        for member, keeps_names in zip(self.nodes, KEEPS_NAMES, strict=True):
            self._lose_power(member, keeps_names)
            self.before_start(member)
        self.cluster.start()
        await self.world.settle(60.0)
        await self.wait_for_all(lambda node: not any(each.partition.split for each in node.hosted_all()), 60.0)
        await self.world.settle()
        self.world.check()
        await self.world.check_items()
        assert not self.cluster.failures
        for member in self.nodes:
            self._note_fetches(member)
            assert member in self.may_fetch or not self._fetched[member.name], f"{member.name} needs a peer's copy"

    async def _write(self) -> None:
        while True:
            if self.writes:
                await self.world.put(KEYS)
            await asyncio.sleep(WRITE_PAUSE_S)

    def _note_fetches(self, member: NodeMember) -> None:
        if member.node is not None and hasattr(member.node, "trimming"):
            self._fetched[member.name] += member.node.transfers.installer.installed

    def _step(self, member: NodeMember, durability: object) -> None:
        if self._is_counting and member not in self._left and durability is member.durability:
            self.steps[member.name] += 1
            if self.steps[member.name] == self._cut_at:
                self._cut(member)

    def _cut(self, member: NodeMember) -> None:
        """Keep the node's disks as they are at this instant, from which on nobody hears of it."""
        if member in self._left:
            return
        files = {path: path.read_bytes() for path in member.folder.rglob("*") if path.is_file()}
        folders = [path for path in member.folder.rglob("*") if path.is_dir()]
        self._left[member] = deepcopy(member.disk), deepcopy(member.store_disk), folders, files
        self._note_fetches(member)
        if member in self._parts:
            self._parts[member].cancel()
        if member.up:
            member._transport.die(power_lost=True)
            self.cluster.start_work(member.crash())

    def _lose_power(self, member: NodeMember, keeps_names: bool | None) -> None:
        member.store_disk.wipe()
        member.disk, member.store_disk, folders, files = self._left[member]
        for folder in folders:
            folder.mkdir(parents=True, exist_ok=True)
        for path, content in files.items():
            path.write_bytes(content)
        member.disk.fault = member.disk.capacity = None
        member.store_disk.before = lambda _operation, _path: None
        member.watch_disks()
        if keeps_names is not None:
            member.disk.drop_unsynced(keeps_names=keeps_names)
            member.store_disk.drop_unsynced(keeps_names=keeps_names)
        member.lose_power()


def tell(story: Story, cut_at: int | None = None, kind: type[Scene] = Scene) -> int:
    """Tell a story with a power cut at this step, or else at its end. Return the most steps that a node has taken."""
    steps = 0

    async def main(world: SnapshotCluster) -> None:
        nonlocal steps
        scene, failures = kind(world, cut_at), world.cluster.failures
        try:
            await scene.prepare(story)
            await scene.tell(story)
            failures[:] = [each for each in failures if not any(text in each for text in story.errors)]
            assert not failures
            await scene.recover()
        except Exception as error:
            await world.cluster.close()
            raise AssertionError(f"with a cut at step {cut_at}: {failures[:3]} {error!r}") from error
        finally:
            scene.below_floor.close()
        steps = max(scene.steps.values())

    copies = patch.object(Fetch, "sources", lambda _: []) if story.withholds_copies else nullcontext()
    with copies, lowered({**CONSTANTS, **story.constants}), expecting_errors():  # the cluster's failures have these too
        run(SEED, main, expected_errors=story.errors, **{**SETTINGS, **story.settings})
    return steps
