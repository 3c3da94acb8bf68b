"""Requests of a router that does not reach a leader, and what the status says about the link."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from tests.simulation.faults.sickness import SICKNESSES, busiest, cut_from_a_router, cut_from_peers
from tests.simulation.sick.stories import TABLE, run
from tests.support.tiers import tiered

ROWS = ["cut from one router", "refused to one router", "two routers with different cuts"]
ONE = {":one": {"N": "1"}}
KEY = {"id": {"S": "counter"}}


async def add_one(ward, client):
    await ward.ask(client, "UpdateItem", Key=KEY, UpdateExpression="ADD n :one", ExpressionAttributeValues=ONE)


def relayed_streams(ward):
    return sum(len(member.node.assembly.endpoints.relay.streams) for member in ward.cluster.nodes if member.node)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("row", tiered(ROWS[:1], extended=ROWS))
def test_no_request_fails_no_leader_moves_and_the_status_names_the_link(row):
    async def story(ward):
        cluster = ward.cluster
        await asyncio.sleep(20)  # the leaders reach their places
        node, elections = busiest(cluster.nodes), ward.elections()
        async with SICKNESSES[row](cluster, node):
            for _ in range(40):
                await ward.put(ward.writer)
                await ward.put(ward.reader)
                await asyncio.sleep(0.2)
            for asking in ("operator", "router-1"):
                status = await ward.status(asking)
                assert ("router-1", node.name) in {(each.source, each.target) for each in status.broken_links}
                assert all(each.leader and each.state == "ok" for each in status.partitions)
            assert len(status.broken_links) == relayed_streams(ward) == (2 if "two" in row else 1)
        await ward.write_for(3)
        assert (await ward.status()).broken_links == ()
        assert (relayed_streams(ward), ward.elections()) == (0, elections)

    run(story)


@pytest.mark.rotating
def test_writes_happen_once_while_a_link_comes_and_goes():
    async def story(ward):
        adds = []

        async def keep_adding():
            for _ in range(600):
                adds.append(asyncio.create_task(add_one(ward, ward.writer)))
                await asyncio.sleep(0.03)

        adding = asyncio.create_task(keep_adding())
        while not adding.done():
            async with cut_from_a_router(ward.cluster, busiest(ward.cluster.nodes)):
                await asyncio.sleep(3.5)
                assert relayed_streams(ward) or adding.done()
            await asyncio.sleep(2)
        await asyncio.gather(*adds)
        found = await ward.ask(ward.writer, "GetItem", Key=KEY, ConsistentRead=True)
        assert found["Item"]["n"] == {"N": "600"}

    run(story, partitions=1)


@pytest.mark.extended
def test_a_relay_works_while_every_message_arrives_twice():
    async def story(ward):
        ward.cluster.network.weather.repeat_share = 1.0
        async with cut_from_a_router(ward.cluster, busiest(ward.cluster.nodes)):
            await ward.write_for(4)
            assert relayed_streams(ward) == 1

    run(story, partitions=1)


@pytest.mark.rotating
def test_another_node_relays_when_the_relay_dies():
    async def story(ward):
        leader = busiest(ward.cluster.nodes)
        async with cut_from_a_router(ward.cluster, leader):
            await ward.write_for(6)
            (link,) = (await ward.status()).broken_links
            await ward.node(link.relay).crash(power_lost=True)
            await ward.write_for(10)
            (later,) = (await ward.status()).broken_links
            assert later.relay not in (link.relay, None)

    run(story, partitions=1)


@pytest.mark.extended
def test_a_dead_node_is_no_broken_link():
    async def story(ward):
        await busiest(ward.cluster.nodes).crash(power_lost=True)
        await ward.write_for(8)
        assert ((await ward.status()).broken_links, relayed_streams(ward)) == ((), 0)

    run(story)


@pytest.mark.extended
def test_the_status_names_the_links_of_a_node_that_its_peers_do_not_reach():
    async def story(ward):
        node = busiest(ward.cluster.nodes)
        async with cut_from_peers(ward.cluster, node):
            await ward.write_for(8)
            assert {(each.target, each.relay) for each in (await ward.status()).broken_links} == {(node.name, None)}

    run(story)


@pytest.mark.rotating
def test_a_router_that_is_cut_from_a_whole_zone_finds_a_relay_in_another():
    async def story(ward):
        async with AsyncExitStack() as faults:
            for node in ward.cluster.nodes[:6]:
                await faults.enter_async_context(cut_from_a_router(ward.cluster, node))
            await ward.write_for(6)
            assert relayed_streams(ward)

    run(story, zones=(6, 1, 1))


@pytest.mark.rotating
def test_the_status_names_a_router_that_reaches_no_node():
    async def story(ward):
        async with AsyncExitStack() as faults:
            for node in ward.cluster.nodes:
                await faults.enter_async_context(cut_from_a_router(ward.cluster, node))
            waiting = asyncio.create_task(ward.writer.call_once("Scan", {"TableName": TABLE}))
            await asyncio.sleep(10)
            links = {(each.source, each.target) for each in (await ward.status()).broken_links}
            assert links == {("router-1", node.name) for node in ward.cluster.nodes}
        await waiting
        await asyncio.sleep(8)
        assert (await ward.status()).broken_links == ()

    run(story)
