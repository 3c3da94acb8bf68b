"""Regions are absent or go back to copies, beside writes, deletes, expiry, transactions, splits and elections.

In the end, all regions must have the items of the last writers (`model.py`).
"""

import asyncio
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from random import Random
from unittest.mock import patch

from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST
from tests.simulation.healing.model import LastWriters
from tests.simulation.healing.world import HEALS_S, RETENTION_S, tell
from tests.simulation.scenarios.scenario import Outcome, Tally
from tests.support.waiting import until
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import load
from trizone.storagenode.state.partition import PartitionMachine

EPISODES = (
    "absence",
    "long_absence",
    "outage",
    "outage",
    "rollback",
    "rollback",
    "rollback_while_absent",
    "two_rollbacks",
)
ITEMS = 60
RECEIPTS = "receipts"
"""A table of each region alone. Every transaction also writes to it, and so needs both phases."""
OUTAGE_S = (20.0, 70.0, 130.0)
TRANSACTIONS = 8
"""So many begin shortly before a region is stopped or copied."""


@dataclass(frozen=True)
class HealingPlan:
    """`seconds`: how long clients write between a copy and its rollback. Stores are always in memory."""

    regions: int
    episodes: tuple[str, ...]
    seconds: float = 7.0
    small_stores: bool = True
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


class _Run:
    def __init__(self, seed, plan):
        self.plan = plan
        self.random = Random(f"{seed}/healing run")
        self.model = LastWriters()
        self.violations = []
        self.tally = Tally(faults=Counter(plan.episodes))
        self.table = None
        self.calls = []  # the transactions that nobody waits for
        self.decided = set()  # the keys that differed when the operator named a region to trust

    async def story(self, table):
        self.table = table
        self.model.set_time(table.regions.clusters[EAST].nodes[0].clock.wall())
        for region in table.names:
            await table.regions.create(region, TableName=RECEIPTS)
        await self.work(2.0, table.names)
        for episode in self.plan.episodes:
            victim = self.random.choice(table.names)
            healthy = [name for name in table.names if name != victim]
            is_pair = len(healthy) == 2 and episode != "two_rollbacks"
            before = is_pair and table.link(*healthy).generation
            await getattr(self, episode)(victim, healthy)
            await table.mend()
            await asyncio.gather(*self.calls)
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
            elif choice < 0.1:
                await self.transact(region, id_, f"item-{random.randrange(ITEMS, 2 * ITEMS)}")
            elif choice < 0.4:
                await self.delete(region, id_)
            else:
                await self.put(region, id_, lives_s=random.uniform(1, 4) if choice > 0.9 else None)
            self.tally.operations += 1
            self.tally.answered += 1
            await asyncio.sleep(random.uniform(0, seconds / 25))
        if len(pair) == 2:
            (sender, receiver), probe = random.sample(pair, 2), f"probe-{now()}"
            await self.put(sender, probe)
            assert await table.arrives(receiver, probe, RETENTION_S), "a healthy pair has stopped replicating"

    # --- clients ---

    async def put(self, region, id_, lives_s=None):
        with self.model.call(region, [self.table.row_key(id_)]) as answered:
            await self.table.put(region, id_, value=str(asyncio.get_running_loop().time()), lives_s=lives_s)
            answered()

    async def delete(self, region, id_):
        with self.model.call(region, [self.table.row_key(id_)]) as answered:
            await self.table.delete(region, id_)
            answered()

    async def transact(self, region, put, deleted):
        """Put one item and delete another, with a single attempt."""
        item = {"id": {"S": put}, "value": {"S": f"transaction {asyncio.get_running_loop().time()}"}}
        actions = [
            {"Put": {"TableName": TABLE, "Item": item}},
            {"Delete": {"TableName": TABLE, "Key": {"id": {"S": deleted}}}},
            {"Put": {"TableName": RECEIPTS, "Item": item}},
        ]
        client = self.table.regions.clients[region]
        with self.model.call(region, map(self.table.row_key, (put, deleted))) as answered:
            reply = await client.call_once("TransactWriteItems", {"TransactItems": actions})
            if reply is not None and not reply.error:
                self.tally.events["transactions"] += 1
                answered()

    async def leave_work_undone(self, region):
        """Write sessions that end soon, and return their and other ids at a moment when transactions lock those."""
        ids = [f"item-{number}" for number in self.random.sample(range(2 * ITEMS), 3 * TRANSACTIONS)]
        sessions, puts, deletes = ids[::3], ids[1::3], ids[2::3]
        for id_ in deletes:
            await self.put(self.random.choice(self.table.names), id_)
        for id_ in sessions:
            await self.put(self.random.choice(self.table.names), id_, lives_s=self.random.uniform(4, 12))
        await asyncio.sleep(0.5)
        for put, deleted in zip(puts, deletes, strict=True):
            self.calls.append(asyncio.ensure_future(self.transact(region, put, deleted)))
            await asyncio.sleep(self.random.uniform(0, 0.004))
        return ids

    async def take_over(self, ids, regions):
        """Renew, replace or delete most of these items in other regions."""
        for id_ in self.random.sample(ids, 3 * len(ids) // 4):
            write = self.random.choice((self.put, self.put, self.delete))
            await write(self.random.choice(regions), id_)

    # --- episodes ---

    async def outage(self, victim, healthy):
        ids = await self.leave_work_undone(victim)
        await self.stop(victim)
        await asyncio.sleep(1)
        await self.take_over(ids, healthy)
        await asyncio.sleep(self.random.choice(OUTAGE_S))
        await self.maybe_start_unheard(victim, healthy, 8.0)

    async def maybe_start_unheard(self, victim, healthy, seconds):
        """Often let the region work before anyone hears of it. After a rollback, it then passes its lost positions."""
        if self.random.random() < 0.5:
            self.table.cut(victim)
            await self.table.regions.start()
            await self.work(seconds, [victim], healthy)

    async def absence(self, victim, healthy, seconds=RETENTION_S + 3):
        how = self.random.choice(("cut", "replicator", "stopped"))
        writers = healthy if how == "stopped" else self.random.choice(([victim], self.table.names, self.table.names))
        if how == "cut":
            self.table.cut(victim)
        elif how == "replicator":
            await self.table.regions.clusters[victim].replicators[0].crash()
        else:
            await self.stop(victim)
        await self.work(seconds, writers, healthy)

    async def long_absence(self, victim, healthy):
        await self.absence(victim, healthy, seconds=20.0)

    async def rollback(self, victim, healthy):
        ids = await self.leave_work_undone(victim)
        copy = self.copy(victim)
        await asyncio.sleep(0.5)
        await self.take_over(ids, self.table.names)
        await self.work(self.random.choice((0.3, self.plan.seconds, self.plan.seconds)), self.table.names)
        await self.restore(victim, copy)
        await self.maybe_start_unheard(victim, healthy, self.random.choice((2.0, 8.0)))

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

    async def stop(self, region):
        await self.table.stop(region)
        self.model.stopped(region)

    async def restore(self, region, copy):
        await self.stop(region)
        await self.table.restore(region, copy[0], as_files=self.random.random() < 0.5)
        self.model.known[region] = dict(copy[1])

    # --- checks ---

    async def settle(self):
        """Wait until the regions agree. Only links that lack tombstones may need the operator."""
        table = self.table
        for _ in range(6):
            has_ended = await until(
                lambda: table.is_held() or (table.is_at_rest() and not self.has_work_left()), HEALS_S, 0.5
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

    def has_work_left(self):
        expires = any(b'"ends"' in body for _, body in self.table.rows(EAST).values())
        return expires or any(map(self.table.has_locks, self.table.names))

    async def check(self):
        found, last = self.table.rows(EAST), self.model.last_writes()
        saved = {id_ for region in self.table.names for id_ in await self.table.saved(region)}
        self.tally.events["removed"] += len(saved)
        self.tally.events["refilled"] += any(link.generation for link in self.table.links())
        for key, (version, body) in last.items():
            has_expired = b'"ends"' in body
            if found.get(key) == ((version, body) if body and not has_expired else None):
                continue
            if key in found:
                problem = "a replaced or deleted item is back" if found[key][1] != body else "a write has a new version"
                assert key in self.decided, f"{problem}: {found[key]} after {version}"
                last[key] = found[key]
            else:
                is_saved = key in self.decided and load(body)["id"]["S"] in saved
                assert is_saved or self.model.last_deletes.get(key, version) > version, f"a write is lost: {body}"
                last[key] = version, b""
        assert found.keys() <= last.keys(), "an item has a version that no client has made"
        self.model.known = {region: dict(last) for region in self.table.names}
