"""A simulated cluster in which a follower is about to be rebuilt, and what its source sends."""

import asyncio
import base64
from pathlib import Path
from random import Random
from unittest.mock import patch

from tests.simulation.harness.replicas import follower, installed, leader, replica
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.waiting import until
from trizone.cluster.wire.replication_pb2 import SnapshotReply, SnapshotRequest
from trizone.storagenode.replicas.walking import require_whole
from trizone.storagenode.transfer.sender import Sender
from trizone.storagenode.trimming.leases import LEASE_S

ITEMS = 700
LARGE = {"large_store_bytes": 256 << 10, "snapshot_bytes_per_second": 1 << 20, "scrub_interval": 1e6}
SLOW = {"snapshot_bytes_per_second": 256 << 10}
RESERVE = 8 << 20


class FileRebuild:
    """`calls` has each request with its reply. `on_call` may change a reply, or wait."""

    def __init__(self):
        self.calls = []
        self.on_call = self._pass
        self._random = Random(1)

    async def _pass(self, _request, _reply):
        pass

    async def prepare(self, world, size=1000):
        """Fill the table while a follower is away, until the leader's log no longer reaches it."""
        self.world = world
        if not world.cluster.nodes[0].up:
            await world.start()
        self.source, self.target = leader(world), follower(world)
        (self.third,) = {member.name for member in world.cluster.nodes[:3]} - {self.source, self.target}
        last = replica(world, self.target).replica.last_position
        await world.node(self.target).crash()
        for first in range(0, ITEMS, 25):
            await self.put(*range(first, first + 25), size=size)
        await world.write(16)
        await world.rest()
        assert await until(lambda: self.sender.replica.first_position > last + 1, 30)

    async def put(self, *numbers, size=1000):
        """Write items that do not shrink much, and return whether that was acknowledged."""
        items = [
            {"id": {"S": f"item-{number}"}, "data": {"S": base64.b64encode(self._random.randbytes(size)).decode()}}
            for number in numbers
        ]
        requests = [{"PutRequest": {"Item": item}} for item in items]
        reply = await self.world.client.call("BatchWriteItem", {"RequestItems": {TABLE: requests}})
        return reply is not None and not reply.error and not reply.body.get("UnprocessedItems")

    @property
    def sender(self):
        return replica(self.world, self.source)

    def node(self, name):
        return self.world.node(name).node

    def file_of(self, name):
        return Path(replica(self.world, name).store.folder.path, "data.mdb")

    @property
    def pieces(self):
        """The numbers of the pieces that were sent."""
        return [reply.chunk + at for _, reply in self.calls for at in range(len(reply.pieces))]

    @property
    def offers(self):
        """The name of the source of each download that was offered."""
        return [self._name_of(request.to_node) for request, reply in self.calls if reply.manifest]

    def _name_of(self, node):
        return self.world.cluster.auto_admin.service.topology.nodes[node].name

    def lease_holders(self):
        """The names of the nodes that keep their log for a peer."""
        running = [each for each in self.world.cluster.nodes if each.up]
        return {each.name for each in running if each.node.trimming.trimmer.leases._leases}

    async def begin(self, pieces=0):
        """Start the follower, and wait until so many pieces are sent."""
        self.world.node(self.target).start()
        assert await until(lambda: len(self.pieces) >= pieces, 30, step=0.005)

    async def finish(self, seconds=120):
        """Wait for the rebuild, and compare all replicas."""
        world = self.world
        assert await until(lambda: world.hosted(self.target) and installed(world, self.target), seconds), self.offers
        await world.settle(seconds)
        world.check()
        await world.check_items()
        assert await until(lambda: not any(map(_has_leftovers, world.cluster.nodes)), 10)


def staged(member):
    """Return the node's generations that are not settled."""
    return list(member.folder.glob("partitions.*/*"))


def _has_leftovers(member):
    return staged(member) or any(each.lifecycle.unverified_copies for each in member.hosted_all())


async def write_and_read(rebuild, world, is_done, rate):
    """Start so many puts a second, each with a read that makes the store commit. Return the file's largest size."""
    random, largest, tasks = Random(2), 0, []

    async def one():
        number = random.randrange(ITEMS)
        assert await rebuild.put(number)
        key = {"id": {"S": f"item-{number}"}}
        await world.client.call("GetItem", {"TableName": TABLE, "Key": key, "ConsistentRead": True})

    while not is_done():
        tasks.append(asyncio.create_task(one()))
        largest = max(largest, rebuild.sender.store.space().file)
        await asyncio.sleep(1 / rate)
    await asyncio.gather(*tasks)
    return largest


async def verify_slowly(store, executor, pages, pause, walk):
    """Take as long as the verification of many gigabytes."""
    for _ in range(int(1.5 * LEASE_S)):
        await asyncio.sleep(1)
        await pause(1)
    await require_whole(store, executor, pages, pause, walk)


def run_rebuild(story, *, seed=1, expected_errors=(), **settings):
    """Run `story(rebuild, world)`, which begins with `prepare`."""
    rebuild, serve = FileRebuild(), Sender.serve

    async def watched(source, message):
        request, reply = SnapshotRequest.FromString(message), SnapshotReply.FromString(await serve(source, message))
        rebuild.calls.append((request, reply))
        await rebuild.on_call(request, reply)
        return reply.SerializeToString()

    with patch.object(Sender, "serve", watched):
        run(seed, lambda world: story(rebuild, world), expected_errors=expected_errors, **LARGE | settings)
