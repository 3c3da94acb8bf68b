"""Stories in which auto-admin's majority is lost together with two zones."""

import asyncio
from unittest.mock import patch

from tests.simulation.identity.world import SAVED_SECONDS, shaped
from tests.simulation.recovery_command.steps import LOST, becomes_whole, is_refused, recover, serves, start_empty
from tests.support.waiting import until
from trizone.autoadmin.identity_guard import MemberGivenUpError
from trizone.cluster.catalog.recoveries import AHEAD, last_recovery

three_members = shaped(auto_admins=3)


async def _lose_two_zones(site):
    """Kill all but the first member and node, and return the lost members."""
    others = site.cluster.auto_admins[1:]
    await site.stop(site.b, site.c, *others)
    return others


async def _return_and_give_up(site, members):
    for member in members:
        member.start()
    given_up = lambda: all(isinstance(each.service._member.tasks.error, MemberGivenUpError) for each in members)  # noqa: E731
    assert await until(given_up, 20), "a lost member goes on"
    await site.stop(*members)


@three_members
async def one_member_survives_and_the_others_return(site):
    others = await _lose_two_zones(site)
    takeover = (await recover(site, *LOST, unsafe=False)).takeover
    assert (takeover.member, *takeover.lost_members) == site.cluster.auto_admin_addresses
    assert len(site.admin.service.member.voters) == 3
    await recover(site, *LOST)
    await serves(site)
    await _return_and_give_up(site, others)
    await becomes_whole(site)
    await site.stop(site.admin)
    await site.create("later")


@three_members
async def a_restarted_member_lags_behind_a_node_beside_empty_members(site):
    await site.stop(site.admin)
    await site.create("newer")
    start_empty(*await _lose_two_zones(site), site.b, site.c)
    site.admin.start()
    takeover = (await recover(site, *LOST)).takeover
    assert (takeover.catalog_of, takeover.lost_members) == ("node-a", ())
    await serves(site, "newer", ())
    await becomes_whole(site)


@three_members
async def a_restarted_member_has_the_newest_catalog_only_in_its_log(site):
    await site.stop(site.a)
    await site.create("newer")
    await site.stop()
    for member in (site.admin, site.a, site.router):
        member.start()
    assert (await recover(site, *LOST)).takeover.catalog_of == ""
    await serves(site, "newer", ())


@three_members
async def only_the_router_knows_the_lost_branch(site):
    await site.stop(site.admin, site.a)
    await site.create("unknown")
    lost = site.topology
    await _lose_two_zones(site)
    site.admin.start()
    site.a.start()
    await recover(site, *LOST)
    await becomes_whole(site)
    assert (await site.client.call("ListTables", {})).body["TableNames"] == ["items"]
    await site.create("unknown")
    table = site.topology.table_named("unknown").id
    assert table > max(lost.tables)
    assert site.topology.partitions_of(table)[0].id > max(lost.partitions)
    await serves(site, "unknown", ())


@three_members
async def a_node_that_joined_on_the_lost_branch_sets_its_data_aside(site):
    await site.stop(site.admin, site.a)
    late = site.add_node("late", site.b.zone)
    late.may_be_refused = True
    assert await until(lambda: len(site.topology.nodes) == 4)
    await site.create("unknown")
    await _lose_two_zones(site)
    site.network.cut(site.admin.name, late.name)
    site.admin.start()
    site.a.start()
    await recover(site, *LOST)
    assert late.node.topology.table_named("unknown")
    site.network.mend()
    assert await until(lambda: "set-aside-1" in late.refusal, 30)
    assert site.topology.table_names() == ["items"]


@three_members
async def a_zone_that_was_given_up_cannot_evict_the_one_that_replaced_it(site):
    second, _ = await _lose_two_zones(site)
    await recover(site, *LOST)
    await site.stop(site.admin, site.a)
    second.start()
    site.b.start()
    await site.stop(site.router)
    await recover(site, "node-a", "node-c")
    site.a.may_be_refused = True
    site.a.start()
    await _return_and_give_up(site, [site.admin])
    assert await until(lambda: "set-aside-1" in site.a.refusal)
    site.router.start()
    assert await until(lambda: site.router.ready)
    assert second.service.serving
    await serves(site)


async def the_only_member_is_replaced_by_an_empty_one(site):
    await site.stop(site.admin, site.b, site.c)
    start_empty(site.admin, site.b)
    await asyncio.sleep(10)
    assert (await recover(site, *LOST)).takeover.catalog_of == "node-a"
    await serves(site)
    await becomes_whole(site)
    assert (await site.status()).catalog_problems == ()


@three_members
async def no_member_survives_and_two_return_where_only_the_router_reaches_them(site):
    for member in site.cluster.auto_admins[1:]:  # so they are not those that wrote the last change
        await site.stop(member)
        await becomes_whole(site)
        await asyncio.sleep(SAVED_SECONDS)
    others = await _lose_two_zones(site)
    await site.stop(site.admin)
    start_empty(site.admin)
    await recover(site, *LOST)
    await serves(site)
    assert await until(lambda: site.admin.service.routers, 30)
    await asyncio.sleep(1)
    await site.stop(site.admin, site.a)
    await _return_and_give_up(site, others)
    site.admin.start()
    site.a.start()
    await becomes_whole(site)


@three_members
async def only_empty_members_remember_the_group(site):
    start_empty(*await _lose_two_zones(site))
    await asyncio.sleep(5)
    await site.stop(site.admin)
    await recover(site, *LOST)
    await serves(site)
    await becomes_whole(site)


@three_members
async def the_member_dies_as_it_takes_over_and_then_loses_its_disk(site):
    await _lose_two_zones(site)
    command = asyncio.create_task(recover(site, *LOST))
    assert await until(lambda: site.admin.service.member.epoch > AHEAD, 60, 0.002)
    await site.stop(site.admin)
    site.admin.start()
    assert await until(lambda: last_recovery(site.a.node.topology), 60, 0.002)
    command.cancel()
    await site.stop(site.admin)
    start_empty(site.admin)
    report = await recover(site, *LOST)
    assert (report.number, report.state) == (1, "ended")
    await serves(site)


@three_members
async def a_majority_of_members_is_never_forced(site):
    await site.stop(site.b, site.c, site.cluster.auto_admin)
    assert (await recover(site, *LOST)).takeover is None
    assert len(site.cluster.auto_admin.service.member.voters) == 3
    await serves(site)


@three_members
async def a_member_that_is_cut_off_from_the_majority_does_not_take_over(site):
    await site.stop(site.b, site.c)
    for other in site.cluster.auto_admins[1:]:
        site.network.cut(other.name, site.admin.name)
        site.network.cut(other.name, "operator")
    await asyncio.sleep(5)
    with patch("trizone.autoadmin.recovery.calls.LONG_PATIENCE_S", 5):
        await is_refused(site, "Another leader of auto-admin is still connected to node-a", *LOST)


@three_members
async def the_lost_leader_leaves_its_streams_open(site):
    leader = site.cluster.auto_admin
    follower = next(each for each in site.cluster.auto_admins if each is not leader)
    await asyncio.gather(*(each.crash(power_lost=True) for each in (site.b, site.c, leader, follower)))
    await recover(site, *LOST)
    assert await until(lambda: site.cluster.auto_admin.service.routers, 30)
    await serves(site)
