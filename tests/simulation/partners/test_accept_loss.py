"""What `trizone status` says while servers wait for a partner, and how `trizone cluster accept-loss` ends that.

In each story the server `away` fails first, the other two go on, and then those fail too. `holder` stays down.
"""

import asyncio
import json
from functools import partial

import pytest

from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.copies import DiskImage
from tests.simulation.identity.world import SAVED_SECONDS, run_story, shaped
from tests.simulation.recovery_command.steps import is_refused, recover
from tests.support.waiting import until
from trizone.cli.report import show
from trizone.cluster.clients.accepted_loss import COMMAND, MEMBER_METHOD, NODE_METHOD
from trizone.cluster.clients.survey import take_survey
from trizone.cluster.wire import admin_pb2, node_pb2
from trizone.errors import UnreachableError
from trizone.operator_tools.maintenance.accepted_loss import accept_loss
from trizone.replication.roll_call import WAIT_SECONDS
from trizone.storagenode.core import identity
from trizone.toolkit.client.findings import causes_of

pytestmark = pytest.mark.extended
three_servers = shaped(auto_admins=3)


def servers_of(site):
    """Return the processes of the holder, of the server that returns, and of the one that was away."""
    admins = site.cluster.auto_admins
    return [(node, admins[number]) if len(admins) > 1 else (node,) for number, node in enumerate(site.cluster.nodes)]


def start(*members):
    for each in members:
        each.start()


async def fail_in_turn(site):
    holder, returning, away = servers = servers_of(site)
    await site.stop(*away)
    await site.put("new")
    await asyncio.sleep(2 * SAVED_SECONDS)
    await site.stop(*holder, *returning)
    return servers


async def reach_the_wait(site):
    _, returning, away = servers = await fail_in_turn(site)
    start(*returning, *away)
    await asyncio.sleep(2 * WAIT_SECONDS)
    return servers


async def command(site, cluster_id=CLUSTER_ID, **options):
    transport, cluster = site.network.transport("operator"), site.cluster
    survey = partial(take_survey, transport, cluster_id, "", cluster.auto_admin_addresses, cluster.node_addresses)
    return await accept_loss(transport, cluster_id, survey, **options)


def summary(waits):
    return {(each.process, each.state, *each.awaited) for each in waits}


async def advice(site):
    return "\n".join(cause.line for cause in causes_of(await site.status()))


def test_the_status_names_the_wait_and_its_command_ends_it(capsys):
    @three_servers
    async def story(site):
        assert (await command(site, unsafe=True)).state == "nothing waits"
        holder, _, _ = await reach_the_wait(site)
        first, second, _ = site.cluster.auto_admin_addresses
        status = await site.status()
        assert summary(status.partner_waits) == {("node-b", "absent", "node-a"), (second, "absent", first)}
        of_nodes, of_members = (each for each in causes_of(status) if COMMAND in each.remedy)
        assert (of_nodes.severity, of_nodes.subject, of_members.subject) == ("unavailable", "node-a", first)
        assert "node-b waits for node-a, which may alone have acknowledged writes to items" in of_nodes.text
        assert "changes of tables and users" in of_members.text
        show(status, as_json=True)
        assert json.loads(capsys.readouterr().out)["partner_waits"][0]["awaited"] == ["node-a"]
        show(status, as_json=False)
        assert COMMAND in (shown := capsys.readouterr().out)
        for misleading in ("recover", "node decommission", "network", "majority", "broken links"):
            assert misleading not in shown

        plan = await command(site)
        assert (plan.state, plan.waits) == ("planned", status.partner_waits)
        assert not await site.tries("refused")
        assert (await command(site, unsafe=True)).state == "accepted"
        await site.put("last")
        assert await site.keys() >= {"old", "new", "last"}
        await site.create("later")
        assert sum("AcceptLoss" in text for _, text in (await site.status()).events) == 1
        assert (await command(site, unsafe=True)).state == "nothing waits"
        start(*holder)  # it had nothing that the others lack
        await site.syncs_within(60)

    run_story(1, story)


def test_the_command_gives_up_a_write_that_a_restored_node_lacks():
    async def story(site):
        await site.stop(site.c)
        await site.put("new")
        await asyncio.sleep(2 * SAVED_SECONDS)
        image = DiskImage(site.b)
        await site.put("lost")
        await asyncio.sleep(SAVED_SECONDS)
        await site.stop(site.a, site.b, site.admin)
        image.put_on(site.b)
        start(site.b, site.c)
        await asyncio.sleep(2 * WAIT_SECONDS)
        assert not await site.tries("refused")
        assert (await command(site, unsafe=True)).state == "accepted"
        assert await site.keys() - {"refused"} == {"old", "new"}

        # The holder returns after all and proves the loss, so the operator takes the manual's further steps.
        await site.put("later")
        site.a.log_is_damaged = site.b.log_is_damaged = True  # so the simulation lets them stop
        start(site.a, site.admin)
        assert await until(lambda: site.b.needs_new_disk, 30)
        identity.accept_loss(site.b.disk, "data", CLUSTER_ID)
        site.b.needs_new_disk = False
        site.b.start()
        assert await until(lambda: site.a.needs_new_disk, 30)
        site.a.lose_disk()
        site.a.start()
        await site.syncs_within(60)
        assert await site.keys() - {"refused"} == {"old", "new", "later"}

    run_story(8, story)


def test_no_epoch_that_the_holder_has_led_is_used_again():
    async def story(site):
        away, holder, restored = sorted(site.cluster.nodes, key=lambda node: not node.hosted_of("items")[0].serving)
        image = DiskImage(restored)
        await asyncio.sleep(2 * SAVED_SECONDS)
        await site.stop(away)
        await site.put("lost")
        forgotten = holder.hosted_of("items")[0].replica.epoch
        await site.stop(holder, restored, site.admin)
        image.put_on(restored)
        start(restored, away)
        await asyncio.sleep(2 * WAIT_SECONDS)
        assert (await command(site, unsafe=True)).state == "accepted"
        assert away.hosted_of("items")[0].replica.epoch > forgotten

    run_story(1, story)


def test_a_holder_keeps_its_writes_apart_after_a_stopped_node_has_accepted_their_loss():
    async def story(site):
        away, holder, restored = sorted(site.cluster.nodes, key=lambda node: not node.hosted_of("items")[0].serving)
        image = DiskImage(restored)
        await site.stop(away)
        await site.put("lost")
        await asyncio.sleep(SAVED_SECONDS)
        await site.stop(holder, restored)
        image.put_on(restored)
        identity.accept_loss(restored.disk, "data", CLUSTER_ID)
        start(restored, away)
        await asyncio.sleep(2 * WAIT_SECONDS)
        await site.put("later")
        holder.log_is_damaged = True  # so the simulation lets it stop
        holder.start()
        assert await until(lambda: holder.needs_new_disk, 30), "two histories pass for one"
        assert await site.keys() == {"old", "later"}

    run_story(1, story)


def test_a_recovery_says_that_it_ends_the_wait():
    @three_servers
    async def story(site):
        (_, member), _, _ = await reach_the_wait(site)
        await is_refused(site, f"Auto-admin waits for its member.*{COMMAND}", "node-a", unsafe=False)
        member.start()
        assert await until(lambda: site.cluster.auto_admin.service.serving, 10)
        plan = await recover(site, "node-a", unsafe=False)
        assert "Replicas wait for node-a, which may alone have acknowledged writes" in " ".join(plan.advice)

    run_story(1, story)


def test_a_command_just_after_the_start_sees_the_wait():
    @three_servers
    async def story(site):
        _, returning, away = await fail_in_turn(site)
        start(*returning, *away)
        await asyncio.sleep(1)
        assert (await command(site, unsafe=True)).state == "accepted"
        await site.put("last")
        await site.create("later")

    run_story(2, story)


def test_auto_admin_hears_of_the_wait_and_of_its_end():
    async def story(site):
        async def awaited():
            request = admin_pb2.StatusRequest(cluster_id=CLUSTER_ID).SerializeToString()
            transport, (address,) = site.network.transport("operator"), site.cluster.auto_admin_addresses
            reply = admin_pb2.StatusReply.FromString(await transport.call(address, "Admin/Status", request, 2))
            return {node for report in reply.nodes for replica in report.replicas for node in replica.awaited_nodes}

        holder = site.a.node.identity.node
        await reach_the_wait(site)
        assert await awaited() == {holder}
        site.a.start()
        await site.syncs_within(60)
        await asyncio.sleep(SAVED_SECONDS)
        assert (await awaited(), (await site.status()).partner_waits) == (set(), ())

    run_story(3, story)


def test_nothing_is_given_up_while_too_few_run_to_serve():
    @three_servers
    async def story(site):
        _, returning, away = await fail_in_turn(site)
        start(*returning)
        await asyncio.sleep(2 * WAIT_SECONDS)
        assert "Start node-a, which ends the wait" in (text := await advice(site))
        assert ("accept-loss" in text, "Bring a zone back" in text, "cluster recover" in text) == (False, False, True)
        report = await command(site, unsafe=True)
        assert (report.state, {each.state for each in report.waits}) == ("blocked", {"no majority"})
        start(*away)
        await asyncio.sleep(2 * WAIT_SECONDS)
        assert not await site.tries("refused")

    run_story(4, story)


def test_a_partner_that_the_operator_reaches_is_not_given_up():
    async def story(site):
        await reach_the_wait(site)
        for other in (site.b, site.c, site.admin, site.router):
            site.network.cut(site.a.name, other.name)
            site.network.cut(other.name, site.a.name)
        site.a.start()
        await asyncio.sleep(2 * WAIT_SECONDS)
        assert "accept-loss" not in await advice(site)
        report = await command(site, unsafe=True)
        assert (report.state, ("node-b", "running", "node-a") in summary(report.waits)) == ("blocked", True)
        assert not await site.tries("refused")

    run_story(5, story)


def test_a_wait_that_begins_after_the_plan_is_left_alone():
    async def story(site):
        async def swap():
            """The holder returns for a while, and now the node that was away is the partner that stays down."""
            site.a.start()
            await site.syncs_within(60)
            await site.stop(site.a)
            await asyncio.sleep(2 * SAVED_SECONDS)
            await site.stop(site.b, site.c)
            start(site.a, site.b)
            await asyncio.sleep(2 * WAIT_SECONDS)

        async def stale_at_first():
            if not surveys:
                surveys.append(await survey())
                await swap()
                return surveys[0]
            return await survey()

        await reach_the_wait(site)
        transport, cluster, surveys = site.network.transport("operator"), site.cluster, []
        survey = partial(take_survey, transport, CLUSTER_ID, "", cluster.auto_admin_addresses, cluster.node_addresses)
        report = await accept_loss(transport, CLUSTER_ID, stale_at_first, unsafe=True)
        assert (report.state, summary(report.waits)) == ("blocked", {("node-b", "absent", "node-a")})
        assert "node-b waits for node-c" in report.obstacles[-1]
        assert not await site.tries("refused")

    run_story(6, story)


def test_a_process_refuses_a_request_that_does_not_fit_its_wait():
    @three_servers
    async def story(site):
        async def refusal(wait, method, **changes):
            fields = {"partitions": wait.partitions, "nodes": wait.awaited_nodes, "members": wait.awaited_members}
            request = node_pb2.AcceptLossRequest(**{"cluster_id": CLUSTER_ID, **fields, **changes})
            reply = await site.network.transport("operator").call(wait.address, method, request.SerializeToString(), 2)
            return node_pb2.AcceptLossReply.FromString(reply).error_message

        await reach_the_wait(site)
        of_node, of_member = waits = (await site.status()).partner_waits
        assert "not of other" in await refusal(of_node, NODE_METHOD, cluster_id="other")
        assert "not of other" in await refusal(of_member, MEMBER_METHOD, cluster_id="other")
        assert await refusal(of_node, NODE_METHOD, partitions=[max(of_node.partitions) + 1])
        assert await refusal(of_node, NODE_METHOD, nodes=[site.c.node.identity.node])
        assert await refusal(of_member, MEMBER_METHOD, members=site.cluster.auto_admin_addresses[2:])
        with pytest.raises(UnreachableError, match="No process of cluster other answers"):
            await command(site, "other", unsafe=True)
        await asyncio.sleep(SAVED_SECONDS)
        assert (await site.status()).partner_waits == waits

    run_story(7, story)
