"""The story of a copied region that reaches another region, but not its own original."""

import asyncio

from tests.simulation.harness.copies import copy_of
from tests.simulation.harness.linked_regions import EAST, TABLE, WEST
from tests.simulation.harness.region_cluster import ReplicatorMember
from tests.simulation.identity.world import SAVED_SECONDS, Site


async def put(client, key):
    reply = await client.call("PutItem", {"TableName": TABLE, "Item": {"id": {"S": key}}})
    assert not reply.error


async def keys(client):
    reply = await client.call("Scan", {"TableName": TABLE, "ConsistentRead": True})
    return {item["id"]["S"] for item in reply.body["Items"]}


async def a_copy_of_a_region_reaches_another(regions):
    await regions.start()
    await regions.create(EAST)
    await regions.replicate()
    await asyncio.sleep(SAVED_SECONDS)
    east = regions.clusters[EAST]
    copy = Site(copy_of(east))
    replicator = ReplicatorMember(copy.cluster, "copy-replicator", east.replicators[0]._settings.peers, {})
    for member in (*copy.cluster.members, replicator):
        for other in east.members:
            regions.network.cut(member.name, other.name)
    try:
        await copy.start()
        replicator.start()
        await put(copy.client, "from the copy")
        await put(regions.clients[EAST], "from the original")
        await asyncio.sleep(10)
        await east.replicators[0].crash()
        await asyncio.sleep(10)
        assert await keys(regions.clients[WEST]) == {"from the original"}, "the copy has changed another region"
        refusals = (await Site(regions.clusters[WEST]).status()).refusals
        assert any("refuses replicator copy-replicator" in text for text in refusals)
    finally:
        await replicator.crash()
        await copy.cluster.close()
