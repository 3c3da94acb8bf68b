"""Scheduled actions of auto scaling while the leaders of auto-admin die."""

import asyncio

import pytest

from tests.simulation.control_plane.members import AutoAdmins
from tests.simulation.control_plane.test_auto_admins import run
from tests.simulation.load.test_adaptive_capacity import call
from tests.support.endpoint import new_table
from trizone.cluster.catalog.scaling_activities import ACTIVITIES

TARGET = {
    "service": "AnyScaleFrontendService",
    "ServiceNamespace": "dynamodb",
    "ResourceId": "table/orders",
    "ScalableDimension": "dynamodb:table:WriteCapacityUnits",
}


def runs(topology):
    return [each.run.name for history in ACTIVITIES.all(topology.records).values() for each in history if each.run]


@pytest.mark.parametrize("moment", ["before", "proposed", "committed"])
def test_a_run_is_neither_lost_nor_repeated_by_a_failover(moment):
    async def story(made: AutoAdmins) -> None:
        cluster = made.cluster
        await made.start()
        units = {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}
        table = new_table("orders", "p:S", BillingMode="PROVISIONED", ProvisionedThroughput=units)
        assert await call(cluster, "CreateTable", **table) == 200
        assert await call(cluster, "RegisterScalableTarget", **TARGET, MinCapacity=1, MaxCapacity=50) == 200
        leader = made.leader()
        start = leader.clock.wall() + 5
        action = {"ScheduledActionName": "up", "Schedule": "rate(1 day)", "ScalableTargetAction": {"MinCapacity": 9}}
        assert await call(cluster, "PutScheduledAction", **TARGET, **action, StartTime=start) == 200
        await asyncio.sleep(start - 0.1 - leader.clock.wall())
        if moment == "proposed":  # the others store the change, and the leader never hears of that
            for other in (each for each in cluster.auto_admins if each is not leader):
                cluster.network.cut(other.name, leader.name, both_ways=False)
            await asyncio.sleep(1.2)
        if moment == "committed":
            await made.until(lambda: bool(runs(leader.service.topology)))
        assert runs(leader.service.topology) == (["up"] if moment == "committed" else [])
        await leader.crash(power_lost=True)
        cluster.network.mend()
        await made.until(lambda: made.leader() is not None and bool(runs(made.topology)))
        cluster.start()
        await made.settled()
        await asyncio.sleep(5)
        (table,) = made.tables()
        assert (runs(made.topology), table.throughput.write) == (["up"], 9)
        assert table.scaling[0].actions[0].due == pytest.approx(start + 86_400, abs=0.01)
        await made.same_everywhere()

    run(story)
