"""A simulated cluster with a planted bug, beside a table that must not notice it."""

import asyncio
from contextlib import ExitStack
from unittest.mock import patch

from tests.simulation.harness.snapshot_cluster import SMALL, TABLE, run
from tests.support.simulated.process import current_process
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until

BAD = "bad"
POISON = "poison"
PADDING = {"S": "x" * 50_000}
PROMPT_S = 0.5
INDEX = {
    "IndexName": "kinds",
    "KeySchema": [{"AttributeName": "kind", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}
ATTRIBUTES = [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "kind")]


class PlantedError(Exception):
    """The bug. Its message quotes the item."""


def has_poison(_self, *arguments):
    return POISON in repr([bytes(each.payload) if hasattr(each, "payload") else each for each in arguments])


def always(*_):
    return True


def planted(owner, name, when=has_poison, nodes=()):
    """Return a patch with which a function raises `when` its arguments say so, on these nodes or on all."""
    real = getattr(owner, name)

    def faulty(*arguments, **keywords):
        if (not nodes or current_process().name in nodes) and when(*arguments):
            raise PlantedError(POISON)
        return real(*arguments, **keywords)

    return patch.object(owner, name, faulty)


def item(name, **more):
    return {"id": {"S": name}, "kind": {"S": name}, **more}


class BugBed:
    """The table `BAD` gets the bug. `world` writes to the other table."""

    def __init__(self, world, bugs):
        self.world = world
        self.cluster = world.cluster
        self._bugs = bugs

    def plant(self, *arguments, **keywords):
        self._bugs.enter_context(planted(*arguments, **keywords))

    def mend(self):
        self._bugs.close()

    async def restart(self, *, power_lost=False):
        for member in self.cluster.nodes:
            await member.crash(power_lost=power_lost)
        self.cluster.start()
        assert await until(lambda: any(each.serving for each in self.replicas(TABLE)), 20)
        await self.call("PutItem", TABLE, Item=item("fine"))  # the router connects again

    def replicas(self, table=BAD):
        return [hosted for member in self.cluster.nodes for hosted in member.hosted_of(table)]

    def node_of(self, role):
        return next(each for each in self.cluster.nodes if each.hosted_of(BAD)[0].replica.role == role)

    def incidents(self):
        return [each for node in self.cluster.nodes for hosted in node.hosted_all() for each in hosted.errors.incidents]

    async def shows(self, work, count=1):
        """Wait until so many replicas report an error in this work, and none in another."""
        assert await until(lambda: len(self.incidents()) >= count, 70, step=0.1), self.incidents()
        assert {each.work for each in self.incidents()} == {work}

    def rebuilds(self):
        return sum(member.node.transfers.installer.installed for member in self.cluster.nodes)

    async def call(self, operation, table=BAD, **body):
        reply = await self.world.client.call(operation, {"TableName": table, **body})
        assert reply is not None
        assert not reply.error, reply
        return reply.body

    async def put(self, *names, **more):
        for name in names:
            await self.call("PutItem", Item=item(name, **more))

    async def ids(self, table=BAD, **options):
        found = await self.call("Scan", table, **options or {"ConsistentRead": True})
        return {each["id"]["S"] for each in found["Items"]}

    async def comes_to_hold(self, ids, table=BAD, **options):
        for _ in range(60):
            reply = await self.world.client.call_once("Scan", {"TableName": table, **options})
            if reply and not reply.error and {each["id"]["S"] for each in reply.body["Items"]} == ids:
                return
            await asyncio.sleep(1)
        raise AssertionError(reply)

    async def add_index(self):
        await self.call("UpdateTable", AttributeDefinitions=ATTRIBUTES, GlobalSecondaryIndexUpdates=[{"Create": INDEX}])

    async def promptly(self, operation, table=BAD, **body):
        async with asyncio.timeout(PROMPT_S):
            return await self.world.client.call_once(operation, {"TableName": table, **body})

    async def fails(self, text, operation, **body):
        reply = await self.promptly(operation, **body)
        assert reply.error == "InternalServerError", reply
        assert text in str(reply.body)
        assert POISON not in str(reply.body)

    async def fill_log_twice(self):
        """Write twice the bound of the nodes' logs to the other table."""
        for _ in range(2 * SMALL["log_bytes_max"] // len(PADDING["S"])):
            assert not (await self.promptly("PutItem", TABLE, Item=item("large", padding=PADDING))).error
            await asyncio.sleep(0.1)

    async def others_work(self, seconds=2):
        """Check for so long that every write to the other table succeeds at once, and that no node has ended."""
        for _ in range(4 * seconds):
            assert not (await self.promptly("PutItem", TABLE, Item=item("fine"))).error
            await asyncio.sleep(0.25)
        assert all(member.up and member.node.tasks.error is None for member in self.cluster.nodes)


def run_planted(story, *, encrypted=False, **settings):
    """Run `story(bed)`, which begins with the item "first". The planted error must occur, and no other."""

    async def whole(world):
        world.cluster.keys.configured = encrypted
        await world.start((TABLE, BAD))
        with ExitStack() as bugs:
            bed = BugBed(world, bugs)
            await bed.put("first")
            await world.settle()
            await story(bed)
        assert {each.partition(": ")[2] for each in world.cluster.failures} == {repr(PlantedError(POISON))}

    with expecting_errors():
        run(1, whole, expected_errors=("PlantedError",), **settings)
