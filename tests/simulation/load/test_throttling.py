"""Budgets of a whole cluster in virtual time: burst, refill, debt, many routers, and auto-admin down."""

import asyncio
from itertools import count, cycle

import msgspec
import orjson
import pytest

from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.shape import Shape
from tests.support.endpoint import new_table
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest

pytestmark = pytest.mark.extended


class Orders:
    def __init__(self, cluster):
        self.cluster, self._routers, self._keys = cluster, cycle(cluster.routers), count()

    async def call(self, operation, invocation=b"", **body):
        headers = {b"x-amz-target": b"DynamoDB_20120810." + operation.encode(), b"amz-sdk-invocation-id": invocation}
        request = HttpRequest(b"POST", b"/", headers, orjson.dumps({"TableName": "orders", **body}))
        return orjson.loads((await next(self._routers).request(request)).body)

    async def put(self, units, key=None, invocation=b""):
        """The units that were admitted."""
        item = {"p": {"S": key or str(next(self._keys))}, "v": {"S": "x" * (units * 1024 - 100)}}
        answer = await self.call("PutItem", invocation, Item=item)
        assert not answer or "ThrottlingReasons" in answer or "throttlingReasons" in answer, answer
        return 0 if answer else units

    async def load(self, seconds, per_second, units, key=lambda _: None):
        puts = []
        for number in range(seconds * per_second):
            puts.append(asyncio.create_task(self.put(units, key(number))))
            await asyncio.sleep(1 / per_second)
        return sum(await asyncio.gather(*puts))


def throughput(write):
    return {"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": write}}


def run(story, write_units, partitions=1, routers=1, auto_admins=1, **settings):
    async def whole():
        cluster = SimulatedCluster(1, small_stores=True, routers=routers, shape=Shape(auto_admins=auto_admins))
        for member in cluster.auto_admins:
            member._settings = msgspec.structs.replace(
                member._settings, throttling="dynamodb", partitions_per_provisioned_table=partitions, **settings
            )
        cluster.start()
        try:
            assert await until(lambda: len(cluster.auto_admin.service.topology.nodes) == 3, 30)
            assert await until(lambda: all(router.ready for router in cluster.routers), 30)
            orders = Orders(cluster)
            billing = {"BillingMode": "PROVISIONED", **throughput(write_units)} if write_units else {}
            table = new_table("orders", "p:S", **billing)
            assert "TableDescription" in await orders.call("CreateTable", **table)
            await story(orders)
        finally:
            await cluster.close()
        assert cluster.failures == []

    run_virtual(whole())


@pytest.mark.slow
def test_a_table_starts_with_one_second_and_saves_at_most_300_which_one_partition_may_use():
    async def story(orders):
        assert 10 <= await orders.load(1, 40, 1) < 20, "three nodes may overspend until all have reported"
        await asyncio.sleep(350)
        assert await orders.load(10, 20, 10, lambda _: "one") == pytest.approx(310 * 5, rel=0.02)
        await asyncio.sleep(20)
        assert await orders.load(5, 20, 2, lambda _: "one") == pytest.approx(25 * 5, abs=12)

    run(story, 5, partitions=3)


@pytest.mark.rotating
def test_nodes_that_all_start_at_once_do_not_spend_the_same_burst_twice():
    async def story(orders):
        await asyncio.sleep(100)
        assert await orders.load(1, 500, 5) == pytest.approx(102 * 5, rel=0.1)

    run(story, 5, partitions=3)


@pytest.mark.rotating
def test_a_large_item_leaves_a_debt_that_outlasts_auto_admin_and_spares_its_own_retry():
    async def story(orders):
        assert await orders.put(400, "large", b"first")
        assert await orders.put(400, "large", b"first")
        await orders.cluster.auto_admin.crash()
        orders.cluster.start()
        assert await orders.load(36, 1, 1) == 0
        assert not await orders.put(1, "small", b"second")
        await asyncio.sleep(5)
        assert await orders.put(1, "small", b"second")

    run(story, 10)


@pytest.mark.slow
@pytest.mark.parametrize("hot_tenths", [0, 7])
def test_ten_routers_stay_within_the_budget_with_and_without_auto_admin(hot_tenths):
    def key(number):
        return "hot" if number % 10 < hot_tenths else None

    async def story(orders):
        assert await orders.load(60, 30, 2, key) == pytest.approx(60 * 20, rel=0.05)
        await orders.cluster.auto_admin.crash()
        assert await orders.load(30, 30, 2, key) == pytest.approx(30 * 20, rel=0.15)
        orders.cluster.start()
        assert await orders.load(20, 30, 2, key) == pytest.approx(20 * 20, rel=0.1)

    run(story, 20, partitions=6, routers=10)


@pytest.mark.rotating
def test_a_load_below_the_limit_is_not_throttled_while_auto_admins_leader_changes():
    async def story(orders):
        await asyncio.sleep(2)
        assert await orders.load(10, 15, 1) == 150
        await orders.cluster.auto_admin.crash()
        assert await orders.load(10, 15, 1) == 150

    run(story, 20, partitions=3, auto_admins=3)


@pytest.mark.rotating
def test_raised_units_apply_at_once_and_the_load_includes_refused_units():
    async def story(orders):
        assert await orders.load(30, 5, 10, lambda _: "hot") <= 50
        admin = orders.cluster.auto_admin
        (load,) = admin.service.admission.loads.all(admin.clock.boottime()).values()
        assert load.write == pytest.approx(50 / 2, rel=0.15), "one half-life has passed"
        await orders.call("UpdateTable", **throughput(100))
        await asyncio.sleep(0.5)
        assert await orders.load(4, 5, 10) == 200

    run(story, 1)


@pytest.mark.slow
def test_an_on_demand_table_grows_to_twice_its_previous_peak():
    async def story(orders):
        assert await orders.load(5, 30, 2) == pytest.approx(6 * 20, rel=0.2)
        await orders.load(125, 4, 4)
        assert await orders.load(10, 30, 2) == pytest.approx(11 * 2 * 16, rel=0.15)

    run(story, None, on_demand_write_units=20, warm_throughput_delay=0)


def test_contributor_insights_pass_through_their_states():
    async def story(orders):
        async def update(action):
            return await orders.call("UpdateContributorInsights", ContributorInsightsAction=action)

        assert (await update("ENABLE"))["ContributorInsightsStatus"] == "ENABLING"
        assert "must be ENABLED or FAILED to perform DISABLE" in (await update("DISABLE"))["message"]
        await asyncio.sleep(2)
        assert (await orders.call("DescribeContributorInsights"))["ContributorInsightsStatus"] == "ENABLED"
        assert (await update("DISABLE"))["ContributorInsightsStatus"] == "DISABLING"
        await asyncio.sleep(2)
        assert await orders.call("ListContributorInsights") == {"ContributorInsightsSummaries": []}

    run(story, 1)
