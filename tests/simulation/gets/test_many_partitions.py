"""A group has the keys of several partitions, and each of them may fare differently."""

import asyncio
import tracemalloc
from math import inf

import orjson
import pytest

from tests.simulation.cold.pages import Coldness, cold_pages
from tests.simulation.gets.shop import run
from tests.support.waiting import until
from trizone.cluster.monitoring.kept_requests import KeptQuery
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.router import form_reader
from trizone.router.core.forms import KeySource

pytestmark = pytest.mark.extended
COUNT = 40
ITEMS = [{"p": {"S": str(number)}, "v": {"N": str(number)}} for number in range(COUNT)]
KEYS = [{"p": each["p"]} for each in ITEMS]


def on_six_partitions(story, leaders="spread"):
    async def filled(shop):
        await shop.create("texts", ["p:S"], ITEMS)
        await story(shop)

    run(filled, partitions=6, leaders=leaders)


def gets(shop):
    return [shop.request({"TableName": "texts", "Key": key, "ConsistentRead": True}) for key in KEYS]


def batch(shop):
    body = {"RequestItems": {"texts": {"Keys": KEYS, "ConsistentRead": True}}}
    return shop.request(body, "BatchGetItem")


def table_of(shop):
    return shop.router.catalog.table("texts")


def rows(shop):
    return list(map(KeySource(table_of(shop), True, b"").row_of, KEYS))


def partitions(shop):
    return [shop.router.executor.topology.partition_for(table_of(shop).id, row) for row in rows(shop)]


def leaders(shop):
    return [(node, it) for node in shop.cluster.nodes for it in node.hosted_of("texts") if it.replica.role == "leader"]


def units(shop):
    return sum(node.hosted_of("texts")[0].meter.reads._totals.consumed for node in shop.cluster.nodes)


async def sent_requests(shop):
    """Return the requests that the router has sent before any virtual time has passed."""
    for _ in range(6):
        await asyncio.sleep(0)
    return [each for lane in shop.router.executor._lanes.all() for each in lane.unanswered.values()]


def test_a_lone_batch_leaves_at_once_with_one_request_for_each_node():
    async def story(shop):
        answers = shop.send([batch(shop)])
        sent = await sent_requests(shop)
        assert len({each.node for each in sent}) == len(sent) == 3
        assert sum(len(each.call.operation.partitions) for each in sent) == 6
        assert orjson.loads((await answers)[0].body) == {"Responses": {"texts": ITEMS}, "UnprocessedKeys": {}}

    on_six_partitions(story)


def test_many_batches_are_cut_into_groups_whose_replies_have_room():
    async def story(shop):
        answers = shop.send([batch(shop) for _ in range(16)])
        sizes = [len(each.call.operation.keys) for each in await sent_requests(shop)]
        assert (max(sizes), sum(sizes)) == (64, 16 * COUNT)
        assert [orjson.loads(each.body)["Responses"]["texts"] for each in await answers] == 16 * [ITEMS]
        assert shop.router.gets.answered == 16 * COUNT

    on_six_partitions(story, "gathered")


DECLINES = {
    "without a majority": lambda hosted, patch: patch.setattr(hosted.replica, "may_begin_read", lambda _: False),
    "being sealed": lambda hosted, patch: patch.setattr(hosted.splitting, "held", []),
    "damaged": lambda hosted, patch: patch.setattr(hosted, "may_serve", False),
    "in another epoch": lambda hosted, patch: patch.setattr(hosted.replica, "epoch", hosted.replica.epoch + 1),
}


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("state", DECLINES)
def test_a_partition_that_cannot_serve_costs_only_its_own_keys_a_second_trip(state):
    async def story(shop):
        _, hosted = leaders(shop)[0]
        declined = sum(each.id == hosted.partition_id for each in partitions(shop))
        shop.router.executor._routes.learn_epoch(hosted.partition_id, hosted.replica.epoch)
        with pytest.MonkeyPatch.context() as patch:
            DECLINES[state](hosted, patch)
            answers = shop.send([batch(shop)])
            assert await until(lambda: shop.router.gets._alone, 1, step=0.00001)
        assert orjson.loads((await answers)[0].body)["Responses"]["texts"] == ITEMS
        assert 0 < shop.router.gets.answered == COUNT - declined < COUNT
        assert units(shop) == COUNT
        assert shop.router.gets._alone == {hosted.partition_id}

    on_six_partitions(story)


def test_the_record_of_a_get_names_its_own_partition_when_its_node_is_silent():
    async def story(shop):
        await leaders(shop)[0][0].crash(power_lost=True)
        answers = await shop.send(gets(shop))
        assert [orjson.loads(each.body)["Item"] for each in answers] == ITEMS
        for answer, partition in zip(answers, partitions(shop), strict=True):
            (record,) = shop.router.history.kept.select(KeptQuery(answer.request_id))
            assert record.nodes[0].outcome == "silent"
            assert {each.partition for each in record.nodes} == {partition.id}

    on_six_partitions(story, "gathered")


def test_a_node_answers_no_key_of_another_partition():
    async def story(shop):
        executor, (first, *_) = shop.router.executor, partitions(shop)
        places = [at for at, each in enumerate(partitions(shop)) if each is first]
        own = [rows(shop)[at] for at in places]
        for keys, expected in ((own, [ITEMS[at] for at in places]), (rows(shop), [])):
            gets = storage_pb2.Gets(keys=keys, consistent=True, partitions=[first.id], counts=[len(keys)], epochs=[0])
            reply = await executor.call(Call(table_of(shop), own[0], gets))
            assert list(map(orjson.loads, reply.items.items)) == expected

    on_six_partitions(story)


@pytest.mark.parametrize("loses_lease", [False, True])
def test_a_cold_partition_delays_no_other_and_its_keys_then_wait_in_groups_of_their_own(loses_lease):
    async def story(shop):
        (node, cold), *warm = leaders(shop)
        for _, hosted in warm:
            hosted.store.pages.is_warm = True
        cold.store.pages.evict()
        is_cold = [each.id == cold.partition_id for each in partitions(shop)]
        with coldness.of(node.disk).of(inf):
            answers = []
            # The router takes a wave in two turns, and each turn of the second wave has one cold group.
            for wave, waiting in ((1, sum(is_cold)), (2, sum(is_cold) + 2)):
                answers += [shop.send([each]) for each in gets(shop)]
                assert await until(lambda: node.node.load.waiting == waiting, 0.1, step=0.001)  # noqa: B023
                assert await until(lambda: sum(each.done() for each in answers) == wave * is_cold.count(False), 0.1)  # noqa: B023
            assert [not each.done() for each in answers] == 2 * is_cold
            if loses_lease:
                await node.node.assembly.replication.elections.hand_over_all()
        assert [orjson.loads((await each)[0].body)["Item"] for each in answers] == 2 * ITEMS
        assert shop.router.gets.answered == 2 * is_cold.count(False) + (0 if loses_lease else sum(is_cold))

    with cold_pages(Coldness(kept_s=100)) as coldness:
        on_six_partitions(story, "gathered")


def test_a_declined_group_does_not_make_its_node_the_leader():
    async def story(shop):
        routes, partition = shop.router.executor._routes, partitions(shop)[0]
        leader = routes.leaders[partition.id]
        routes.leaders[partition.id] = next(place.node for place in partition.replicas if place.node != leader)
        answers = shop.send([gets(shop)[0], gets(shop)[0]])
        assert await sent_requests(shop)
        routes.learn(partition.id, leader)  # as the refusal of a concurrent put does
        assert await until(lambda: shop.router.gets._alone, 1, step=0.000001)
        assert routes.leaders[partition.id] == leader
        await answers

    on_six_partitions(story)


def test_a_batch_whose_client_has_gone_before_its_start_reads_nothing():
    async def story(shop):
        request = batch(shop)
        request.has_left = request.is_abandoned = True
        await shop.send([request])
        assert units(shop) == 0

    on_six_partitions(story)


def test_groups_leave_most_of_the_routers_calls_to_other_requests():
    async def story(shop):
        shop.router.executor._outstanding_max = 16 * COUNT
        answers = shop.send([batch(shop) for _ in range(8)])
        sent = [each.call.operation for each in await sent_requests(shop)]
        assert 0 < sum(len(each.keys) for each in sent if isinstance(each, storage_pb2.Gets)) <= 4 * COUNT
        assert [orjson.loads(each.body)["Responses"]["texts"] for each in await answers] == 8 * [ITEMS]

    on_six_partitions(story)


def test_remembered_forms_stay_within_their_memory(monkeypatch):
    monkeypatch.setattr(form_reader, "FORMS_BYTES_MAX", limit := 400_000)

    async def story(shop):
        tracemalloc.start()
        try:
            for number, count in enumerate([1_000] * 5 + [3_000]):
                names = [f"{number}{each:x}" for each in range(count)]
                body = {"RequestItems": {"texts": {"Keys": KEYS[:1], "AttributesToGet": names}}}
                assert (await shop.send([shop.request(body, "BatchGetItem")]))[0].status == 200
            (reader,) = shop.router.gets._readers.values()
            held, _ = tracemalloc.get_traced_memory()
            reader._forms.clear()
            assert 0 < held - tracemalloc.get_traced_memory()[0] < limit
        finally:
            tracemalloc.stop()
        assert shop.router.gets.answered == 5

    on_six_partitions(story)
