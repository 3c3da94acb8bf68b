"""Three members of auto-admin in virtual time: none of what they acknowledged is lost, whoever dies."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import msgspec
import pytest

from tests.simulation.control_plane.members import AutoAdmins
from tests.support.endpoint import new_table
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest
from trizone.autoadmin.consensus import replicated_log
from trizone.autoadmin.consensus.member import AdminMember
from trizone.cluster.catalog.scaling_activities import ACTIVITIES
from trizone.cluster.clients.survey import PATH, Survey
from trizone.cluster.wire import members_pb2
from trizone.toolkit.client.status_model import status_of

pytestmark = pytest.mark.extended


def run(story: Callable[[AutoAdmins], Coroutine[Any, Any, None]], seed: int = 1) -> str:
    """Run a story; everything that happened."""

    async def whole() -> str:
        made = AutoAdmins(seed)
        try:
            await story(made)
        finally:
            await made.cluster.close()
        assert not made.cluster.failures, made.cluster.failures
        return made.cluster.trace.text()

    return run_virtual(whole())


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", [1, 2])
def test_no_acknowledged_table_is_lost_or_made_twice_while_leaders_die(seed: int) -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        creating = asyncio.ensure_future(made.create_on())
        for _ in range(6):
            await asyncio.sleep(made.random.uniform(0.3, 2.0))
            leader = made.leader()
            if leader is None:
                continue
            if made.random.random() < 0.5:
                await leader.crash(power_lost=made.random.random() < 0.5)
            else:
                # From everything, or from the other members alone: then routers and nodes still come to it.
                everything = made.random.random() < 0.5
                for other in made.cluster.members if everything else made.cluster.auto_admins:
                    if other is not leader:
                        made.cluster.network.cut(leader.name, other.name, both_ways=made.random.random() < 0.7)
            await asyncio.sleep(made.random.uniform(0.5, 3.0))
            made.cluster.network.mend()
            made.cluster.start()
        made.stop = True
        await creating
        await made.settled()
        made.check()
        assert await made.create() is not None
        assert len(made.made) > 3
        await made.settled()
        await made.same_everywhere()
        assert made.topology.epoch == 1

    run(story, seed)


def test_members_find_each_other_again_after_all_of_them_have_died() -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        await made.create()
        for member in made.cluster.auto_admins:
            await member.crash(power_lost=True)
        made.cluster.start()
        await made.settled()
        made.check()
        assert made.topology.epoch == 1

    run(story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("trimmed", [False, True])
def test_a_member_that_lost_its_disk_comes_back_as_another_and_counts_again(
    trimmed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With a log that was trimmed, it gets the whole catalog from the leader."""
    brought, put_in_place = [], AdminMember._put_in_place

    async def noticed(member: AdminMember, snapshot: members_pb2.Snapshot) -> None:
        brought.append(snapshot.position)
        await put_in_place(member, snapshot)

    monkeypatch.setattr(AdminMember, "_put_in_place", noticed)
    if trimmed:
        monkeypatch.setattr(replicated_log, "SAVE_ENTRIES", 1)
        monkeypatch.setattr(replicated_log, "KEPT_ENTRIES", 1)

    async def story(made: AutoAdmins) -> None:
        await made.start()
        for _ in range(3):
            await made.create()
        lost, *others = [member for member in made.cluster.auto_admins if member is not made.leader()]
        assert lost.service is not None
        before = lost.service.member.replica
        await lost.crash()
        lost.lose_disk()
        lost.start()
        assert lost.service is not None
        service = lost.service
        assert await until(lambda: service.member.replica in service.member.voters, 60)
        assert service.member.replica != before
        assert before not in service.member.voters
        assert bool(brought) is trimmed
        await made.settled()
        made.check()
        await others[0].crash()  # from now on nothing is agreed on without the one that is new
        assert await made.create() is not None
        others[0].start()
        await made.settled()
        await made.same_everywhere()

    run(story)


def test_a_lost_leader_is_replaced_as_well() -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        await made.create()
        lost = made.leader()
        assert lost is not None
        await lost.crash()
        lost.lose_disk()
        lost.start()
        service = lost.service
        assert service is not None
        assert await until(lambda: service.member.replica in service.member.voters, 60)
        assert await made.create() is not None
        await made.settled()
        made.check()

    run(story)


def test_all_members_may_lose_their_disks_and_take_what_the_nodes_hold() -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        for _ in range(3):
            assert await made.create() is not None
        await made.settled()
        await made.same_everywhere()
        before = made.topology
        for member in made.cluster.auto_admins:
            await member.crash()
            member.lose_disk()
        made.cluster.start()
        assert await until(lambda: made.leader() is not None and made.topology.epoch == before.epoch + 1, 60)
        assert dict(made.topology.tables) == dict(before.tables)
        assert dict(made.topology.partitions) == dict(before.partitions)
        assert await made.create() is not None
        await made.settled()
        await made.same_everywhere()
        made.check()
        assert made.topology.epoch == before.epoch + 1

    run(story)


@pytest.mark.rotating
def test_nobody_begins_anew_while_one_member_still_holds_state(caplog: pytest.LogCaptureFixture) -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        assert await made.create() is not None
        await made.settled()
        kept, *lost = made.cluster.auto_admins
        for member in made.cluster.auto_admins:
            await member.crash()
        for member in lost:
            member.lose_disk()
            member.start()
        await asyncio.sleep(10.0)  # the third is down: it may hold anything
        roles = {member.service.member.role for member in lost if member.service is not None}
        assert roles == {"waiting"}
        kept.start()
        await asyncio.sleep(10.0)  # two of three are lost: nobody can tell what they had promised
        assert made.leader() is None
        roles = {member.service.member.role for member in lost if member.service is not None}
        assert roles == {"learner"}
        assert caplog.text.count("a majority of the members lost their state") == 3
        await kept.crash()
        kept.lose_disk()  # not enough: the two learners have recorded the old group
        caplog.clear()
        kept.start()
        assert await until(lambda: "out of the data directory of every member" in caplog.text, 60)
        for member in made.cluster.auto_admins:  # the one way out, by hand
            await member.crash()
            member.lose_disk()
        made.cluster.start()
        assert await until(lambda: made.leader() is not None and made.topology.epoch == 2, 60)
        await made.settled()
        made.check()

    run(story)


def test_a_member_that_is_left_alone_knows_no_leader_and_names_the_others(caplog: pytest.LogCaptureFixture) -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        survivor = next(member for member in made.cluster.auto_admins if member is not made.leader())
        others = [member for member in made.cluster.auto_admins if member is not survivor]
        service = survivor.service
        assert service is not None
        assert await until(lambda: service.leader_known, 60)
        for member in others:
            await member.crash()
        assert await until(lambda: f"no answer from {others[0].name}:7000, {others[1].name}:7000" in caplog.text, 60)
        assert not service.leader_known
        made.cluster.start()
        assert await until(lambda: service.leader_known, 60)

    run(story)


def test_a_router_starts_and_serves_while_every_auto_admin_is_down() -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        name = await made.create()
        assert name is not None
        await made.settled()
        await made.same_everywhere()
        for member in made.cluster.auto_admins:
            await member.crash()
        (router,) = made.cluster.routers
        await router.crash()
        router.start()
        assert await until(lambda: router.ready, 60)
        put = await made.client.call("PutItem", {"TableName": name, "Item": {"id": {"S": "a"}, "n": {"N": "7"}}})
        assert put is not None
        assert not put.error
        got = await made.client.call("GetItem", {"TableName": name, "Key": {"id": {"S": "a"}}, "ConsistentRead": True})
        assert got is not None
        assert got.body["Item"]["n"] == {"N": "7"}
        refused = await made.client.call("DeleteTable", {"TableName": name})
        assert refused is None or refused.error == "ServiceUnavailable"
        made.cluster.start()
        await made.settled()
        assert await made.create() is not None

    run(story)


@pytest.mark.rotating
def test_a_routers_status_lists_it_once_before_and_after_it_finds_a_new_leader() -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        (router,) = made.cluster.routers

        async def listed() -> list[str]:
            answer = await router.request(HttpRequest(b"GET", PATH.encode(), {b"host": b"localhost"}, b""))
            status = status_of("", msgspec.json.decode(answer.body, type=Survey))
            return [each.name for each in status.processes if each.role == "router"]

        was_early = []
        for _ in range(5):
            for member in made.cluster.auto_admins:
                await member.crash()
            await asyncio.sleep(made.random.uniform(5, 10))  # the router's pauses between attempts grow
            made.cluster.start()
            assert await until(made.leader, 60, step=0.01)
            assert await listed() == [router.name]
            was_early.append(not made.leader().service.routers)
            assert await until(lambda: made.leader().service.routers, 60)
            assert await listed() == [router.name]
        assert any(was_early)

    run(story)


def test_one_seed_gives_one_history() -> None:
    async def story(made: AutoAdmins) -> None:
        await made.start()
        await made.create()
        leader = made.leader()
        assert leader is not None
        await leader.crash()
        assert await made.create() is not None

    assert run(story, 5) == run(story, 5)


async def call(made: AutoAdmins, operation: str, **body: Any) -> None:
    reply = await made.client.call(operation, body)
    assert reply is not None
    assert not reply.error


def scheduled_runs(topology):
    return [each.run.name for history in ACTIVITIES.all(topology.records).values() for each in history if each.run]


@pytest.mark.rotating
@pytest.mark.parametrize("moment", ["before", "proposed", "committed"])
def test_a_scheduled_action_is_neither_lost_nor_repeated_by_a_failover(moment: str) -> None:
    target = {
        "ServiceNamespace": "dynamodb",
        "ResourceId": "table/orders",
        "ScalableDimension": "dynamodb:table:WriteCapacityUnits",
    }

    async def story(made: AutoAdmins) -> None:
        cluster = made.cluster
        await made.start()
        units = {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}
        table = new_table("orders", "p:S", BillingMode="PROVISIONED", ProvisionedThroughput=units)
        await call(made, "CreateTable", **table)
        await call(made, "RegisterScalableTarget", **target, MinCapacity=1, MaxCapacity=50)
        leader = made.leader()
        start = leader.clock.wall() + 5
        action = {"ScheduledActionName": "up", "Schedule": "rate(1 day)", "ScalableTargetAction": {"MinCapacity": 9}}
        await call(made, "PutScheduledAction", **target, **action, StartTime=start)
        await asyncio.sleep(start - 0.1 - leader.clock.wall())
        if moment == "proposed":  # the others store the change, and the leader never hears of that
            for other in (each for each in cluster.auto_admins if each is not leader):
                cluster.network.cut(other.name, leader.name, both_ways=False)
            await asyncio.sleep(1.2)
        if moment == "committed":
            assert await until(lambda: bool(scheduled_runs(leader.service.topology)), 60)
        assert scheduled_runs(leader.service.topology) == (["up"] if moment == "committed" else [])
        await leader.crash(power_lost=True)
        cluster.network.mend()
        assert await until(lambda: made.leader() is not None and bool(scheduled_runs(made.topology)), 60)
        cluster.start()
        await made.settled()
        await asyncio.sleep(5)
        (table,) = made.tables()
        assert (scheduled_runs(made.topology), table.throughput.write) == (["up"], 9)
        assert table.scaling[0].actions[0].due == pytest.approx(start + 86_400, abs=0.01)
        await made.same_everywhere()

    run(story)
