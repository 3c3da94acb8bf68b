"""The LMDB page with a node's newest write is damaged, while clients count with `ADD` and read the counters."""

import asyncio
from functools import partial
from random import Random

from tests.simulation.faults.splits import order_split
from tests.simulation.harness.replicas import follower, leader, replica
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.damage.pages import PAGE_NUMBER_BYTES, ROW_COUNT, Pages, damaged, put_back
from trizone.storagenode.replicas.young_stores import YOUNG_SECONDS
from trizone.storagenode.storage import layout

STALE_LEAF, DROPPED_ROW = "stale leaf", "dropped row"
DAMAGES = (
    *(f"{field}: flipped" for field in ("leaf key", "leaf key kind", "leaf value", "branch key")),
    *("file: older", "file: missing", STALE_LEAF, DROPPED_ROW),
)
"""Those that cannot crash LMDB, and with it the simulation. The others are tried on real processes."""
KEYS = [f"key-{number}" for number in range(60)]
SCRUB_SECONDS = 20.0


class Counters:
    """`counts` has the acknowledged additions, and `doubtful` those without an answer."""

    def __init__(self, client):
        self._client = client
        self.counts, self.doubtful = dict.fromkeys(KEYS, 0), dict.fromkeys(KEYS, 0)

    async def add(self, key):
        values = {":one": {"N": "1"}, ":padding": {"S": "x" * 300}}
        request = {"UpdateExpression": "ADD n :one SET padding = :padding", "ExpressionAttributeValues": values}
        reply = await self._client.call("UpdateItem", {"TableName": TABLE, "Key": {"id": {"S": key}}, **request})
        (self.doubtful if reply is None or reply.error else self.counts)[key] += 1

    async def get(self, key):
        """Check one counter, and return whether the cluster has answered."""
        reply = await self._client.call(
            "GetItem", {"TableName": TABLE, "Key": {"id": {"S": key}}, "ConsistentRead": True}
        )
        if reply is not None and not reply.error:
            self._check(key, reply.body.get("Item"))
        return reply is not None and not reply.error

    async def scan(self):
        """Check all counters, and return whether the cluster has answered."""
        reply = await self._client.call("Scan", {"TableName": TABLE, "ConsistentRead": True})
        if reply is not None and not reply.error:
            items = {item["id"]["S"]: item for item in reply.body["Items"]}
            for key in KEYS:
                self._check(key, items.get(key))
        return reply is not None and not reply.error

    def _check(self, key, item):
        assert item is not None, f"{key} is missing"
        assert 0 <= int(item["n"]["N"]) - self.counts[key] <= self.doubtful[key], f"{key} has a wrong count"


def newest_row(hosted, older):
    """The whole key of an item whose row differs from the `older` ones."""
    return next(layout.ITEM + key for key, value in hosted.store.scan(b"", b"") if older[key] != value)


def damaged_at(key, now, older, damage, random):
    """The file's bytes after one of `DAMAGES` to the leaf with this row."""
    data, (page, _), (earlier, _) = bytearray(now.data), now.rows[key], older.rows[key]
    if damage == STALE_LEAF:
        data[page + PAGE_NUMBER_BYTES : page + now.size] = older.data[earlier + PAGE_NUMBER_BYTES : earlier + now.size]
    elif damage == DROPPED_ROW:
        data[page + ROW_COUNT] -= 2
    else:
        now.aim_at(key)
        return damaged(now, older, damage, random)
    return data


def run_case(seed, damage=None):
    """Raises AssertionError after a wrong answer, or if an addition is lost or the replicas stay different."""
    random = Random(seed)
    damage = damage or DAMAGES[seed % len(DAMAGES)]
    victim_leads, third_lags, is_stopped, splits = (random.random() < chance for chance in (0.7, 0.5, 0.3, 0.3))

    async def story(world):
        await world.start()
        cluster, counters = world.cluster, Counters(world.client)
        await asyncio.gather(*map(counters.add, KEYS))
        await asyncio.sleep(YOUNG_SECONDS + 1)
        holder, victim = [world.node(name(world)) for name in (leader, follower)][:: -1 if victim_leads else 1]
        (third,) = (node for node in cluster.nodes if node not in (holder, victim))
        hosted = replica(world, victim.name)
        hosted.applying.flush()
        (path,) = victim.folder.glob("partitions/*/data.mdb")
        older, rows = Pages(path.read_bytes()), dict(hosted.store.scan(b"", b""))
        if third_lags:
            await third.crash()
        await counters.add(random.choice(KEYS))
        await asyncio.sleep(1)
        hosted.applying.flush()
        newest = newest_row(hosted, rows)
        if is_stopped or damage.startswith("file"):
            await victim.crash()
        victim.store_disk.note_damage(path)
        put_back(path, damaged_at(newest, Pages(path.read_bytes()), older, damage, random))
        if victim.down:
            victim.start()
        if splits:
            cluster.start_work(order_split(cluster, "job", hosted.table_id, hosted.partition_id, b""))
        steps = [partial(step, key) for key in KEYS for step in (counters.add, counters.get)]
        for step in random.sample([*steps, counters.scan], len(steps) + 1):
            await step()
        cluster.start()
        await asyncio.sleep(2 * SCRUB_SECONDS)
        await world.settle()
        assert await counters.scan()
        world.check()

    run(seed, story, scrub_interval=SCRUB_SECONDS)
