"""Two zones are lost one after the other, beside splits, indexes, streams, transactions and new tables.

The surviving zone is away at first, and may be back for a moment before the second loss. One command then recovers the
cluster, and processes may die while it does.
"""

import asyncio
from collections import Counter
from dataclasses import dataclass
from random import Random

from tests.simulation.disasters.site import tell
from tests.simulation.harness.shape import REPLACE_SECONDS, SEGMENT_BYTES, TRIMMING
from tests.simulation.scenarios.scenario import Outcome, Tally
from tests.support.scratch import scratch_space

ITEMS = 30
TABLES_MAX = 3


@dataclass(frozen=True)
class DisasterPlan:
    """`seconds`: how long the surviving zone is away at most."""

    zones: tuple[int, ...]
    auto_admins: int
    offline: bool
    seconds: float = 5.0
    small_stores: bool = True
    encrypted: bool = False


def draw_disaster(seed):
    random = Random(f"{seed}/disaster")
    offline = random.random() < 0.25
    zones = (1, 1, 1) if offline else random.choice(((1, 1, 1), (1, 1, 1), (2, 1, 1), (2, 2, 1), (3, 1, 1)))
    auto_admins = 1 if offline else random.choice((1, 3))
    return DisasterPlan(
        zones, auto_admins, offline, small_stores=random.random() < 0.75, encrypted=random.random() < 0.2
    )


def run_disaster(seed, plan):
    run = _Run(seed, plan)
    random, violations = run.random, []
    settings = random.choice(({"log_segment_bytes": SEGMENT_BYTES}, {**TRIMMING, "log_keep_seconds": 0.5}))
    with scratch_space():
        try:
            tell(
                run.story,
                seed,
                skewed=random.random() < 0.5,
                encrypted=plan.encrypted,
                small_stores=plan.small_stores,
                zones=plan.zones,
                auto_admins=plan.auto_admins,
                partitions=random.choice((1, 2)),
                replace_after=random.choice((3.0, REPLACE_SECONDS)),
                settings={**settings, "stream_shard_seconds": random.choice((4.0, 14_400.0))},
            )
        except AssertionError as error:
            violations.append(str(error) or repr(error))
    about = f"{'+'.join(map(str, plan.zones))} nodes, {'node' if plan.offline else 'cluster'} recover"
    return Outcome(seed, about, violations, run.tally, run.site.cluster.trace, "disaster")


class _Run:
    def __init__(self, seed, plan):
        self.plan = plan
        self.random = Random(f"{seed}/disaster run")
        self.tally = Tally(faults=Counter({"lost zone": 2}))
        self.site = None

    async def story(self, site):
        self.site, random = site, self.random
        await site.put(range(ITEMS))
        jobs = self.write, self.transact, self.change_tables, self.consume
        working = [asyncio.ensure_future(self.repeat(job)) for job in jobs]
        await self.lose_zones()
        for task in working:
            assert task.cancel(), task.exception()
        await self.recover()
        self.tally.events.update(fate for _, fate in site.fates())
        await site.check()
        if random.random() < 0.5:
            await site.return_lost()
        else:
            for node in site.lost:
                node.lose_disk()
        await site.becomes_whole()
        await site.check(range(3))
        self.tally.virtual_seconds = asyncio.get_running_loop().time()
        self.tally.messages = site.cluster.network.messages

    async def lose_zones(self):
        site, random = self.site, self.random
        await asyncio.sleep(random.uniform(0.1, 1.5))
        away = random.choice(("a", "node-a"))
        if random.random() < 0.3:  # its leaders go on logging entries that never commit
            for node in site.nodes(away):
                for other in site.nodes("b", "c"):
                    site.cluster.network.cut(node.name, other.name)
            await asyncio.sleep(0.3)
        if self.plan.auto_admins == 3 and random.random() < 0.5:
            await site.cluster.auto_admins[0].crash()
        comes_back = random.random() < 0.5
        if not comes_back:  # otherwise it may rightly give up replicas
            site.note_items(site.nodes(away))
        await site.stop(away, power_lost=random.random() < 0.3)
        site.cluster.network.mend()
        await asyncio.sleep(random.uniform(0, self.plan.seconds))
        first, second = random.sample("bc", 2)
        if comes_back:
            await site.start_survivors()
            await asyncio.sleep(random.uniform(0, 0.5))
        await self.lose(first)
        await asyncio.sleep(random.uniform(0, 2))
        await self.lose(second)

    async def lose(self, zone):
        """Of three members of auto-admin, each zone has one."""
        await self.site.lose(zone)
        if self.plan.auto_admins == 3:
            member = self.site.cluster.auto_admins["abc".index(zone)]
            await member.crash()
            member.lose_disk()

    async def recover(self):
        site, random = self.site, self.random
        if self.plan.offline:
            await site.recover(offline=True)
            return
        if site.cluster.auto_admins[0].down:
            site.cluster.auto_admins[0].start()
        await site.order_recovery()
        for _ in range(random.choice((0, 1, 2))):
            await asyncio.sleep(random.uniform(0, 2.5))
            victim = random.choice([site.cluster.auto_admin, *site.survivors])
            self.tally.faults["kill"] += 1
            await victim.crash(power_lost=random.random() < 0.5)
            victim.start()
        await site.has_recovered()

    # --- the clients ---

    async def repeat(self, job):
        while True:
            await job()
            self.tally.operations += 1
            self.tally.answered += 1
            await asyncio.sleep(self.random.uniform(0, 0.15))

    def table(self):
        return self.random.choice(list(self.site.consumers))

    async def write(self):
        """Only the items that are named brief are ever deleted."""
        number, choice = self.random.randrange(ITEMS), self.random.random()
        id_ = f"brief-{number % 3}" if choice < 0.3 else number
        if choice < 0.15:
            await self.site.client.call("DeleteItem", {"TableName": self.table(), "Key": {"id": {"S": id_}}})
        else:
            await self.site.client.call("PutItem", self.site.next_put(id_, self.table()))

    async def transact(self):
        puts = [{"Put": self.site.next_put(id_, self.table())} for id_ in self.random.sample(range(ITEMS), 3)]
        await self.site.client.call("TransactWriteItems", {"TransactItems": puts})

    async def change_tables(self):
        site, random = self.site, self.random
        await asyncio.sleep(random.uniform(0, 2))
        if len(site.consumers) < TABLES_MAX and random.random() < 0.25:
            self.tally.faults["new table"] += 1
            await site.create(f"table-{len(site.consumers)}")
        elif site.topology.table_named(table := self.table()):
            self.tally.faults["split"] += 1
            await site.order_split(random.choice(site.partitions(table, index=random.random() < 0.2)))

    async def consume(self):
        await self.site.consumers[self.table()].step()
