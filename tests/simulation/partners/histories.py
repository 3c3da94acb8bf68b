"""Enumerates the stops and returns of three nodes, one of whose disks may forget, and plays them on real nodes.

A client writes after each event if it can. Auto-admin is down, so the three nodes are the only witnesses.

A wait is allowed only if the absent node was the partner of one that has restarted since, or if a running node's disk
has forgotten. A loss is allowed only if the two disks are just as a power cut of all nodes could have left them:

- The copy is from the last seconds before another node stopped, so that node knows nothing later of it.
- The last frame is lost, and the other two stopped at the same moment, when the third did not have the write yet.
"""

import asyncio
from itertools import combinations
from typing import NamedTuple

from tests.simulation.faults.lost_writes import damage_newest_segment, roll_back
from tests.simulation.harness.copies import DiskImage
from tests.simulation.harness.replicas import leader
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE, run
from tests.support.waiting import until

NODES = "ABC"
"""A leads at the beginning."""
RECORDED_S = 3.0
"""The time between two events, in which the nodes store their counts and who is out."""
SERVES_WITHIN_S = 12.0


class Forgetting(NamedTuple):
    """A disk goes back to a copy from after `step`, or loses its last frame if that is None."""

    step: int | None = None
    is_late: bool = False
    """Whether the copy was taken just before the next step, and not `RECORDED_S` earlier."""


class Step(NamedTuple):
    """Some nodes lose power together, or one returns, perhaps with a disk that has forgotten."""

    stops: str = ""
    returns: str = ""
    forgets: Forgetting | None = None

    @property
    def events(self):
        return len(self.stops) + len(self.returns) + (self.forgets is not None)

    def __str__(self):
        if self.forgets is None:
            return f"-{self.stops}" if self.stops else f"+{self.returns}"
        step, is_late = self.forgets
        return f"+{self.returns}({'frame' if step is None else f'{"late" if is_late else "copy"} {step}'})"


HEALTHY = (Step(),)


def name_of(history):
    return " ".join(map(str, history[1:]))


def histories(events, history=HEALTHY, running=(frozenset(NODES),)):
    """Yield each history of at most so many events that ends with a return, and is not the start of another.

    Step 0 is the healthy cluster. Of two histories that differ only by swapping B and C, one is left out.
    """
    longer = [
        found
        for step in _next_steps(history, running)
        if step.events <= events and not _names_c_first((*history, step))
        for found in histories(
            events - step.events, (*history, step), (*running, running[-1] - set(step.stops) | set(step.returns))
        )
    ]
    yield from longer or ([history] if history[-1].returns else [])


def _next_steps(history, running):
    for count in range(1, len(running[-1]) + 1):
        yield from (Step(stops="".join(nodes)) for nodes in combinations(sorted(running[-1]), count))
    for node in sorted(set(NODES) - running[-1]):
        yield Step(returns=node)
        if not any(step.forgets for step in history):
            ran = [step for step, nodes in enumerate(running) if node in nodes]
            copies = [Forgetting(step, is_late) for step in ran for is_late in (False, True)]
            # The last of these copies is the disk as it is.
            yield from (Step(returns=node, forgets=each) for each in (Forgetting(), *copies[:-1]))


def _names_c_first(history):
    named = (set(step.stops + step.returns) & set("BC") for step in history)
    return next((nodes for nodes in named if len(nodes) == 1), None) == {"C"}


def play(history, seed=1):
    """Return "waits" or "loses" for each step at which that happens. Raises AssertionError unless it is allowed."""
    found = []

    async def story(world):
        await world.start()
        first = world.node(leader(world))
        nodes = dict(zip(NODES, sorted(world.cluster.nodes, key=lambda node: node is not first), strict=True))
        await world.cluster.auto_admin.crash()
        await _Run(world, nodes, history, found).play()

    run(seed, story, **SMALL_STORES)
    return found


class _Run:
    def __init__(self, world, nodes, history, found):
        self._world, self._nodes, self._history, self._found = world, nodes, history, found
        self._forgetful = next((step for step in history if step.forgets), Step(forgets=Forgetting(-1)))
        self._copy = None
        self._partners = set(NODES)  # the nodes that ran when the last write was acknowledged
        self._restarted = set()  # those that have returned since
        self._has_forgotten = False

    async def play(self):
        for index, step in enumerate(self._history):
            await self._happen(index, step)
            if not await self._use():
                return
            self._take_copy(Forgetting(index))
            await asyncio.sleep(RECORDED_S)
            self._take_copy(Forgetting(index, is_late=True))

    @property
    def _running(self):
        return {name for name, node in self._nodes.items() if node.up}

    async def _happen(self, index, step):
        if self._damaged_stop == index and any(node.leads for node in self._nodes.values()):
            await self._write()
        await asyncio.gather(*(self._nodes[name].crash(power_lost=True) for name in step.stops))
        if node := self._nodes.get(step.returns):
            if step.forgets == Forgetting():
                damage_newest_segment(node, "last frame: body flipped", self._world.cluster.random("damage"))
            elif step.forgets:
                roll_back(node, self._copy)
            self._has_forgotten |= step.forgets is not None
            self._restarted.add(step.returns)
            node.start()

    @property
    def _damaged_stop(self):
        """The step at which the node stops whose last frame is then lost, or None."""
        if self._forgetful.forgets != Forgetting():
            return None
        before = self._history[: self._history.index(self._forgetful)]
        return max(index for index, step in enumerate(before) if self._forgetful.returns in step.stops)

    def _take_copy(self, moment):
        if moment == self._forgetful.forgets:
            self._copy = DiskImage(self._nodes[self._forgetful.returns])

    async def _use(self):
        """Read and write if two nodes run. Return whether all acknowledged writes are still there."""
        await asyncio.sleep(1)  # a leader without a majority steps down, and a node with a proved loss stops
        serves = await until(lambda: any(node.leads for node in self._nodes.values()), SERVES_WITHIN_S, 0.25)
        if len(self._running) < 2:
            return True
        if not serves:
            assert self._may_wait(), f"a plain failure is an outage: {name_of(self._history)}"
            self._found.append("waits")
            return True
        reply = await self._world.client.call_once("Scan", {"TableName": TABLE, "ConsistentRead": True})
        if {item["id"]["S"] for item in reply.body["Items"]} < self._world.acknowledged.keys():
            assert self._may_lose(), f"acknowledged items are lost: {name_of(self._history)}"
            self._found.append("loses")
            return False
        await self._write()
        return True

    async def _write(self):
        assert await self._world.put(keys=100)
        self._partners, self._restarted = self._running, set()

    def _may_wait(self):
        running = self._running
        if len(running) == len(NODES):
            return False
        if self._has_forgotten and self._forgetful.returns in running:
            return True
        return len(self._partners) == 2 and self._partners != running and self._partners & running <= self._restarted

    def _may_lose(self):
        if not self._has_forgotten:
            return False
        step, is_late = self._forgetful.forgets
        if step is None:
            stop = self._history[self._damaged_stop]
            return len(stop.stops) > 1 and not any(each.stops for each in self._history[: self._damaged_stop])
        return is_late and bool(set(self._history[step + 1].stops) - {self._forgetful.returns})
