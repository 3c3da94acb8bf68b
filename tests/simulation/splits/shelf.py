"""A table with one collection of three items, requests for them, and splits between them."""

import orjson

from tests.simulation.checkers.replicas import converged, topology_of
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import make_table, started
from tests.simulation.workloads.items import TABLE, row_of, table_definition
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest

KEYS = [{"k": {"S": "shelf"}, "s": {"S": place}} for place in "abc"]
ON = [{"TableName": TABLE, "Key": key} for key in KEYS]
ADDS = [{**on, "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}} for on in ON]
TRANSACTION = {"TransactItems": [{"Update": add} for add in ADDS]}
STATEMENTS = [{"Statement": f"UPDATE items SET n = n + 1 WHERE k = 'shelf' AND s = '{place}'"} for place in "abc"]
STRONG = {"TableName": TABLE, "ConsistentRead": True}


def batch(n):
    return {"RequestItems": {TABLE: [{"PutRequest": {"Item": {**key, "n": {"N": str(n)}}}} for key in KEYS]}}


async def send(router, operation, body):
    """Equal requests are retries of each other."""
    headers = {b"x-amz-target": b"DynamoDB_20120810." + operation.encode(), b"amz-sdk-invocation-id": b"1"}
    text = orjson.dumps({**body, "ReturnConsumedCapacity": "TOTAL"})
    response = await router.request(HttpRequest(b"POST", b"/", headers, text))
    return response.status, orjson.loads(response.body)


async def start(routers):
    cluster = SimulatedCluster(1, small_stores=True, routers=routers, shape=Shape(partitions=1))
    await started(cluster)
    await make_table(SimulatedClient(cluster, "client"), table_definition())
    assert await until(lambda: converged(cluster), 10)
    return cluster


async def split(cluster, name):
    table, cut = topology_of(cluster).table_named(TABLE).id, row_of(name)
    await order_split(cluster, name.replace("/", "-"), table, 0, cut)
    assert await until(lambda: topology_of(cluster).partition_for(table, cut).low == cut, 10)


async def numbers(router):
    return [int(item["n"]["N"]) for item in (await send(router, "Scan", STRONG))[1]["Items"]]
