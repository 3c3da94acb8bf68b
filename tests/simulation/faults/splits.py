"""Splits at random moments and places, with faults aimed at the moments around their seals."""

import asyncio
from collections import Counter
from contextlib import closing, suppress
from itertools import count
from typing import Final

from tests.simulation.checkers.replicas import owners_of
from tests.simulation.faults.members import call_admin
from tests.simulation.faults.storm import Storm
from tests.simulation.harness.cluster import CLUSTER_ID, SimulatedCluster
from trizone.cluster.catalog.splits import SPLIT_METHOD
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.keys import HASH_SIZE, next_key
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.replicas.hosted import HostedReplica

SUDDEN: Final = (
    *("kill node", "power loss", "power loss while writing", "kill while writing", "clean stop", "kill auto-admin"),
    *("kill router", "kill all nodes", "power loss everywhere", "leader cut off with a router", "hand over"),
    *("stopped process", "broken connections", "full disk", "failing disk", "wiped disk", "flipped bit in a row"),
    *("damaged page", "lost stores", "full stores", "failing stores", "full or failing auto-admin"),
)
"""Faults that take effect at once. Those that the storm has are aimed at splits."""
AIMED_SHARE: Final = 0.25
SEAL_AFTER: Final = (0.0, 0.15)
"""Seconds after an order in which an undisturbed partition is copied and sealed."""


async def order_split(cluster: SimulatedCluster, job: str, table: int, partition: int, cut: bytes) -> None:
    """Ask auto-admin for a split, as `trizone partition split` does. It may refuse."""
    request = admin_pb2.SplitRequest(cluster_id=CLUSTER_ID, job=job, table=table, partition=partition, cut=cut)
    await call_admin(cluster, SPLIT_METHOD, request)


class Splitter:
    """Splits tables, indexes and the ledger for as long as a storm lasts, if the cluster's shape asks for it."""

    def __init__(self, storm: Storm) -> None:
        self._storm = storm
        self._cluster = storm.cluster
        self._random = storm.cluster.random("splits")
        self._faults = [kind for kind in SUDDEN if kind in storm.weights]

    async def run(self) -> None:
        """Order splits until the storm is over."""
        cluster, random = self._cluster, self._random
        if cluster.shape.split_pause is None:
            return
        cluster.agreed.on_seal = self._sealed
        for number in count():
            await asyncio.sleep(random.uniform(*cluster.shape.split_pause))
            if self._storm.over:
                return
            leaders = [hosted for members in owners_of(cluster).values() for hosted in members if hosted.serving]
            if leaders:
                (hosted,) = random.choices(leaders, [1 + each.partition.applied.items**0.5 for each in leaders])
                cut = self._cut(hosted)
                cluster.trace.note(f"order: split partition {hosted.partition_id} at {cut.hex() or 'its median'}")
                await order_split(cluster, f"order-{number}", hosted.table_id, hosted.partition_id, cut)
                self._aim(random.uniform(*SEAL_AFTER))

    def _cut(self, hosted: HostedReplica) -> bytes:
        """At a row, just behind it, before its collection, at any hash, or left to the leader."""
        rows = []
        with suppress(*DAMAGE), closing(hosted.store.scan(b"", b"")) as found:
            rows = [key for key, _ in found]
        sizes = Counter(row[:HASH_SIZE] for row in rows)
        anywhere = self._random.randint(int.from_bytes(hosted.keys.first_hash), int.from_bytes(hosted.keys.last_hash))
        cuts = [anywhere.to_bytes(HASH_SIZE)]
        if rows:
            (row,) = self._random.choices(rows, [sizes[row[:HASH_SIZE]] ** 2 for row in rows])
            cuts += (
                [row[:HASH_SIZE]] if hosted.partition.schema.local_indexes else [row[:HASH_SIZE], row, next_key(row)]
            )
        return self._random.choice([b"", *filter(hosted.keys.can_cut, cuts)])

    def _sealed(self, hosted: HostedReplica) -> None:
        cluster, schema = self._cluster, hosted.partition.schema
        seal = cluster.agreed.seals[hosted.partition_id]
        cluster.trace.note(f"partition {hosted.partition_id} is sealed at {seal.position}: {seal.split}")
        cluster.totals["splits"] += 1
        cluster.totals["splits inside a collection"] += len(seal.split.cut) > HASH_SIZE
        cluster.totals["splits of an index"] += bool(schema and schema.index_of)
        cluster.totals["splits of the ledger"] += bool(schema and schema.internal)
        cluster.totals["splits with marked items"] += bool(hosted.partition.marks)
        self._aim(self._random.uniform(0, self._random.choice((0.0, 0.005, 0.05, 0.7))))

    def _aim(self, delay: float) -> None:
        async def strike(kind: str) -> None:
            await asyncio.sleep(delay)
            if not self._storm.over:
                self._storm.inject(kind)

        if self._faults and self._random.random() < AIMED_SHARE:
            self._cluster.start_work(strike(self._random.choice(self._faults)))
