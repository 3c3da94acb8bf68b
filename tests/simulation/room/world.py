"""A cluster on small disks, with the table `RUNAWAY` that fills them and the table `BYSTANDER`."""

import asyncio
import os
from contextlib import asynccontextmanager, contextmanager, suppress
from itertools import count
from random import Random
from unittest.mock import patch

import orjson

from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.region_cluster import RegionCluster, RegionsNetwork
from tests.simulation.harness.shape import Shape
from tests.simulation.harness.trace import Trace
from tests.simulation.identity.world import Site, operator_of
from tests.simulation.unforeseen.planted import planted
from tests.support.scratch import scratch_space
from tests.support.simulated.machine import true_time
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest
from trizone.cluster.clients.commands import DiscardStreams
from trizone.storagenode.state.applying import WriteBatchBuilder
from trizone.toolkit.client.findings import of_room

RUNAWAY, BYSTANDER = "events", "orders"
EAST, WEST = "us-east-1", "eu-west-1"
DISK_BYTES = 24 << 20
SETTINGS = {
    "disk_reserve_bytes": 2 << 20,
    "log_segment_bytes": 512 << 10,
    "log_keep_seconds": 1,
}
STORE_SIZES = {"small": 1 << 30, "large": 1}
"""The values of `large_store_bytes`."""
STEP_S = 0.25
STREAMED = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}
KEY = [{"AttributeName": "id", "KeyType": "HASH"}]
INDEX = {
    "IndexName": "kinds",
    "KeySchema": [{"AttributeName": "kind", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}
ATTRIBUTES = [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "kind")]
INDEXED = {"AttributeDefinitions": ATTRIBUTES, "GlobalSecondaryIndexes": [INDEX]}


def key(name):
    return {"id": {"S": str(name)}}


class SmallDisks(Site):
    """Its calls are not retried. Each returns the reply's body, which has `__type` after an error."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.random = cluster.random("items")
        self.calls = self.answered = 0

    def item(self, name, size=0, **more):
        return key(name) | {"kind": {"S": str(name)}, "data": {"S": self.random.randbytes(size // 2).hex()}} | more

    def limit_disks(self, size=DISK_BYTES, nodes=None):
        """Give each node a disk of this size, on which its real LMDB files count too."""
        for node in nodes or self.cluster.nodes:
            if node.disk.capacity is None:
                node.disk._used = _with_files(node.disk._used, node.folder)
            node.disk.capacity = size

    async def call(self, operation, **body):
        headers = {b"x-amz-target": f"DynamoDB_20120810.{operation}".encode(), b"host": b"simulated"}
        answer = await self.router.request(HttpRequest(b"POST", b"/", headers, orjson.dumps(body)))
        self.calls, self.answered = self.calls + 1, self.answered + (answer.status == 200)
        return orjson.loads(answer.body)

    async def must(self, operation, **body):
        reply = await self.call(operation, **body)
        assert "__type" not in reply, f"{operation} fails: {reply}"
        return reply

    async def make(self, table, **more):
        definition = {"BillingMode": "PAY_PER_REQUEST", "KeySchema": KEY, "AttributeDefinitions": ATTRIBUTES[:1]}
        await self.must("CreateTable", TableName=table, **definition | more)
        assert await until(lambda: self.topology.table_named(table).status == "ACTIVE", 30)

    async def write(self, name, size, table=RUNAWAY, **more):
        """Return the error of a put, or an empty reply."""
        return await self.call("PutItem", TableName=table, Item=self.item(name, size, **more))

    async def fill(self, write, per_step=4, seconds=90):
        """Call `write(number)` until it keeps failing. Return the number of successes, and the error."""
        written = failures = 0
        for _ in range(int(seconds / STEP_S)):
            for _ in range(per_step):
                error = await write(written)
                written, failures = (written, failures + 1) if error else (written + 1, 0)
            if failures >= 12 * per_step:
                return written, error
            await asyncio.sleep(STEP_S)
        return written, None

    async def fill_with_items(self, size=100_000, **more):
        written, error = await self.fill(lambda number: self.write(number, size, **more))
        assert error, "the table is never refused"
        return written, error

    async def delete(self, names, table=RUNAWAY):
        for name in names:
            await self.must("DeleteItem", TableName=table, Key=key(name))

    async def resumes(self, table=RUNAWAY, seconds=60):
        """Check that the table soon takes a few new items."""
        for _ in range(seconds):
            if not (errors := [error for name in "xyz" if (error := await self.write(name, 10_000, table))]):
                return
            await asyncio.sleep(1)
        raise AssertionError(f"{table} is still refused: {errors[0]}")

    async def disable_stream(self):
        await self.must("UpdateTable", TableName=RUNAWAY, StreamSpecification={"StreamEnabled": False})

    async def discard_stream(self, *, is_enabled=False):
        return await DiscardStreams(RUNAWAY, true_time() if is_enabled else 0.0).run(operator_of(self.cluster))

    async def delete_index(self):
        await self.must(
            "UpdateTable", TableName=RUNAWAY, GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "kinds"}}]
        )

    async def keep_history(self, table=RUNAWAY):
        recovery = {"PointInTimeRecoveryEnabled": True}
        await self.must("UpdateContinuousBackups", TableName=table, PointInTimeRecoverySpecification=recovery)
        await asyncio.sleep(3)

    async def replicate(self, west, table=RUNAWAY):
        def states(site):
            return [each.state for each in found.replicas] if (found := site.topology.table_named(table)) else []

        await self.must("UpdateTable", TableName=table, ReplicaUpdates=[{"Create": {"RegionName": WEST}}])
        assert await until(lambda: states(self) == states(west) == ["ACTIVE"] * 2, 60, 0.2)

    def replicas(self, table):
        return [hosted for node in self.cluster.nodes for hosted in node.hosted_of(table)]

    def index_stores(self):
        indexes = {each.table for each in self.topology.table_named(RUNAWAY).global_indexes}
        return [each.store for node in self.cluster.nodes for each in node.hosted_all() if each.table_id in indexes]

    async def findings(self):
        return [(each.severity, each.text) for each in of_room(await self.status())]

    async def restart_nodes(self, *, power_lost=False):
        for node in self.cluster.nodes:
            await node.crash(power_lost=power_lost)
        self.cluster.start()
        await self.syncs_within(30)

    @asynccontextmanager
    async def beside(self, write=None):
        """Call `write(number)` four times a second during the block, and require that it never fails.

        By default it overwrites a few items of the bystander, whose sizes vary.
        """
        errors, is_over = [], asyncio.Event()

        async def work():
            for number in count():
                put = write(number) if write else self.write(number % 4, self.random.randrange(3000, 5000), BYSTANDER)
                if error := await put:
                    errors.append(error)
                if is_over.is_set():
                    return
                await asyncio.sleep(STEP_S)

        task = asyncio.ensure_future(work())
        try:
            yield
        finally:
            is_over.set()
            await task
        assert not errors, f"{len(errors)} writes of the bystander fail: {errors[0]}"


@contextmanager
def halted_index(site):
    """Let the runaway's indexes fail to apply any entry during the block."""
    with expecting_errors(), planted(WriteBatchBuilder, "add", lambda each, *_: each._store in site.index_stores()):
        yield


def _with_files(used, folder):
    """Return a function that adds the real files in `folder`. It looks at them five times a second."""
    seen_at, size = -1.0, 0

    def total():
        nonlocal seen_at, size
        if (now := asyncio.get_running_loop().time()) - seen_at > 0.2:
            seen_at, size = now, 0
            for at, _, names in os.walk(folder):
                for name in names:
                    with suppress(FileNotFoundError):
                        size += os.stat(f"{at}/{name}").st_blocks * 512
        return used() + size

    return total


def run_on_small_disks(story, *, seed=1, regions=(), zones=(1, 1, 1), partitions=1, has_keys=False, **settings):
    """Run `story(site)`, or `story(east, west)` with regions. The first site has small disks. Return the sites."""
    shape, sites = Shape(zones, partitions, settings=SETTINGS | settings), []

    async def main():
        network = RegionsNetwork(Random(seed), Trace())
        options = {"shape": shape, "silence": 0.5, "replicators": 1, "settings": {}, "skew": 0, "small_stores": False}
        clusters = [RegionCluster(seed, region, regions, network, **options) for region in regions]
        for cluster in clusters or [SimulatedCluster(seed, routers=1, shape=shape, network=network)]:
            cluster.keys.configured = has_keys
            sites.append(SmallDisks(cluster))
        try:
            await asyncio.gather(*(site.start() for site in sites))
            await asyncio.sleep(2)
            sites[0].limit_disks()
            await sites[0].make(BYSTANDER)
            await story(*sites)
        finally:
            for site in sites:
                await site.cluster.close()
        failures = [each for site in sites for each in site.cluster.failures if "PlantedError" not in each]
        assert not failures, failures

    with scratch_space(), patch("os.getpid", return_value=1):
        run_virtual(main())
    return sites
