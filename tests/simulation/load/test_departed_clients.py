"""Writes whose client has gone are neither sent nor sent again. Transactions that have begun go on."""

import asyncio

import orjson
import pytest

from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST, run
from tests.simulation.regions.strong_steps import REGIONS, ids, make_strong, put
from tests.support.waiting import until
from tests.support.writes import ITEM_WRITES
from trizone.api.http.messages import HttpRequest


def send(regions, operation, body):
    """Start a request, and return a function with which its client leaves. That returns the future of the response."""
    router = regions.clusters[EAST].routers[0]
    headers = {b"x-amz-target": f"DynamoDB_20120810.{operation}".encode()}
    request = HttpRequest(b"POST", b"/", headers, orjson.dumps(body))
    answered = router.request(request)

    def leave():
        request.has_left = request.is_abandoned = True
        router.process.call(router.router.abandon, request)
        return answered

    return leave


def send_each_write(regions):
    return [send(regions, operation, body(TABLE, operation, "abandoned")) for operation, body in ITEM_WRITES.items()]


def transaction(names, **members):
    puts = [{"Put": {"TableName": TABLE, "Item": {"id": {"S": name}}}} for name in names]
    return {"TransactItems": puts, **members}


async def begin(regions):
    """Create the table, and the ledger of transactions."""
    await regions.start()
    await regions.create(EAST)
    await regions.call(EAST, "TransactWriteItems", **transaction("a", ClientRequestToken="first"))


async def stop_two_nodes(regions):
    for node in regions.clusters[EAST].nodes[:2]:
        await node.crash()
    await asyncio.sleep(3)  # the third stops leading


async def items_after_the_outage(regions):
    await regions.start()
    await asyncio.sleep(30)  # longer than any retry
    assert not regions.clusters[EAST].routers[0].router.executor.clients, "the router still remembers a request"
    return await ids(regions, EAST)


def test_no_write_is_sent_again():
    async def story(regions):
        await begin(regions)
        await stop_two_nodes(regions)
        clients = send_each_write(regions)
        await asyncio.sleep(1)
        for leave in clients:
            leave()
        assert await items_after_the_outage(regions) == "a"

    run(story, EAST)


def test_no_write_is_sent_if_its_client_leaves_before_its_turn():
    async def story(regions):
        await begin(regions)
        for leave in (*send_each_write(regions), send(regions, "TransactWriteItems", transaction("bc"))):
            leave()
        assert await items_after_the_outage(regions) == "a"

    run(story, EAST)


def test_a_transaction_goes_on_only_if_it_has_begun():
    async def story(regions):
        await begin(regions)
        await stop_two_nodes(regions)
        waits_for_its_token = transaction("de", ClientRequestToken="second")
        clients = [send(regions, "TransactWriteItems", body) for body in (transaction("bc"), waits_for_its_token)]
        await asyncio.sleep(1)
        for leave in clients:
            leave()
        assert await items_after_the_outage(regions) == "abc"
        await regions.call(EAST, "TransactWriteItems", **transaction("f", ClientRequestToken="second"))  # it is free

    run(story, EAST)


@pytest.mark.extended
@pytest.mark.parametrize("waits_in", [pytest.param("router", marks=pytest.mark.slow), "replicator"])
def test_no_write_to_a_strong_table_is_sent_or_evaluated_later(waits_in):
    async def story(regions):
        await make_strong(regions, WEST, SOUTH)
        assert not await put(regions, EAST, "a")
        if waits_in == "router":
            await regions.clusters[EAST].replicators[0].crash()
            await asyncio.sleep(1)
        else:
            for node in regions.clusters[EAST].nodes[:2]:
                await node.crash()
        clients = send_each_write(regions)
        await asyncio.sleep(0.5)
        responses = [leave() for leave in clients]
        assert await until(lambda: all(each.done() for each in responses), 0.1)
        assert await items_after_the_outage(regions) == "a"

    run(story, *REGIONS)
