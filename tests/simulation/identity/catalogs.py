"""Stories in which auto-admin has lost its catalog, or has an older one."""

import asyncio
from copy import deepcopy

from tests.simulation.harness.copies import disks_of, put_disks
from tests.simulation.identity.world import SAVED_SECONDS, shaped
from tests.support.waiting import until
from trizone.autoadmin.adoption import WAIT_SECONDS
from trizone.cluster.features import FLOOR_LEVEL


async def _outage_after_a_missed_table(site):
    """Start only auto-admin, on an empty disk, and the node that has missed the table "newer"."""
    await site.stop(site.a)
    await site.create("newer")
    await site.put("kept", "newer")
    await site.stop()
    site.admin.lose_disk()
    for member in (site.admin, site.router, site.a):
        member.start()
    await asyncio.sleep(3 * WAIT_SECONDS)


async def _has_the_newer_table(site):
    await site.start()
    await asyncio.sleep(WAIT_SECONDS + SAVED_SECONDS)
    assert site.topology.table_named("newer"), "the newer table is lost"
    assert await site.keys("newer") == {"kept"}
    await site.put("new")
    assert (await site.status()).catalog_problems == ()


async def the_node_with_an_older_copy_returns_first(site):
    await _outage_after_a_missed_table(site)
    assert not site.topology.tables, "one zone's copy is adopted"
    (problem,) = (await site.status()).catalog_problems
    assert "waits for node-b, node-c" in problem
    assert "trizone node adopt node-a --unsafe" in problem
    await _has_the_newer_table(site)


async def newer_copies_return_after_an_order(site):
    await _outage_after_a_missed_table(site)
    assert "does not name exactly one" in await site.adopt("node-b")
    assert await site.adopt("node-a") == ""
    assert site.topology.table_names() == ["items"]
    await _has_the_newer_table(site)
    assert "nothing was changed" in await site.adopt("node-a")


@shaped(zones=(2, 1, 1), replace_after=3.0)
async def an_older_catalog_plans_nothing_while_it_waits(site):
    older, partitions = deepcopy(site.admin._state), site.topology.partitions
    await _protect(site, True)
    await asyncio.sleep(SAVED_SECONDS)
    await site.stop(site.admin, site.a)
    site.network.cut(site.admin.name, site.c.name)
    site.admin._state = older
    site.admin.start()
    await asyncio.sleep(3 * WAIT_SECONDS)
    assert site.topology.partitions == partitions, "replicas move by an older catalog"
    site.network.mend()
    assert await until(lambda: _is_protected(site.topology), 10)


@shaped(zones=(2, 2, 1))
async def items_are_served_while_adoption_waits(site):
    await site.stop()
    site.admin.lose_disk()
    for member in (site.admin, site.router, site.a, site.b, site.c):
        member.start()
    assert await until(lambda: site.router.ready, 2 * WAIT_SECONDS), "the router gets no catalog"
    await site.put("new")
    assert not site.topology.tables


async def an_auto_admin_with_a_limit_on_the_level_loses_its_disk(site):
    await site.stop(site.admin, site.a)
    site.admin.configure(feature_level_max=FLOOR_LEVEL)
    for member in (site.admin, site.a):
        member.lose_disk()
    await site.start()
    assert await until(lambda: site.topology.table_named("items"), 2 * WAIT_SECONDS), "nothing is adopted"
    await site.syncs_within(30)


async def _conflict(site):
    """Auto-admin goes back, and counts past the version that only node c still holds."""
    older = deepcopy(site.admin._state)
    for node in (site.a, site.b):
        site.network.cut(site.admin.name, node.name)
    await _protect(site, True)
    await asyncio.sleep(SAVED_SECONDS)
    await site.stop(site.admin, site.c, site.router)
    site.network.mend()
    site.admin._state = older
    site.admin.start()
    site.router.start()
    await asyncio.sleep(10)
    await site.create("later")
    site.c.start()
    await asyncio.sleep(2 * WAIT_SECONDS)
    assert _is_protected(site.c.node.topology), "a node has given up a newer copy"
    (problem,) = (await site.status()).catalog_problems
    assert "The catalog on node-c has changes" in problem
    await site.put("new", "later")


async def _protect(site, is_on):
    reply = await site.client.call("UpdateTable", {"TableName": "items", "DeletionProtectionEnabled": is_on})
    assert not reply.error


def _is_protected(topology):
    return topology.table_named("items").deletion_protection


async def a_conflict_is_decided_for_auto_admin(site):
    await _conflict(site)
    assert await site.adopt("node-a") == ""
    await site.syncs_within(15)
    assert site.c.node.topology.table_names() == ["items", "later"]
    await site.start()
    assert (await site.status()).catalog_problems == ()


async def a_conflict_is_decided_for_the_node(site):
    await _conflict(site)
    given_up = site.topology.table_named("later").id
    assert await site.adopt("node-c") == ""
    assert await until(lambda: all(_is_protected(each.node.topology) for each in site.cluster.nodes), 5)
    await site.start()
    await site.create("later")
    assert site.topology.table_named("later").id != given_up
    assert await site.keys("later") == set()


async def _start_on_empty_volumes(site):
    await site.stop()
    disks = disks_of(site.cluster)
    for member in (site.admin, *site.cluster.nodes):
        member.lose_disk()
    await site.start()
    return disks


async def a_disk_returns_to_a_cluster_that_was_founded_again(site):
    disks = await _start_on_empty_volumes(site)
    for table in ("first", "second", "third"):
        await site.create(table)
    await site.stop(site.a)
    disks[0][0].put_on(site.a)
    site.a.start()
    await asyncio.sleep(15)
    assert site.a.node.topology.table_names() == ["items"]
    assert any("founded on empty volumes" in text for text in (await site.status()).refusals), "no refusal"
    await site.put("new", "first")
    await site.stop()
    put_disks(site.cluster, disks)
    await site.start()
    assert await site.keys() == {"old"}


async def the_disks_return_to_a_cluster_without_tables(site):
    """The empty cluster's version is the higher one, and its router keeps running."""
    version = site.topology.version
    nodes, states = await _start_on_empty_volumes(site)
    while site.topology.version <= version + 5:
        await site.stop(site.c)
        site.c.configure(listen=f"node-c:{7200 + site.c.lives}")
        await asyncio.sleep(0.1)
        await site.start()
    await site.stop(site.admin, site.a, site.b)
    site.admin._state = states[0]
    for member, disk in zip((site.a, site.b), nodes, strict=False):
        disk.put_on(member)
    await site.start()
    await asyncio.sleep(30)
    assert await site.keys() == {"old"}
    await site.syncs_within(60)
