"""A short storm in which machines trade addresses, answers go stale, and clones of a node start."""

import asyncio
from dataclasses import replace
from random import Random
from unittest.mock import patch

from tests.simulation.checkers.replicas import topology_of
from tests.simulation.harness.copies import DiskImage, clone_of
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import MOVED_SECONDS, SERVES_AGAIN_SECONDS, Failed, run_scenario
from tests.simulation.scenarios.storm import Features, ItemScenario, Plan
from tests.support.waiting import until

WEIGHTS = {
    "shuffled addresses": 3,
    "new address": 1,
    "name server down": 1,
    "clone": 3,
    "kill node": 2,
    "power loss": 1,
    "kill auto-admin": 1,
    "kill router": 1,
    "stopped process": 1,
    "cut a pair": 1,
}


def draw_identity(seed):
    random = Random(f"{seed}/identity")
    zones = random.choice(((1, 1, 1), (2, 1, 1)))
    shape = Shape(zones, partitions=2, auto_admins=random.choice((1, 3)))
    features = Features(indexed=random.random() < 0.2)
    return Plan(8.0, 3, (0.02, 0.2), WEIGHTS, (0.3, 1.5), small_stores=True, shape=shape, features=features)


def run_identity(seed, plan=None):
    run = run_scenario(lambda: IdentityScenario(seed, plan or draw_identity(seed)))
    return replace(run.outcome(), scenario="identity")


class IdentityScenario(ItemScenario):
    """Only one node is cloned, since a clone and its original may both lose their place."""

    def __init__(self, seed, plan):
        super().__init__(seed, plan)
        self._names, self._random = self.cluster.network.names, self.storm.random
        self._original = self.storm.node()
        self._has_clone = False
        self.storm.add_kinds(
            {
                "shuffled addresses": self._shuffle,
                "new address": self._renumber,
                "name server down": self._stop_name_server,
                "clone": self._clone,
            }
        )

    async def heal(self):
        assert await until(lambda: not self._has_clone)
        self._names.stale.clear()
        self._names.is_down = False
        await super().heal()
        if not await until(lambda: all(router.ready for router in self.cluster.routers), SERVES_AGAIN_SECONDS):
            raise Failed("a router gets no catalog after healing")

    async def settled(self, seconds):
        """An original that has lost its place returns on an empty disk. Rebuilds get their time, as in the storm."""
        try:
            await super().settled(seconds)
        except Failed:
            topology = topology_of(self.cluster)
            if len(topology.nodes) + len(topology.former_nodes) == len(self.cluster.nodes):
                raise
            await super().settled(MOVED_SECONDS)

    async def _shuffle(self, _storm):
        members = self._random.choice((self.cluster.nodes, self.cluster.nodes, self.cluster.members))
        members = self._random.sample(members, self._random.randint(2, len(members)))
        await self._move(members, lambda addresses: addresses[1:] + addresses[:1])

    async def _renumber(self, storm):
        await self._move([storm.machine()], lambda _: [f"address-{self._random.getrandbits(32)}"])

    async def _move(self, members, new_addresses):
        await asyncio.gather(*(member.crash() for member in members))
        names = [member.name for member in members]
        self._names.move(dict(zip(names, new_addresses([*map(self._names.address_of, names)]), strict=True)))
        await self.storm.last(0.0, 3.0)
        for name in names:
            self._names.stale.pop(name, None)

    async def _stop_name_server(self, storm):
        self._names.is_down = True
        await storm.last(0.5, 3.0)
        self._names.is_down = False

    async def _clone(self, storm):
        """Start a clone, sometimes as its original dies. In the end an operator keeps the one that has taken over."""
        cluster, original = self.cluster, self._original
        if self._has_clone or original.needs_new_disk:
            return
        self._has_clone = original.may_be_refused = original.log_is_damaged = True
        if self._random.random() < 0.3:
            await original.crash()
        clone = clone_of(cluster, original, f"clone-{len(cluster.clones)}")
        clone.configure(name=original.name)
        cluster.restored |= {clone.name, original.name}
        with patch.object(original, "lose_disk"):  # nobody wipes it before it is clear which one stays
            await storm.last(0.0, 0.5)
            clone.start()
            await storm.last(2.0, 4.0)
        has_taken_over = clone.up and clone.node.address and clone.node.parts.attester.roll_call.answered
        await clone.crash()
        cluster.totals["clones accepted" if has_taken_over else "clones refused"] += 1
        if has_taken_over:
            await original.crash()
            DiskImage(clone).put_on(original)
            original.needs_new_disk = False
        self._has_clone = False
