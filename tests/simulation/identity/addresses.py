"""Stories in which processes return on other addresses."""

import asyncio

from tests.simulation.harness.cluster import AUTO_ADMIN_PORT, AutoAdminMember
from tests.simulation.identity.world import shaped
from tests.support.waiting import until
from trizone.cluster.identity.refusals import LASTING_S, SHOWN_S
from trizone.cluster.identity.vouching import MOVE_AFTER_S
from trizone.toolkit.client.sickness_status import REFUSED_REMEDY

IN_SYNC_SECONDS = 5.0
"""The promise, from the moment at which the names are right."""


async def _rotate(site, members):
    await site.stop(*members)
    names = [member.name for member in members]
    site.network.names.move(dict(zip(names, names[1:] + names[:1], strict=True)))
    site.cluster.start()


@shaped(zones=(2, 1, 1), partitions=2)
async def two_nodes_swap_addresses(site):
    await _rotate(site, site.cluster.nodes[:2])
    await asyncio.sleep(LASTING_S + 2)
    status = await site.status()
    site.network.names.stale.clear()
    await site.syncs_within(IN_SYNC_SECONDS)
    expected = "node-a2:7100 refuses storage node node-b at node-b:7100: its call is for node node-a "
    assert any(expected in text for text in status.refusals), f"the status lacks the refusal: {status.refusals}"
    assert all(link.remedy.startswith(REFUSED_REMEDY) for link in status.broken_links)
    await asyncio.sleep(2 * SHOWN_S)  # the comparison of clocks is rare, and meets its stale address once more
    assert (await site.status()).refusals == ()
    await site.stop(site.b)
    await site.put("new")


async def a_node_returns_late_on_a_new_address(site):
    names = site.network.names
    await site.stop(site.a)
    names.stale[site.a.name] = None
    names.move({site.a.name: "new-address"})
    await site.put("new")
    await asyncio.sleep(30)
    site.a.start()
    await asyncio.sleep(3)
    names.stale.clear()
    await site.syncs_within(IN_SYNC_SECONDS)


@shaped(auto_admins=3)
async def auto_admins_swap_addresses(site):
    await _rotate(site, site.cluster.auto_admins)
    await asyncio.sleep(3)
    site.network.names.stale.clear()
    members = site.cluster.auto_admins
    assert await until(lambda: not any(each.service.waiting_for() for each in members), 10), "not in sync"
    await site.stop(site.cluster.auto_admin)
    await asyncio.sleep(5)
    await site.create("later")


async def auto_admin_moves_and_the_nodes_follow_one_by_one(site):
    await site.stop(site.admin)
    moved = AutoAdminMember(site.cluster, "elsewhere", 1)
    moved.configure(peers=())
    moved._state = site.admin._state
    site.cluster.auto_admins[:] = [moved]
    moved.start()
    await asyncio.sleep(MOVE_AFTER_S)
    for member in (*site.cluster.nodes, site.router):
        await site.stop(member)
        member.configure(auto_admins=(f"elsewhere:{AUTO_ADMIN_PORT}",))
        member.start()
        await asyncio.sleep(1)
        await site.syncs_within(IN_SYNC_SECONDS)
        await site.put(member.name)
    await site.create("later")


async def a_router_reaches_only_its_seeds(site):
    await site.stop(site.router)
    site.router.configure(auto_admins=("misspelled:7000",))
    await site.start()
    await site.put("new")


async def all_restart_without_auto_admin(site):
    await site.stop()
    for member in (*site.cluster.nodes, site.router):
        member.start()
    await site.syncs_within(IN_SYNC_SECONDS)
    assert await site.keys() == {"old"}
