"""The steps that the stories of strong tables share."""

from tests.simulation.faults.journals import order_detach
from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST
from tests.support.waiting import until

REGIONS = (EAST, WEST, SOUTH)


def updates(action, *replicas, witness=None):
    members = {"ReplicaUpdates": [{action: {"RegionName": region}} for region in replicas]}
    return members | ({"GlobalTableWitnessUpdates": [{action: {"RegionName": witness}}]} if witness else {})


def table_in(regions, region, name=TABLE):
    return regions.topology(region).table_named(name)


async def make_strong(regions, *replicas, witness=None, name=TABLE):
    await regions.start()
    await regions.create(EAST, TableName=name)
    assert await until(lambda: table_in(regions, EAST, name).status == "ACTIVE", step=0.05)
    members = updates("Create", *replicas, witness=witness)
    await regions.call(EAST, "UpdateTable", TableName=name, MultiRegionConsistency="STRONG", **members)
    assert await until(lambda: table_in(regions, EAST, name).journal.state == "ACTIVE", step=0.05)
    assert await until(
        lambda: all(table_in(regions, each, name).journal.state == "ACTIVE" for each in replicas), step=0.05
    )


async def put(regions, region, name, text="", table=TABLE):
    """The error's message of a single attempt."""
    item = {"id": {"S": name}, "text": {"S": text}}
    reply = await regions.clients[region].call_once("PutItem", {"TableName": table, "Item": item})
    return reply.body["message"] if reply.error else ""


async def ids(regions, region, consistent=True):
    items = (await regions.call(region, "Scan", ConsistentRead=consistent))["Items"]
    return "".join(sorted(item["id"]["S"] for item in items))


async def lose(regions, *names):
    for name in names:
        for member in regions.clusters[name].members:
            await member.crash(power_lost=True)


async def dissolve(regions, region, *replicas, witness=None):
    """Dissolve with one patient attempt: asking an absent region for its deletion protection takes seconds."""
    body = {"TableName": TABLE, **updates("Delete", *replicas, witness=witness)}
    reply = await regions.clients[region].call_once("UpdateTable", body)
    assert not reply.error, reply
    assert await until(lambda: table_in(regions, region).journal is None, step=0.05)


async def detach(regions, region):
    await order_detach(regions.clusters[region], TABLE)
    assert await until(lambda: table_in(regions, region).journal is None, step=0.05)
