"""What becomes of the gets of a group that is slow, too large, refused or given up."""

import asyncio

import orjson
import pytest

from tests.simulation.faults.splits import order_split
from tests.simulation.gets.shop import run
from tests.support.waiting import until
from trizone.cluster.monitoring.kept_requests import KeptQuery

pytestmark = pytest.mark.extended
COUNT = 12


def items(size=1):
    return [{"p": {"S": str(number)}, "v": {"S": "x" * size}} for number in range(COUNT)]


def gets(shop, consistent=True):
    keys = [{"p": each["p"]} for each in items()]
    return [shop.request({"TableName": "texts", "Key": key, "ConsistentRead": consistent}) for key in keys]


def found(answers):
    return [orjson.loads(each.body).get("Item") for each in answers]


def leader(shop):
    return next(node for node in shop.cluster.nodes if node.hosted_of("texts")[0].replica.role == "leader")


def on_one_partition(story, size=1):
    async def filled(shop):
        await shop.create("texts", ["p:S"], items(size))
        await story(shop)

    run(filled, partitions=1)


def test_a_lone_get_is_sent_at_once_and_by_itself():
    async def story(shop):
        began, answers = asyncio.get_running_loop().time(), shop.send(gets(shop)[:1])
        for _ in range(5):
            await asyncio.sleep(0)
        assert sum(len(lane.unanswered) for lane in shop.router.executor._lanes.ordinary.values()) == 1
        assert asyncio.get_running_loop().time() == began
        assert (found(await answers), shop.router.gets.answered) == (items()[:1], 0)

    on_one_partition(story)


def test_a_reply_ends_at_its_limit_and_the_other_items_come_alone():
    async def story(shop):
        assert found(await shop.send(gets(shop))) == items(100_000)
        assert shop.router.gets.answered == 3
        for pause_s, answered in ((0.0, 3), (1.0, 6)):  # for a second, no get takes two round trips
            await asyncio.sleep(pause_s)
            assert found(await shop.send(gets(shop))) == items(100_000)
            assert shop.router.gets.answered == answered

    on_one_partition(story, 100_000)


@pytest.mark.parametrize("consistent", [True, False])
def test_gets_outlive_their_silent_node_and_each_keeps_a_record_of_it(consistent):
    async def story(shop):
        await leader(shop).crash(power_lost=True)
        answers = await shop.send(gets(shop, consistent))
        assert found(answers) == items()
        for answer in answers:
            (record,) = shop.router.history.kept.select(KeptQuery(answer.request_id))
            assert record.milliseconds >= 500
            assert record.nodes[0].outcome == "silent"

    on_one_partition(story)


def test_gets_that_succeed_after_their_group_has_failed_are_not_reported_as_failures():
    async def story(shop):
        for _ in range(4):
            leader(shop).hand_over_all()
            await asyncio.sleep(0.5)
            assert found(await shop.send(gets(shop))) == items()
            await asyncio.sleep(4)
        assert shop.router.gets.answered < 4 * COUNT, "no group has failed"
        assert not shop.router._record.failing

    on_one_partition(story)


@pytest.mark.parametrize(("timeout_s", "is_reported"), [(0.3, True), (0.05, False)])
def test_gets_whose_clients_keep_timing_out_are_reported_unless_these_hardly_wait(timeout_s, is_reported):
    async def story(shop):
        shop.cluster.network.slow_link(shop.member.name, leader(shop).name, 0.4)
        for _ in range(7):
            answers = shop.send(requests := gets(shop))
            await asyncio.sleep(timeout_s)
            for request in requests:
                request.has_left = True
                shop.router.abandon(request)
            await answers
            await asyncio.sleep(2)
        assert bool(shop.router._record.failing) == is_reported

    on_one_partition(story)


def test_a_slow_group_is_read_once_and_its_gets_are_kept_as_slow():
    async def story(shop):
        shop.cluster.network.slow_link(shop.member.name, leader(shop).name, 0.3)
        totals = leader(shop).hosted_of("texts")[0].meter.reads._totals
        assert found(await shop.send(gets(shop))) == items()
        slow = shop.router.history.kept.select(KeptQuery(slow=True))
        assert sum(each.operation == "GetItem" for each in slow) == totals.consumed == COUNT

    on_one_partition(story)


def test_a_failed_group_does_not_restart_the_deadlines():
    async def story(shop):
        for node in shop.cluster.nodes:
            await node.crash(power_lost=True)
        now, requests = asyncio.get_running_loop().time, gets(shop)
        for request in requests:
            request.waited = 22.0  # of 25 s
        requests[0].waited, ticks = 24.0, shop.router.executor._ticks
        began, impatient, others = now(), shop.send(requests[:1]), shop.send(requests[1:])
        for answers, seconds in ((impatient, 1.0), (others, 3.0)):
            assert {each.status for each in await answers} == {503}
            assert shop.router.executor._ticks - ticks < 55 * seconds, "the executor has more than one timer"
            assert now() - began == pytest.approx(seconds, abs=0.25), "the silent node alone took 0.5 s"

    on_one_partition(story)


@pytest.mark.parametrize("staying", [0, 1])
def test_a_group_counts_as_its_gets_and_ends_once_all_their_clients_have_gone(staying):
    async def story(shop):
        shop.cluster.network.slow_link(shop.member.name, leader(shop).name, 0.35)
        answers = shop.send(requests := gets(shop))
        assert await until(lambda: shop.router.executor.outstanding == COUNT, 0.1, step=0.001)
        for request in requests[staying:]:
            request.has_left = True
            shop.router.abandon(request)
        assert found(await answers)[0] == (items()[0] if staying else None)

    on_one_partition(story)


def test_gets_follow_their_keys_through_a_split():
    async def story(shop):
        parent = leader(shop).hosted_of("texts")[0]
        await order_split(shop.cluster, "job", parent.table_id, parent.partition_id, b"")
        waves = 0
        async with asyncio.timeout(30):
            while shop.router.gets.answered == waves * COUNT:
                assert found(await shop.send(gets(shop))) == items()
                waves += 1
        assert parent.partition.split is not None

    on_one_partition(story)


def test_the_last_running_node_answers_eventually_consistent_gets():
    async def story(shop):
        for node in shop.cluster.nodes[1:]:
            await node.crash()
        for _ in range(8):
            await asyncio.sleep(1)
            assert found(await shop.send(gets(shop, consistent=False))) == items()
        assert shop.router.executor._routes.last_resorts

    on_one_partition(story)


def test_a_deposed_leader_refuses_a_group_of_consistent_gets():
    async def story(shop):
        old = leader(shop)
        for node in shop.cluster.nodes:
            shop.cluster.network.cut(old.name, node.name)
        assert await until(lambda: not old.hosted_of("texts")[0].may_begin_read(), 5, step=0.01)
        assert found(await shop.send(gets(shop))) == items()
        assert shop.router.gets.answered == 0

    on_one_partition(story)
