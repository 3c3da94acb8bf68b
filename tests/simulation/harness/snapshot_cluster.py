"""A simulated cluster whose logs are so small that they are trimmed, and replicas rebuilt, within seconds."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any
from unittest.mock import patch

from tests.simulation.checkers.replicas import converged, describe, have_same_ids, replicas_of
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import NodeMember, SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.harness.stores import has_large_stores
from tests.support.scratch import scratch_space
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.settings import DEFAULT_LARGE_STORE_BYTES
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.store import SCHEMA
from trizone.storagenode.trimming.trimming import CHECK_INTERVAL_S, IDLE_CHECKS
from trizone.storagenode.upkeep.compactor import COMPACT_INTERVAL_S, REST_S

TABLE = "items"
SMALL = {
    "log_segment_bytes": 64 << 10,
    "log_bytes_max": 2 << 20,
    "log_keep_seconds": 0.5,
    "snapshot_bytes_per_second": 4 << 20,
}
SMALL_STORES = {"large_store_bytes": DEFAULT_LARGE_STORE_BYTES}
ROOMY = {"log_bytes_max": 64 << 20}
WHOLE_LOGS = {**ROOMY, "log_keep_seconds": 3600.0}
AT_REST_S = REST_S + COMPACT_INTERVAL_S + 16
PADDING = 2000
SETTLE_SECONDS = 20.0


class SnapshotCluster:
    """The cluster, a client, and what was acknowledged."""

    def __init__(
        self,
        seed: int,
        partitions: int = 1,
        zones: tuple[int, ...] = (1, 1, 1),
        **settings: Any,
    ) -> None:
        # Stories about sizes take an odd seed, whose stores stay small and do not deflate their padding.
        sizes = {} if has_large_stores(seed) else {**SMALL_STORES, "compress_large_stores": False}
        settings = {**SMALL, **sizes, **settings}
        shape = Shape(zones, partitions, settings=settings)
        self.cluster = SimulatedCluster(seed, routers=1, shape=shape)
        self.client = SimulatedClient(self.cluster, "client")
        self.acknowledged: dict[str, int] = {}
        self._number = 0

    async def start(self, tables: tuple[str, ...] = (TABLE,)) -> None:
        """Start everything and make the tables."""
        cluster = self.cluster
        cluster.start()
        assert await until(lambda: all(router.ready for router in cluster.routers), 10.0)
        service = cluster.auto_admin.service
        assert service is not None
        assert await until(lambda: service.live_nodes == len(cluster.nodes), 10.0)
        for table in tables:
            reply = await self.client.call(
                "CreateTable",
                {
                    "TableName": table,
                    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
                    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
                    "BillingMode": "PAY_PER_REQUEST",
                },
            )
            assert reply is not None
            assert reply.error in ("", "ResourceInUseException"), reply
        await self.settle()

    async def write(self, count: int, *, keys: int = 40, at_once: int = 8) -> None:
        """Put so many items; each overwrites one of `keys` keys with a rising number."""
        left = iter(range(count))

        async def work() -> None:
            for _ in left:
                await self.put(keys)

        await asyncio.gather(*(work() for _ in range(at_once)))

    async def put(self, keys: int) -> bool:
        """One write; whether it was acknowledged."""
        self._number += 1
        number, key = self._number, f"key-{self._number % keys}"
        item = {"id": {"S": key}, "n": {"N": str(number)}, "padding": {"S": "x" * PADDING}}
        # What was given up may still be on its way: it must not undo what came later.
        rises = {
            "ConditionExpression": "attribute_not_exists(id) OR n < :n",
            "ExpressionAttributeValues": {":n": {"N": str(number)}},
        }
        reply = await self.client.call("PutItem", {"TableName": TABLE, "Item": item, **rises})
        if reply is None or reply.error:
            return False
        self.acknowledged[key] = max(number, self.acknowledged.get(key, 0))
        return True

    async def rest(self) -> None:
        """Let so much time pass that what was written may be trimmed."""
        await asyncio.sleep(CHECK_INTERVAL_S * (IDLE_CHECKS + 2) + SMALL["log_keep_seconds"])

    async def settle(self, seconds: float = SETTLE_SECONDS) -> None:
        """Wait until every partition is led and its replicas have applied the same."""
        assert await until(lambda: converged(self.cluster), seconds), describe(self.cluster)

    def node(self, name: str) -> NodeMember:
        """The member of this name."""
        return next(member for member in self.cluster.nodes if member.name == name)

    def hosted(self, name: str, table: str = TABLE) -> list[HostedReplica]:
        """Return a node's replicas of the test's table. It has none while it is down."""
        return self.node(name).hosted_of(table)

    def check(self) -> None:
        """Replicas are equal row by row, and nothing acknowledged is missing. Once it is settled."""
        for partition, members in replicas_of(self.cluster).items():
            assert are_equal(*members), f"replicas of partition {partition} differ"
        assert not self.cluster.failures

    async def check_items(self) -> None:
        """Every key has its last acknowledged value, or a later one that was not answered."""
        for key, number in self.acknowledged.items():
            reply = await self.client.call(
                "GetItem", {"TableName": TABLE, "Key": {"id": {"S": key}}, "ConsistentRead": True}
            )
            assert reply is not None
            found = int(reply.body["Item"]["n"]["N"])
            assert number <= found <= self._number, f"{key} holds {found}, and {number} was acknowledged"


def are_equal(first: HostedReplica, *others: HostedReplica) -> bool:
    """Whether replicas have every row in common that they must."""
    return all(_contents(other) == _contents(first) and have_same_ids(first, other) for other in others)


def _contents(hosted: HostedReplica) -> tuple[object, ...]:
    store = hosted.store
    rows = list(store.scan(b"", b""))
    return rows, store.meta(SCHEMA), store.applied()


def run(
    seed: int,
    story: Callable[[SnapshotCluster], Coroutine[Any, Any, None]],
    *,
    partitions: int = 1,
    expected_errors: tuple[str, ...] = (),
    **settings: Any,
) -> None:
    """Run a story in virtual time, and check the replicas at its end."""
    with scratch_space(), patch("os.getpid", return_value=1), noticed_errors() as errors:
        made = SnapshotCluster(seed, partitions, **settings)

        async def main() -> None:
            await story(made)
            await made.cluster.close()

        run_virtual(main())
    unexpected = [error for error in errors if not any(text in error for text in expected_errors)]
    assert not unexpected, unexpected
