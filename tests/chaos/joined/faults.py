"""Kills and freezes, some of them just after the order to split a partition."""

import asyncio
import time
from itertools import cycle, product

from tests.chaos.joined.regions import ACCOUNTS, EVENTUAL, SPARED, STRONG, VECTOR_INDEX
from trizone.toolkit.local.data_directory import DataDirectory

VICTIMS = {
    "a node": ("storagenode", 1),
    "two nodes": ("storagenode", 2),
    "a router": ("router", 1),
    "a replicator": ("replicator", 1),
    "auto-admins": ("autoadmin", 2),
    "a region": (None, None),
}
"""The role, and the most processes."""
FAULTS = tuple(product(("kill", "freeze"), VICTIMS))
SPLIT = (EVENTUAL, STRONG, ACCOUNTS, f"{EVENTUAL}/by_value", f"{EVENTUAL}/{VECTOR_INDEX}")
SPLIT_SHARE = 0.2
FROZEN_S = (0.5, 2.0, 4.0, 8.0)
"""From less than a leader's lease to more than that of a trigger's owner."""


class Faults:
    """Goes through all faults in rounds, each in a new order."""

    def __init__(self, regions, evidence, random):
        self._regions, self._evidence, self._random = regions, evidence, random
        self._round, self._split = [], cycle(SPLIT)

    async def step(self):
        random, evidence = self._random, self._evidence
        self._round = self._round or random.sample(FAULTS, len(FAULTS))
        action, victim = self._round.pop()
        region = random.choice([each for each in self._regions if action == "freeze" or each.name != SPARED])
        if len(evidence.faults) < len(FAULTS) or random.random() < SPLIT_SHARE:
            await self._order_split(region, next(self._split))
        pids, began = self._choose(region, *VICTIMS[victim]), time.monotonic()
        if action == "freeze":
            region.freeze(pids.values())
            await asyncio.sleep(random.choice(FROZEN_S))
            region.wake(pids.values())
        elif victim == "a region":
            await region.kill_all()
            await region.start()
        else:
            for name in pids:
                region.kill(name)
            for name, pid in pids.items():
                await region.replaced(name, pid)
        evidence.counts[f"{action} {victim}"] += bool(pids)
        evidence.faults.append(f"{began:.1f} to {time.monotonic():.1f}: {action} {region.name} {sorted(pids)}")
        print(time.strftime("%T", time.gmtime()), evidence.faults[-1])

    def _choose(self, region, role, most):
        processes = DataDirectory(region.data).run_file().processes
        fitting = [(each.name, each.pid) for each in processes if each.pid and role in (None, each.role)]
        return dict(self._random.sample(fitting, len(fitting))[:most])

    async def _order_split(self, region, table):
        """The last fault may still be in the way, so only finished splits count."""
        at = () if table == EVENTUAL else ("--at", str(self._random.getrandbits(32)))
        ordered = await region.trizone("partition", "split", table, *at, "--no-wait")
        self._evidence.printed += ordered.stderr.splitlines()
        print(region.name, table, (ordered.stdout + ordered.stderr).strip())
