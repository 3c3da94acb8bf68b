"""Stories of nodes with a wrong zone, region or name."""

import asyncio

from tests.simulation.identity.world import shaped
from tests.support.waiting import until
from trizone.autoadmin.plans.health import SUCCESSOR_SILENCE_S


def _sharing(site):
    nodes = site.topology.nodes
    partitions = site.topology.partitions.values()
    return {each.id for each in partitions if len({nodes[place.node].zone for place in each.replicas}) < 3}


@shaped(partitions=4)
async def a_misspelled_zone_is_corrected(site):
    added = site.add_node("added", "us-east-1A")
    await site.start()
    await site.create("later")
    (warning,) = (await site.status()).node_warnings
    assert "'us-east-1A' of node added looks like a misspelling of 'us-east-1a'" in warning
    await site.stop(added)
    added.configure(zone="us-east-1a")
    added.start()
    assert await until(lambda: _sharing(site), 5)
    sharing, status = _sharing(site), await site.status()
    assert "ok" not in {each.state for each in status.partitions if each.partition in sharing}
    assert status.node_warnings == ()
    assert await until(lambda: not _sharing(site), 60, 0.5), "two replicas stay in one zone"
    await site.syncs_within(60)


async def a_namesake_joins_and_the_first_node_falls_silent(site):
    first = site.a.node.identity.node
    site.add_node("added", site.a.zone, name="node-a", region="eu-west-1")
    await asyncio.sleep(4)
    region, name = (await site.status()).node_warnings
    assert "has the region eu-west-1, and auto-admin has us-east-1" in region
    assert "added:7100 and node-a:7100 have the same name" in name
    await site.stop(site.a, site.admin)
    site.admin.start()
    await asyncio.sleep(6 * SUCCESSOR_SILENCE_S)
    assert first in site.topology.nodes, "the namesake has removed the node"
    await site.start()
    await site.syncs_within(30)
