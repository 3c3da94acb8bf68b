"""The cache's calls to a router."""

import asyncio
from types import SimpleNamespace

import pytest

from tests.support.endpoint import new_table
from trizone import Cluster
from trizone.cache.backend import DECISION_S, RouterBackend
from trizone.cluster.cache_routes import PATH
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.net.http_client import HttpClient
from trizone.cluster.runtime.clock import SystemClock
from trizone.dynamo.errors import ApiError
from trizone.router.admin import dax_service


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
async def backend(cluster):
    backend = RouterBackend(CacheSettings(router_endpoint=cluster.endpoint), SystemClock())
    yield backend
    await backend.aclose()


async def test_an_id_keeps_its_first_names(backend):
    assert await backend.load_list(2) is None
    results = await asyncio.gather(*(backend.store_list(2, [name]) for name in "aabb"), return_exceptions=True)
    [first] = await backend.load_list(2)
    assert [result is None for result in results] == [name == first for name in "aabb"]
    assert all("other attribute names" in result.message for result in results if result)


@pytest.mark.parametrize("limit", ["LISTS_MAX", "ALL_LISTS_BYTES_MAX"])
async def test_at_a_limit_only_known_lists_are_accepted(backend, monkeypatch, limit):
    await backend.store_list(3, ["größe", 'a"b'])
    monkeypatch.setattr(dax_service, limit, 1)
    await backend.store_list(3, ["größe", 'a"b'])
    with pytest.raises(ApiError, match="LimitExceededException"):
        await backend.store_list(4, ["new"])
    assert await backend.load_list(4) is None


async def test_a_list_is_refused_if_it_is_too_long(backend):
    with pytest.raises(ApiError, match="at most"):
        await backend.store_list(5, ["n" * dax_service.LIST_BYTES_MAX])


async def test_a_large_answer_is_decoded_in_steps(backend, monkeypatch):
    await backend.call("CreateTable", new_table("large", "id:S"))
    item = {"id": {"S": "a"}, "many": {"L": [{"N": str(number)} for number in range(30_000)]}}
    await backend.call("PutItem", {"TableName": "large", "Item": item})
    counts, run = [], backend.steps.run

    def counted(steps):
        counts.append(0)
        while True:
            try:
                next(steps)
            except StopIteration as end:
                return end.value
            counts[-1] += 1
            yield

    monkeypatch.setattr(backend.steps, "run", lambda steps: run(counted(steps)))
    assert (await backend.call("Scan", {"TableName": "large", "ConsistentRead": True}))["Items"] == [item]
    assert counts[0] > 3


async def test_errors_carry_the_item_and_the_reasons(backend):
    await backend.call(
        "CreateTable",
        {
            "TableName": "things",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
            "BillingMode": "PAY_PER_REQUEST",
        },
    )
    item = {"id": {"S": "a"}}
    put = {"TableName": "things", "Item": item, "ConditionExpression": "attribute_not_exists(id)"}
    put["ReturnValuesOnConditionCheckFailure"] = "ALL_OLD"
    assert await backend.call("PutItem", put) == {}
    with pytest.raises(ApiError, match="ConditionalCheckFailedException") as failed:
        await backend.call("PutItem", put)
    with pytest.raises(ApiError, match="TransactionCanceledException") as canceled:
        await backend.call("TransactWriteItems", {"TransactItems": [{"Put": put}]})
    assert failed.value.item == canceled.value.details[0]["Item"] == item


async def test_a_web_page_cannot_act_as_a_cache(cluster):
    client = HttpClient(cluster.endpoint)
    answer = await client.request("PUT", f"{PATH}DescribeAuth", {"origin": "http://localhost:3000"}, b"{}", 10)
    await client.aclose()
    assert b"Web pages cannot" in answer.body


async def test_without_a_router_nothing_is_allowed_for_long():
    clock = SimpleNamespace(boottime=lambda: 0.0)
    async with Cluster() as cluster:
        backend = RouterBackend(CacheSettings(router_endpoint=cluster.endpoint), clock)
        assert await backend.authorize(None, "dax:GetItem", "127.0.0.1", False) == DECISION_S
    clock.boottime = lambda: DECISION_S - 1
    assert await backend.authorize(None, "dax:GetItem", "127.0.0.1", False) == 1
    clock.boottime = lambda: DECISION_S
    with pytest.raises(ApiError, match="ServiceUnavailable"):
        await backend.authorize(None, "dax:GetItem", "127.0.0.1", False)
    await backend.aclose()
