"""SearchVectors through boto3, and what faults, watchers and encryption make of it."""

import math
import random

import pytest

from tests.integration.backups.calls import refusal
from tests.integration.faults.programs import NO_RETRIES
from tests.integration.vectors.indexes import TENANT, index, item, new_table, table_request
from tests.support.encrypted_tables import INACCESSIBLE, QUICK, await_status, under
from trizone import Cluster
from trizone.__main__ import main
from trizone.cli.requests import Watcher
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.client.usage_watch import UsageWatcher

WAITING = {"index_wait_seconds": 30}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings=WAITING, lazy_partitions=False) as running:
        yield running


@pytest.fixture(scope="module")
def client(cluster):
    return cluster.client(config=NO_RETRIES)


def search(client, table, *numbers, **members):
    request = {"IndexName": "near", "TopK": 10, "SearchVector": [{"N": str(each)} for each in numbers]}
    return client.search_vectors(TableName=table, **request | members)["SearchResults"]


def keys_of(results):
    return [each["Item"]["pk"]["S"] for each in results]


def test_each_distance_function_has_its_own_order_and_scores(client):
    expected = {
        "COSINE": {"long": 0, "slanted": 0.4, "opposite": 2},
        "EUCLIDEAN": {"opposite": 3, "slanted": math.sqrt(17), "long": 8},
        "DOT_PRODUCT": {"long": 20, "slanted": 6, "opposite": -2},
    }
    table = new_table(client, *(index(name, DistanceFunction=name) for name in expected))
    for each in (item("long", 10, 0), item("slanted", 3, 4), item("opposite", -1, 0), item("none")):
        client.put_item(TableName=table, Item=each)
    for name, scores in expected.items():
        results = search(client, table, 2, 0, IndexName=name)
        assert keys_of(results) == list(scores)
        assert [each["Score"] for each in results] == pytest.approx(list(scores.values()), abs=1e-6)


def test_conditions_select_rows_and_a_projection_their_attributes(client):
    schema = [{"AttributeName": "colour", "SearchSchemaElementType": "INLINE_FILTER"}, TENANT]
    projection = {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["note"]}
    table = new_table(client, index(SearchSchema=schema, Projection=projection))
    for each in (
        item("red", 0.1, 0, tenant="t", colour="red", note="kept", rest="left out"),
        item("blue", 2, 0, tenant="t", colour="blue"),
        item("plain", 3, 0, tenant="t"),
        item("foreign", 0, 0, tenant="u", colour="red"),
    ):
        client.put_item(TableName=table, Item=each)
    own = {"SearchConditionExpression": "tenant = :t", "ExpressionAttributeValues": {":t": {"S": "t"}}}
    assert keys_of(search(client, table, 0, 0, **own)) == ["red", "blue", "plain"]
    red = {
        "SearchConditionExpression": "tenant = :t AND colour = :c",
        "ExpressionAttributeValues": {":t": {"S": "t"}, ":c": {"S": "red"}},
    }
    for names, expected in (
        ({}, item("red", tenant="t", colour="red", note="kept")),
        ({"ProjectionExpression": "pk, v, rest"}, item("red", 0.1, 0)),
        ({"ProjectionExpression": "rest"}, {}),
    ):
        assert [each["Item"] for each in search(client, table, 0, 0, **red, **names)] == [expected]


@pytest.mark.extended
def test_results_larger_than_a_reply_are_the_same_after_splits(cluster, client):
    table, places = new_table(client, index()), random.Random(1).sample(range(100), 24)
    for place in places:
        client.put_item(TableName=table, Item=item(str(place), place, 0, text="x" * 150_000))
    before = search(client, table, 0, 0, TopK=20)
    assert keys_of(before) == list(map(str, sorted(places)[:20]))
    for _ in range(2):
        cluster.split(f"{table}/near")
        assert search(client, table, 0, 0, TopK=20) == before


def test_faults_reach_searches_as_reads_of_the_index(cluster, client):
    table = new_table(client, index())
    cluster.faults.add("conflict", table=table)
    cluster.faults.add("throttle", table=table, index="near", next=1)
    assert "Throttling" in refusal(search, client=client, table=table, SearchVector=[{"N": "0"}] * 2)
    cluster.faults.add("internal-error", operation="SearchVectors", next=1)
    assert "InternalServerError" in refusal(search, client=client, table=table, SearchVector=[{"N": "0"}] * 2)
    assert search(client, table, 0, 0) == []
    cluster.faults.clear()


def test_a_search_is_in_the_request_feed_and_uses_no_units(cluster, client, caplog):
    table = new_table(client, index())
    client.put_item(TableName=table, Item=item("a", 1, 1))
    router = RouterClient(parse_endpoint(cluster.endpoint))
    requests, usage = Watcher(router), UsageWatcher(router, is_shared=False)
    assert keys_of(search(client, table, 0, 0)) == ["a"]
    assert [(each.operation, each.table, each.status) for each in requests.poll()] == [("SearchVectors", table, 200)]
    assert not [access for page in usage.pages() for each in page.usage for access in each.accesses]
    assert "usage is unknown" not in caplog.text


@pytest.mark.extended
def test_a_locked_table_refuses_searches_as_it_does_scans(tmp_path):
    file = ["--file", str(tmp_path / "keys")]
    assert main(["key", "create", *file]) == main(["key", "create", "mine", *file]) == 0
    with Cluster(encrypt=tmp_path / "keys", settings=QUICK | WAITING) as cluster:
        client, request = cluster.client(config=NO_RETRIES), table_request(index())
        client.create_table(**request, SSESpecification=under("alias/mine"))
        client.put_item(TableName=(table := request["TableName"]), Item=item("a", 1, 1))
        assert keys_of(search(client, table, 0, 0)) == ["a"]
        assert main(["key", "disable", "mine", *file]) == 0
        await_status(client, table, INACCESSIBLE)
        refused = refusal(search, client=client, table=table, SearchVector=[{"N": "0"}] * 2)
        assert refused == refusal(client.scan, TableName=table)
