"""An item with a credit, which the west updates after it has gone back to an older copy."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

from tests.simulation.harness.linked_regions import EAST, TABLE, WEST
from trizone.replicator.compare import Comparer

KEY = {"id": {"S": "ada"}}
IN_TABLE = {"TableName": TABLE}
STRONG = {"ConsistentRead": True}


def adding(amount):
    values = {":amount": {"N": str(amount)}}
    return {"Key": KEY, "UpdateExpression": "ADD credit :amount", "ExpressionAttributeValues": values}


async def once(table, operation, body):
    return await table.regions.clients[WEST].call_once(operation, IN_TABLE | body)


def is_refusal(reply):
    return reply.error == "ServiceUnavailable" and "is being refilled" in reply.body["message"]


async def refuses(table):
    """Return whether the restored region refuses a consistent read. It may not fail in any other way."""
    reply = await once(table, "GetItem", {"Key": KEY, **STRONG})
    assert not reply.error or is_refusal(reply), reply
    return bool(reply.error)


async def seconds_of_update(table):
    began = asyncio.get_running_loop().time()
    assert not (await once(table, "UpdateItem", adding(1))).error
    return asyncio.get_running_loop().time() - began


async def credit(table, region):
    return int((await table.call(region, "GetItem", Key=KEY, **STRONG))["Item"]["credit"]["N"])


async def go_back(table, **how):
    """Leave the west stopped, with a copy in which the credit is 10 instead of 1,010."""
    await table.call(EAST, "UpdateItem", **adding(10))
    await table.put(EAST, "1", "2")
    await table.converges_to("ada", "1", "2")
    await table.stop(WEST)
    copy = table.copy(WEST)
    await table.mend()
    await table.call(EAST, "UpdateItem", **adding(1000))
    await table.put(WEST, "3")
    await table.converges_to("ada", "1", "2", "3")
    await table.restore(WEST, copy, **how)


@contextmanager
def comparisons_held(only_with=None):
    """Keep refills from ending within the block."""
    compare, released = Comparer.compare, asyncio.Event()

    async def held(comparer, table, region, *arguments):
        if only_with in (None, table.region, region):
            await released.wait()
        return await compare(comparer, table, region, *arguments)

    with patch.object(Comparer, "compare", held):
        yield
    released.set()


def leader_in_west(table):
    nodes = table.regions.clusters[WEST].nodes
    return next((node for node in nodes if any(hosted.owns_keys for hosted in node.hosted_of(TABLE))), None)
