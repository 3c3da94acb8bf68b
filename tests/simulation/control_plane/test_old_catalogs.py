"""A router that has missed changes of the catalog serves what exists, and denies only what it has proven absent."""

import asyncio
from collections import Counter
from contextlib import contextmanager
from functools import partial
from unittest.mock import patch

import orjson
import pytest
from msgspec.structs import replace

from tests.simulation.faults.sickness import busiest
from tests.simulation.gets import shop as signed
from tests.simulation.identity.world import operator_of
from tests.simulation.sick.stories import TABLE, definition, run
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until
from trizone.cluster.clients.commands import ManageNodes
from trizone.router.core import catalog_proof
from trizone.router.core.catalog_proof import NODE_CALLS_PER_SECOND, CatalogProof
from trizone.storagenode.replicas.catalog_lag import CatalogLag

ARN = "arn:aws:dynamodb:us-east-1:000000000000:table/"
KEY = {"id": {"S": "a"}}
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}}
INDEX = {
    "AttributeDefinitions": [{"AttributeName": "kind", "AttributeType": "S"}],
    "GlobalSecondaryIndexUpdates": [
        {
            "Create": {
                "IndexName": "kinds",
                "KeySchema": [{"AttributeName": "kind", "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "ALL"},
            }
        }
    ],
}
SELECT = {"Statement": "SELECT * FROM fresh WHERE id = 'a'"}
WRONG = {"TableName": "wrong", "Key": KEY}


async def make_news(ward):
    """Create a table, an index and a stream through the first router. Return the requests that name them."""
    await ward.ask(ward.writer, "CreateTable", **definition("fresh"))
    await ward.ask(ward.writer, "PutItem", TableName="fresh", Item=KEY)
    arn = (await ward.ask(ward.writer, "UpdateTable", **STREAM))["TableDescription"]["LatestStreamArn"]
    await ward.ask(ward.writer, "UpdateTable", **INDEX)
    catalog = ward.cluster.routers[0].router.catalog
    assert await until(lambda: catalog.find(TABLE).global_indexes[0].status == "ACTIVE", 10)
    shard = (await ward.ask(ward.writer, "DescribeStream", StreamArn=arn))["StreamDescription"]["Shards"][0]
    start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
    iterator = await ward.ask(ward.writer, "GetShardIterator", **start)
    dimension = {"ServiceNamespace": "dynamodb", "ScalableDimension": "dynamodb:table:ReadCapacityUnits"}
    served = [
        ("GetShardIterator", start),
        ("GetRecords", iterator),
        ("DescribeStream", {"StreamArn": arn}),
        ("ListStreams", {"TableName": TABLE}),
        ("DescribeTable", {"TableName": "fresh"}),
        ("DescribeContinuousBackups", {"TableName": "fresh"}),
        ("ListTagsOfResource", {"ResourceArn": f"{ARN}fresh"}),
        ("GetItem", {"TableName": "fresh", "Key": KEY}),
        ("BatchGetItem", {"RequestItems": {name: {"Keys": [KEY]} for name in (TABLE, "fresh")}}),
        ("TransactGetItems", {"TransactItems": [{"Get": {"TableName": "fresh", "Key": KEY}}]}),
        ("ExecuteStatement", SELECT),
        ("ExecuteTransaction", {"TransactStatements": [SELECT]}),
        ("BatchExecuteStatement", {"Statements": [SELECT]}),
        ("Scan", {"TableName": TABLE, "IndexName": "kinds"}),
        ("ExecuteStatement", {"Statement": f'SELECT * FROM "{TABLE}"."kinds"'}),
        ("DescribeContributorInsights", {"TableName": TABLE, "IndexName": "kinds"}),
    ]
    absent = [
        ("DescribeBackup", {"BackupArn": f"{ARN}fresh/backup/01700000000000-0123abcd"}),
        ("DescribeExport", {"ExportArn": f"{ARN}fresh/export/01700000000000-0123abcd"}),
        ("RegisterScalableTarget", {**dimension, "ResourceId": "table/wrong", "MinCapacity": 1, "MaxCapacity": 2}),
    ]
    return served, absent


async def outcome(ward, operation, body):
    """Return the error of a request to the second router, also if it lies within a successful response."""
    reply = await ward.reader.call_once(operation, body)
    if operation == "BatchExecuteStatement":
        return reply.body["Responses"][0].get("Error", {}).get("Code", "")
    return "no streams" if reply.body.get("Streams") == [] else reply.error


async def outcomes(ward, requests):
    return await asyncio.gather(*(outcome(ward, *each) for each in requests))


@contextmanager
def counting_calls(ward):
    """Count the messages that the second router sends, by method."""
    calls, network = Counter(), ward.cluster.network

    def count(source, _target, method, _content, **_):
        calls[method] += source == "router-2"

    with patch.object(network, "sent", count):
        yield calls


def test_a_router_that_does_not_hear_auto_admin_serves_new_tables_indexes_and_streams():
    async def story(ward):
        ward.cluster.network.cut("router-2", "auto-admin")
        served, absent = await make_news(ward)
        assert ward.cluster.routers[1].router.catalog.find("fresh") is None
        assert await outcomes(ward, served) == [""] * len(served)
        assert await outcomes(ward, absent) == [
            "BackupNotFoundException",
            "ExportNotFoundException",
            "ValidationException",
        ]

    run(story, partitions=1)


def test_a_table_that_arrives_just_after_its_denial_is_served():
    async def story(ward):
        router = ward.cluster.routers[1].router
        before = router.catalog.topology
        await ward.ask(ward.writer, "CreateTable", **definition("fresh"))
        assert await until(lambda: router.catalog.find("fresh"), 1)
        newest, run_plan = router.catalog.topology, router._gateway.run
        router.catalog._topology = before

        def run_and_update(plan, handler):
            run_plan(plan, handler)
            router.catalog._topology = newest  # as by the watch, in the same turn of the event loop

        with patch.object(router._gateway, "run", run_and_update):
            assert await outcome(ward, "PutItem", {"TableName": "fresh", "Item": KEY}) == ""

    run(story, partitions=1)


@pytest.mark.slow
def test_a_router_whose_watch_has_fallen_silent_serves_a_table_whose_definition_changes():
    async def story(ward):
        ward.cluster.network.cut("router-2", "auto-admin")
        await ward.ask(ward.writer, "UpdateTable", **STREAM)
        await ward.put(ward.reader)

    run(story, partitions=1)


@pytest.mark.slow
@pytest.mark.parametrize("change", [STREAM, INDEX], ids=["stream", "index"])
def test_a_leader_that_does_not_hear_auto_admin_hands_over_when_its_table_s_definition_changes(change):
    async def story(ward):
        await asyncio.sleep(15)  # the leaders spread
        ward.cluster.network.cut("node-a", "auto-admin")
        await ward.ask(ward.writer, "UpdateTable", **change)
        await ward.write_for(20)
        assert not ward.node("node-a").leads
        assert all(
            each.status == "ACTIVE" for each in ward.cluster.routers[0].router.catalog.find(TABLE).global_indexes
        )

    run(story)


@pytest.mark.parametrize("leaders", tiered(extended=["gathered"], slow=["spread"]))
def test_an_idle_table_gets_its_index_although_a_leader_does_not_hear_auto_admin(leaders):
    async def story(ward):
        admin, catalog = ward.cluster.auto_admin, ward.cluster.routers[0].router.catalog
        admin._settings = replace(admin._settings, leaders=leaders)
        await admin.crash()
        admin.start()
        await asyncio.sleep(15)  # the leaders go to their preferred nodes
        deaf = busiest(ward.cluster.nodes)
        ward.cluster.network.cut(deaf.name, "auto-admin")
        await ward.ask(ward.writer, "UpdateTable", **INDEX)

        def statuses():
            return [each.status for each in catalog.find(TABLE).global_indexes]

        assert await until(lambda: statuses() == ["ACTIVE"], 15, step=0.5), "the index waits for that leader"
        assert not await until(lambda: deaf.leads, 20), "its leaders have returned"

    run(story)


async def deafen(ward, change):
    """Let the leaders spread, and have node-a miss this change of the table."""
    await asyncio.sleep(15)
    ward.cluster.network.cut("auto-admin", "node-a", both_ways=False)
    await ward.ask(ward.writer, "UpdateTable", **change)


@pytest.mark.slow
def test_a_drained_node_does_not_trade_its_leaders_with_a_node_that_has_an_old_catalog():
    async def story(ward):
        await deafen(ward, STREAM)
        await ward.write_for(6)
        assert not ward.node("node-a").leads
        elections, zone = ward.elections(), ward.node("node-c").zone
        drained = busiest([each for each in ward.cluster.nodes if each.zone == zone])
        await operator_of(ward.cluster).run(ManageNodes("drain", drained.name))
        assert await until(lambda: not drained.hosted_all(), 30), ward.elections() - elections
        assert ward.elections() - elections <= 6

    run(story, partitions=6, zones=(1, 1, 2))


@pytest.mark.slow
def test_a_stopping_node_gives_no_leader_to_a_node_that_has_an_old_catalog():
    async def story(ward):
        await deafen(ward, STREAM)
        await ward.write_for(6)
        won = ward.node("node-a").node.elections_won
        ward.node("node-b").stop_cleanly()
        await ward.write_for(3)
        assert ward.node("node-a").node.elections_won == won

    run(story, partitions=6)


@pytest.mark.slow
def test_a_leader_with_an_old_catalog_is_not_handed_over_a_faulty_link():
    async def story(ward):
        async def slowest_put_s(count):
            now, slowest_s = asyncio.get_running_loop().time, 0.0
            for number in range(count):
                began = now()
                await ward.ask(ward.writer, "PutItem", Item={"id": {"S": str(number)}, "text": {"S": "x" * 5000}})
                slowest_s = max(slowest_s, now() - began)
                await asyncio.sleep(0.2)
            return slowest_s

        await asyncio.sleep(15)
        ward.cluster.network.weather.small_only.add(("node-a", "node-c"))
        await slowest_put_s(50)  # the node finds the fault
        deafening = asyncio.create_task(deafen(ward, {"DeletionProtectionEnabled": True}))
        assert await slowest_put_s(125) < 0.3
        await deafening
        assert not ward.node("node-a").leads

    run(story, partitions=6)


def test_a_peer_that_was_downgraded_does_not_count_as_behind():
    catalogs = CatalogLag()
    catalogs.hear(2, 1, 7)
    catalogs.hear(2, 0, 0)
    for now in (0.0, 10.0):
        catalogs.compare((1, 8), now, timer_scale=1)
    assert catalogs.behind == set()


@pytest.mark.slow
def test_no_leader_moves_while_auto_admin_reaches_nobody():
    async def story(ward):
        await asyncio.sleep(15)
        elections = ward.elections()
        await ward.cluster.auto_admin.crash()
        await ward.write_for(20)
        assert ward.elections() == elections

    run(story)


@pytest.mark.extended
def test_a_router_without_proof_denies_nothing_and_serves_known_names_at_once():
    async def story(ward):
        cluster, now = ward.cluster, asyncio.get_running_loop().time
        for member in (*cluster.auto_admins, *cluster.nodes):
            cluster.network.cut("router-2", member.name)
        served, absent = await make_news(ward)
        assert set(await outcomes(ward, served + absent)) == {"ServiceUnavailable", "InternalServerError"}
        waiting = asyncio.create_task(outcome(ward, "GetItem", WRONG))
        began = now()
        assert await outcome(ward, "DescribeTimeToLive", {"TableName": TABLE}) == ""
        assert now() - began < 0.01
        assert await waiting == "ServiceUnavailable"

    run(story, partitions=1)


@pytest.mark.extended
def test_one_zone_and_a_part_of_another_prove_no_absence_but_bring_a_new_table():
    async def story(ward):
        ward.cluster.network.cut("router-2", "auto-admin")
        await ward.ask(ward.writer, "CreateTable", **definition("fresh"))
        for name in ("auto-admin", "node-a2", "node-b"):
            await next(each for each in ward.cluster.members if each.name == name).crash()
        assert await outcome(ward, "DescribeTimeToLive", {"TableName": "fresh"}) == ""
        assert await outcome(ward, "GetItem", WRONG) == "ServiceUnavailable"

    run(story, partitions=1, zones=(2, 1, 1))


@pytest.mark.parametrize("case", tiered([(1, "dead")], slow=[(1, "live"), (10, "live"), (10, "dead")]), ids=str)
def test_without_auto_admin_a_flood_of_wrong_names_keeps_its_error_and_causes_few_calls(case):
    nodes_per_zone, third_zone = case

    async def story(ward):
        cluster, now = ward.cluster, asyncio.get_running_loop().time
        cluster.network.cut("router-2", "auto-admin")
        await ward.ask(ward.writer, "CreateTable", **definition("fresh"))
        await cluster.auto_admins[0].crash()
        for node in cluster.nodes:
            if third_zone == "dead" and node.zone.endswith("a"):
                await node.crash(power_lost=True)
        assert await outcome(ward, "DescribeTimeToLive", {"TableName": "fresh"}) == ""
        with counting_calls(ward) as calls:
            began = now()
            found = await outcomes(ward, [("GetItem", WRONG | {"TableName": f"wrong-{n}"}) for n in range(1000)])
        assert set(found) == {"ResourceNotFoundException"}
        assert calls["Node/Catalog"] <= 2 * len(cluster.nodes) + NODE_CALLS_PER_SECOND * (now() - began)
        assert calls["Node/Catalog"] + calls["Admin/Refresh"] < 250

    run(story, partitions=1, zones=(nodes_per_zone,) * 3)


@pytest.mark.extended
@pytest.mark.parametrize("operation", ["GetItem", "BatchExecuteStatement"])
@pytest.mark.parametrize(("user", "effect", "status"), [("nobody", "Allow", 200), ("reader", "Deny", 400)])
def test_the_policy_of_a_table_that_the_router_has_missed_decides(operation, user, effect, status):
    statement = {"Effect": effect, "Principal": "*", "Action": ["dynamodb:GetItem", "dynamodb:PartiQLSelect"]}
    policy = orjson.dumps({"Version": "2012-10-17", "Statement": [{**statement, "Resource": f"{ARN}fresh"}]}).decode()
    body = {"TableName": "fresh", "Key": KEY} if operation == "GetItem" else {"Statements": [SELECT]}

    async def story(shop):
        catalog = shop.router.catalog
        before = catalog.topology
        await shop.create("fresh", ["id:S"], [KEY], ResourcePolicy=policy)
        shop.cluster.network.cut(shop.member.name, "auto-admin")
        catalog._topology = before  # this cluster has no second router through which the table could have come
        (answer,) = await shop.send([shop.request(body, operation, user)])
        assert (answer.status, b"resource-based policy" in answer.body) == (status, effect == "Deny"), answer.body

    signed.run(story, auth="enforce", partitions=1)


MUTANTS = Mutants()
MUTANTS.add(
    "denials without proof",
    test_a_router_that_does_not_hear_auto_admin_serves_new_tables_indexes_and_streams,
    "ResourceNotFoundException|len.served",
    replaced(CatalogProof, "covers", lambda *_: True),
)
MUTANTS.add(
    "one zone proves an absence",
    test_one_zone_and_a_part_of_another_prove_no_absence_but_bring_a_new_table,
    "ServiceUnavailable",
    replaced(catalog_proof, "ZONES_NEEDED", 1),
)
MUTANTS.add(
    "any node speaks for its zone",
    test_one_zone_and_a_part_of_another_prove_no_absence_but_bring_a_new_table,
    "ServiceUnavailable",
    edited(catalog_proof, "_whole_zones", "sum(all(", "sum(any("),
)
MUTANTS.add(
    "a leader keeps its old catalog",
    partial(test_an_idle_table_gets_its_index_although_a_leader_does_not_hear_auto_admin, "gathered"),
    "waits for that leader",
    replaced(CatalogLag, "hear", lambda *_: None),
)
MUTANTS.add(
    "leaders return to an old catalog",
    partial(test_an_idle_table_gets_its_index_although_a_leader_does_not_hear_auto_admin, "gathered"),
    "have returned",
    edited(CatalogLag, "compare", "lasting - self.ahead", "set()"),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
