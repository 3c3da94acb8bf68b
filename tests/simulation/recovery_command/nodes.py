"""Stories in which auto-admin has a leader, and the operator names nodes rightly and wrongly."""

import asyncio

from tests.simulation.identity.world import operator_of, shaped
from tests.simulation.recovery_command.steps import LOST, becomes_whole, is_refused, recover, serves, start_empty
from tests.support.unlifted import unlifted
from tests.support.waiting import until
from trizone.cluster.catalog.recoveries import Fate, last_recovery
from trizone.cluster.clients.commands import ChangeUpgrade
from trizone.toolkit.client.status_model import status_findings


async def a_plan_changes_nothing_and_a_repetition_reports(site):
    await site.stop(site.b, site.c)
    plan = await recover(site, *LOST, unsafe=False)
    assert (plan.state, plan.takeover, last_recovery(site.topology)) == ("planned", None, None)
    assert ("items", Fate.SURVIVOR, "node-a", 1) in [
        (each.name, each.fate, each.node, each.items) for each in plan.losses
    ]
    assert any("trizone cluster recover" in line for line in status_findings(await site.status()))

    report = await recover(site, *LOST)
    assert {each.partition for each in report.losses} == {each.partition for each in plan.losses}
    await serves(site)
    await becomes_whole(site)
    assert await recover(site, *LOST) == await recover(site, zones=[site.b.zone]) == await recover(site) == report
    assert sum("RecoverCluster" in text for _, text in (await site.status()).events) == 1

    await site.stop(site.c)
    await is_refused(site, "an answer from node-b", *LOST)
    await site.stop(site.b)
    assert (await recover(site, *LOST)).number == 2
    await serves(site)


@shaped(zones=(1, 2, 1), partitions=2)
async def wrong_names_are_refused(site):
    await is_refused(site, "has had no recovery")
    await is_refused(site, "There is no node node-x", "node-x")
    await is_refused(site, "There is no zone x", zones=["x"])
    await is_refused(site, "with --zone", site.b.zone)
    await is_refused(site, "an answer from node-b, node-c", *LOST)
    await site.stop(site.b, site.c)
    await is_refused(site, "an answer from node-b2", zones=[site.b.zone, site.c.zone])
    await is_refused(site, "no answer from node-c", "node-b")
    await site.stop(*site.cluster.nodes)
    await is_refused(site, "none would remain", *(node.name for node in site.cluster.nodes))
    await site.stop(site.admin)
    await is_refused(site, "No auto-admin answers", *LOST)


async def a_node_that_anyone_reaches_is_not_given_up(site):
    await site.stop(site.c)
    for reaching, reason in ((site.a.name, "still hear node-b"), ("operator", "an answer from node-b")):
        site.network.mend()
        for other in {site.admin.name, site.a.name, "operator"} - {reaching}:
            site.network.cut(other, site.b.name)
        await is_refused(site, reason, *LOST)


async def empty_replacements_run_already(site):
    lost = {site.b.node.identity.node, site.c.node.identity.node}
    await site.stop(site.b, site.c)
    start_empty(site.b)
    site.add_node("spare-c", site.c.zone)
    site.cluster.nodes.remove(site.c)
    await asyncio.sleep(15)
    await site.create("later")
    report = await recover(site, "node-b", zones=[site.c.zone])
    assert {node.id for node in report.lost_nodes} == lost
    assert "later" not in {each.name for each in report.losses}
    await serves(site)
    await becomes_whole(site)


async def partitions_with_a_majority_are_left_alone(site):
    await site.stop(site.c)
    assert (await recover(site, "node-c", unsafe=False)).untouched_tables == ("items",)
    assert (await recover(site, "node-c")).losses == ()
    await serves(site)
    await becomes_whole(site)


async def the_command_and_auto_admin_are_interrupted(site):
    await site.stop(site.b, site.c)
    command = asyncio.create_task(recover(site, *LOST))
    assert await until(lambda: last_recovery(site.topology), 20, 0.001)
    command.cancel()
    await site.stop(site.admin, site.a)
    site.admin.start()
    start_empty(site.b)
    await asyncio.sleep(10)
    status = await site.status()
    assert status.recovery.lost_nodes == LOST
    assert "node-a" in next(status_findings(status))
    assert (await recover(site, *LOST, unsafe=False)).waiting == status.recovery.waiting
    site.a.start()
    assert (await recover(site, *LOST)).number == 1
    await serves(site)


@shaped(auto_admins=3)
async def the_survivors_are_upgraded_after_the_loss(site):
    admins = site.cluster.auto_admins
    await site.stop()
    with unlifted(38):
        start_empty(*admins, *site.cluster.nodes)
        await site.start()
        await site.create()
        await site.put("old")
        await operator_of(site.cluster).run(ChangeUpgrade("hold"))  # nobody can release it after the loss
        await asyncio.sleep(1)
        await site.stop(site.b, site.c, *admins)
    site.admin.start()
    await asyncio.sleep(1)
    await recover(site, *LOST)
    await serves(site)
    await becomes_whole(site)
