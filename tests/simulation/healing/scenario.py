"""Regions are absent beyond the retention or go back to copies, beside writes, deletes, expiry, splits and elections.

The model has, for each region's disks, the last version of each item that was ever applied there. It is copied and
restored with the disks, and forgets no tombstone. In the end, all regions must have the last version of any of them.
"""

import asyncio
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from random import Random
from unittest.mock import patch

from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST
from tests.simulation.healing.world import HEALS_S, RETENTION_S, tell
from tests.simulation.scenarios.scenario import Outcome, Tally
from tests.support.simulated.process import current_process
from tests.support.waiting import until
from trizone.dynamo import codec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.regions import Version, region_of
from trizone.dynamo.values import load
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.storage import layout

EPISODES = ("absence", "long_absence", "rollback", "rollback", "rollback_while_absent", "two_rollbacks")
ITEMS = 60


@dataclass(frozen=True)
class HealingPlan:
    """`seconds`: how long clients write between a copy and its rollback. Stores are always in memory."""

    regions: int
    episodes: tuple[str, ...]
    seconds: float = 7.0
    in_memory: bool = True
    encrypted: bool = False


def draw_healing(seed):
    random = Random(f"{seed}/healing")
    return HealingPlan(random.choice((2, 3)), tuple(random.choices(EPISODES, k=random.choice((1, 1, 1, 2)))))


def run_healing(seed, plan):
    run = _Run(seed, plan)
    after_apply = PartitionMachine._after_apply

    def watched(partition, builder):
        after_apply(partition, builder)
        run.model.applied(partition.applied_schema, builder.batch)

    bound = {"tombstone_bytes_max": 100} if "long_absence" in plan.episodes else {}
    with patch("os.getpid", return_value=1), patch.object(PartitionMachine, "_after_apply", watched):
        try:
            tell(run.story, *(EAST, WEST, SOUTH)[: plan.regions], seed=seed, replicator=bound)
        except AssertionError as error:
            run.violations.append(str(error) or repr(error))
    about = f"{plan.regions} regions: {', '.join(plan.episodes)}"
    return Outcome(seed, about, run.violations, run.tally, run.table.regions.network.trace, "healing")


class _Model:
    """`known`: by region and row key, the last version and its body, which is empty for a delete."""

    def __init__(self):
        self.known = {}
        self.last_deletes = {}  # including those that a rollback has lost

    def applied(self, table, batch):
        if table is None or table.name != TABLE:
            return
        known = self.known.setdefault(current_process().name.partition(".")[0], {})
        for key, item in batch.items.items():
            stored = item or batch.rows.get(layout.tombstone_key(key))
            if stored is None:  # a replay has applied a delete together with the end of its tombstone
                continue
            header = codec.header_of(stored)
            version = Version(header.stamp, region_of(table, header.origin))
            if not item and not header.origin:
                self.last_deletes[key] = max(version, self.last_deletes.get(key, version))
            if key not in known or known[key][0] < version:
                known[key] = version, codec.body_of(stored)

    def last_writes(self):
        """A refill's tombstone has the version of the item that it removes. Here the item wins, by its body."""
        last = {}
        for known in self.known.values():
            for key, write in known.items():
                last[key] = max(write, last.get(key, write))
        return last


class _Run:
    def __init__(self, seed, plan):
        self.plan = plan
        self.random = Random(f"{seed}/healing run")
        self.model = _Model()
        self.violations = []
        self.tally = Tally(faults=Counter(plan.episodes))
        self.table = None
        self.decided = set()  # the keys that differed when the operator named a region to trust

    async def story(self, table):
        self.table = table
        await self.work(2.0, table.names)
        for episode in self.plan.episodes:
            victim = self.random.choice(table.names)
            healthy = [name for name in table.names if name != victim]
            is_pair = len(healthy) == 2 and episode != "two_rollbacks"
            before = is_pair and table.link(*healthy).generation
            await getattr(self, episode)(victim, healthy)
            await table.mend()
            await self.work(self.random.choice((0.0, 2.0)), table.names, healthy if is_pair else ())
            await self.settle()
            await self.check()
            assert not is_pair or table.link(*healthy).generation == before, "a healthy link was refilled"
        self.tally.virtual_seconds = asyncio.get_running_loop().time()
        self.tally.messages = table.regions.network.messages

    async def work(self, seconds, regions, pair=()):
        """Use these regions for a while. The healthy `pair` must then replicate."""
        now, random, table = asyncio.get_running_loop().time, self.random, self.table
        ends = now() + seconds
        while now() < ends:
            region, id_, choice = random.choice(regions), f"item-{random.randrange(ITEMS)}", random.random()
            if choice < 0.015:
                self.tally.faults["split"] += 1
                with suppress(ApiError):
                    await table.split(region, random.randrange(8))
            elif choice < 0.03:
                self.tally.faults["hand over"] += 1
                random.choice(table.regions.clusters[region].nodes).hand_over_all()
            elif choice < 0.4:
                await table.delete(region, id_)
            else:
                await table.put(region, id_, value=str(now()), lives_s=random.uniform(1, 4) if choice > 0.9 else None)
            self.tally.operations += 1
            self.tally.answered += 1
            await asyncio.sleep(random.uniform(0, seconds / 25))
        if len(pair) == 2:
            (sender, receiver), probe = random.sample(pair, 2), f"probe-{now()}"
            await table.put(sender, probe)
            assert await table.arrives(receiver, probe, RETENTION_S), "a healthy pair has stopped replicating"

    # --- episodes ---

    async def absence(self, victim, healthy, seconds=RETENTION_S + 3):
        how = self.random.choice(("cut", "replicator", "stopped"))
        writers = healthy if how == "stopped" else self.random.choice(([victim], self.table.names, self.table.names))
        if how == "cut":
            self.table.cut(victim)
        elif how == "replicator":
            await self.table.regions.clusters[victim].replicators[0].crash()
        else:
            await self.table.stop(victim)
        await self.work(seconds, writers, healthy)

    async def long_absence(self, victim, healthy):
        await self.absence(victim, healthy, seconds=20.0)

    async def rollback(self, victim, healthy):
        copy = self.copy(victim)
        await self.work(self.random.choice((0.3, self.plan.seconds, self.plan.seconds)), self.table.names)
        await self.restore(victim, copy)
        if self.random.random() < 0.5:  # it writes beyond its lost positions before anyone hears of it
            self.table.cut(victim)
            await self.table.regions.start()
            await self.work(2.0, [victim], healthy)

    async def rollback_while_absent(self, victim, healthy):
        copy = self.copy(victim)
        await self.work(self.plan.seconds, self.table.names)
        self.table.cut(victim)
        await self.restore(victim, copy)
        await self.table.regions.start()
        await self.work(RETENTION_S + 3, self.table.names, healthy)

    async def two_rollbacks(self, victim, healthy):
        first = self.copy(victim)
        await self.work(self.random.choice((0.0, 1.0, self.plan.seconds)), self.table.names)
        second = self.copy(healthy[0])
        await self.work(self.plan.seconds, self.table.names)
        await self.restore(victim, first)
        await self.restore(healthy[0], second)

    def copy(self, region):
        return self.table.copy(region), dict(self.model.known[region])

    async def restore(self, region, copy):
        await self.table.restore(region, copy[0])
        self.model.known[region] = dict(copy[1])

    # --- checks ---

    async def settle(self):
        """Wait until the regions agree. Only links that lack tombstones may need the operator."""
        table = self.table
        for _ in range(6):
            has_ended = await until(
                lambda: table.is_held() or (table.is_at_rest() and not self.expires()), HEALS_S, 0.5
            )
            assert has_ended, f"the regions do not converge: {table.links()}"
            if not table.is_held():
                return
            assert "long_absence" in self.plan.episodes, f"a link is held without need: {table.links()}"
            keys = [set(table.rows(region)) for region in table.names]
            self.decided |= set.union(*keys) - set.intersection(*keys)
            self.tally.events["held"] += 1
            ends = next((a, b) for a in table.names for b in table.names if a != b and table.link(a, b).state == "HELD")
            await table.repair(self.random.choice(table.names), *self.random.choice((ends[:1], ends[1:], table.names)))
            await until(lambda: not table.is_held(), 5.0, 0.5)
        raise AssertionError("links are held again and again")

    def expires(self):
        return any(b'"ends"' in body for _, body in self.table.rows(EAST).values())

    async def check(self):
        found, last = self.table.rows(EAST), self.model.last_writes()
        saved = {id_ for region in self.table.names for id_ in await self.table.saved(region)}
        self.tally.events["removed"] += len(saved)
        self.tally.events["refilled"] += any(link.generation for link in self.table.links())
        for key, (version, body) in last.items():
            if found.get(key) == ((version, body) if body else None):
                continue
            if key in found:
                assert key in self.decided, f"a replaced or deleted item is back: {found[key]} after {version}"
                last[key] = found[key]
            else:
                is_saved = key in self.decided and load(body)["id"]["S"] in saved
                assert is_saved or self.model.last_deletes.get(key, version) > version, f"a write is lost: {body}"
                last[key] = version, b""
        self.model.known = {region: dict(last) for region in self.table.names}
