"""What the operator does and checks in these stories."""

import pytest

from tests.simulation.harness.cluster import CLUSTER_ID
from tests.support.waiting import until
from trizone.cluster.clients.recovery import recover_cluster
from trizone.dynamo.errors import ApiError

LOST = ("node-b", "node-c")


async def recover(site, *nodes, unsafe=True, **options):
    addresses = site.cluster.auto_admin_addresses, site.cluster.node_addresses
    transport = site.network.transport("operator")
    return await recover_cluster(transport, CLUSTER_ID, *addresses, nodes=nodes, unsafe=unsafe, **options)


async def is_refused(site, reason, *nodes, **options):
    def state():
        services = [each.service for each in site.cluster.auto_admins if each.up]
        return [(each.topology.epoch, each.topology.records.get("lost"), list(each.member.voters)) for each in services]

    before = state()
    with pytest.raises(ApiError, match=reason):
        await recover(site, *nodes, **options)
    assert state() == before


async def serves(site, table="items", keys=("old",)):
    await site.put("new", table)
    assert await site.keys(table) == {*keys, "new"}


def start_empty(*members):
    for member in members:
        member.lose_disk()
        member.start()


async def becomes_whole(site):
    """Replace all that is down, and wait until every member votes and every partition has three replicas."""
    admins = site.cluster.auto_admins
    start_empty(*(each for each in (*admins, *site.cluster.nodes) if each.down))
    assert await until(lambda: all(len(each.service.member.voters) == len(admins) for each in admins), 30)
    partitions = lambda: site.topology.partitions.values()  # noqa: E731
    assert await until(lambda: all(len(each.replicas) == 3 and not each.change for each in partitions()), 60)
    await site.syncs_within(30)
    assert await until(lambda: all(each.service.topology.at == site.topology.at for each in admins), 5)
