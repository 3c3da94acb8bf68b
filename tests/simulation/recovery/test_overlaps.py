"""While a real thread is held within one replacement of an LMDB store, another begins, or the replica or node ends."""

import asyncio
from itertools import product

import pytest

from tests.simulation.harness.compactions import compact
from tests.simulation.harness.replicas import checkpointed
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.harness.stores import damage_row, first_item_keys
from tests.simulation.recovery.threads import Gate
from tests.simulation.splits.steps import active, order
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.storagenode.replicas.health import WHOLE, Damage
from trizone.storagenode.storage import lmdb_generation
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.upkeep import encrypting

KEYS = 8
FIRST = ("repair", "peer", "compaction", "encryption", "child", "parent")
SECOND = ("repair", "peer", "compaction", "encryption", "child", "drop", "stop")
CASES = [
    *product(FIRST, ["opening"], SECOND),
    *product(FIRST, ["creating", "cleaning"], ["repair", "drop", "stop"]),
]
SAMPLE = [
    ("compaction", "opening", "encryption"),
    ("encryption", "opening", "peer"),
    ("parent", "opening", "repair"),
    ("repair", "creating", "drop"),
    ("peer", "opening", "stop"),
]


class Overlap:
    """Each cause is a method that starts it on one follower's node."""

    def __init__(self, world, monkeypatch):
        self.world = world
        self.monkeypatch = monkeypatch
        self.gate = Gate()
        self.may_encrypt = self.is_splitting = False

    async def prepare(self, *, with_keys):
        world, may_rewrite = self.world, encrypting._may_rewrite
        self.monkeypatch.setattr(encrypting, "_may_rewrite", lambda hosted: self.may_encrypt and may_rewrite(hosted))
        await world.start()
        await world.write(KEYS, keys=KEYS)
        if with_keys:
            world.cluster.keys.configured = True
            for member in (world.cluster.auto_admin, *world.cluster.nodes):
                await member.crash()
            world.cluster.start()
            await world.settle()
            assert await until(lambda: world.hosted("node-a")[0].partition.schema.encryption, 40, step=0.05), (
                self.world.cluster.failures
            )
        await world.settle()
        self.member = next(each for each in reversed(world.cluster.nodes) if not each.leads)
        (self.partition,) = active(world)
        await checkpointed(self.hosted)

    @property
    def hosted(self):
        return self.member.node.hosted(self.partition.id)

    def hold_at(self, step, cause):
        owner, name = {
            "creating": (LmdbStores, "stage"),
            "cleaning": (LmdbStore, "close"),
            "opening": (lmdb_generation, "reserve_record"),
        }[step]
        real = getattr(owner, name)

        def gated(*arguments, **options):
            if self.gate.held is None and (cause != "parent" or self.hosted.splitting.children_durable):
                self.gate.pass_through()
            return real(*arguments, **options)

        self.monkeypatch.setattr(owner, name, gated)
        self.gate.arm(self.member.executors[1])
        self.step, may_begin = step, Checkpoints.may_begin.fget
        self.monkeypatch.setattr(
            Checkpoints, "may_begin", property(lambda each: may_begin(each) and not self.would_wait(each))
        )

    def would_wait(self, checkpoints):
        """A new generation's first checkpoint waits until the former store is closed. The gate lets no thread wait."""
        return self.step == "cleaning" and self.gate.is_holding and not checkpoints.is_settled

    async def repair(self):
        """The checkpoint is damaged too if one can be taken, so that the store is rebuilt from the log."""
        store = self.hosted.store
        if not store.is_stand_in and (keys := first_item_keys(store, 1)):
            damage_row(store, keys[0], None)
            if not self.would_wait(store.checkpoints):
                store.checkpoints.begin(store.applied())()
        self.member.process.call(self.hosted.events.damaged, self.hosted, Damage.ROW, "a bit flipped")

    async def peer(self):
        self.member.process.call(self.hosted.events.damaged, self.hosted, Damage.DIVERGED, "it differs")

    async def compaction(self):
        compact(self.member, self.hosted)

    async def encryption(self):
        self.may_encrypt = True

    async def child(self):
        if not self.is_splitting:
            self.is_splitting = True
            await order(self.world, self.partition)

    parent = child

    async def drop(self):
        assert not (await self.world.client.call("DeleteTable", {"TableName": TABLE})).error

    async def stop(self):
        """The held thread goes on just as the stopping node cancels its tasks."""
        tasks, cancel = self.member.node.tasks, self.member.node.tasks.cancel
        tasks.cancel = lambda: (cancel(), self.gate.open(waits=False))
        self.member.stop_cleanly()
        assert await until(lambda: self.member.down, 40, step=0.05), self.world.cluster.failures
        self.gate.open()
        self.member.start()

    def files(self):
        return sorted(path.name for path in self.member.folder.glob("partitions*/**/*.mdb"))

    def is_gone(self):
        others = [each for each in self.member.hosted_all() if each.table_id != self.partition.table]
        kept = {f"{each.partition_id:016x}-{each.replica.replica:016x}" for each in others}
        return {path.name for path in self.member.folder.glob("partitions*/*")} <= kept

    def is_done(self):
        replicas = [hosted for member in self.world.cluster.nodes for hosted in member.hosted_all()]
        are_ready = all(each.health is WHOLE and each.store.encrypted >= self.may_encrypt for each in replicas)
        count = 2 if self.is_splitting else 1
        of_table = [each for each in replicas if each.table_id == self.partition.table]  # a split brings the ledger
        files = sorted(["data.mdb", "lock.mdb"] * len(self.member.hosted_all()))
        return are_ready and len(of_table) == 3 * count and self.files() == files


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("case", tiered(extended=SAMPLE, slow=CASES), ids="-".join)
def test_both_end_with_equal_replicas_and_no_leftovers(monkeypatch, case):
    first, step, second = case

    async def story(world):
        overlap = Overlap(world, monkeypatch)
        await overlap.prepare(with_keys="encryption" in case)
        overlap.hold_at(step, first)
        try:
            await getattr(overlap, first)()
            assert await until(lambda: overlap.gate.held, 40, step=0.05), overlap.world.cluster.failures
            await world.write(3, keys=KEYS)
            await getattr(overlap, second)()
            await asyncio.sleep(2)
        finally:
            overlap.gate.open()
        await asyncio.sleep(1)
        if second == "drop":
            assert await until(overlap.is_gone, 40, step=0.05), overlap.world.cluster.failures
        else:
            await world.write(3, keys=KEYS)
            assert await until(overlap.is_done, 40, step=0.05), overlap.world.cluster.failures
            await world.settle()
            world.check()
            await overlap.member.crash(power_lost=True)
            overlap.member.start()
            await world.settle()
            await world.check_items()
        world.check()

    run(5, story, roll_call_seconds=1.0)
