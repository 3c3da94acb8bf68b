"""A simulated cluster with one router, to which a test sends waves of signed requests."""

import asyncio
from unittest.mock import patch

import orjson

from tests.simulation.harness.cluster import CLUSTER_ID, SimulatedCluster
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.scenario import started
from tests.support.endpoint import new_table
from tests.support.simulated.virtual_loop import run_virtual
from trizone.api.http.messages import HttpRequest
from trizone.autoadmin.fault_controller import FaultController
from trizone.cluster.security.credentials import KnownKey
from trizone.cluster.security.signing import SigningKey, signed_headers
from trizone.dynamo.access.user import User

SECRET = "secret"


def _user(name, **statement):
    allowed = {"Effect": "Allow", "Action": "dynamodb:*GetItem", "Resource": "*", **statement}
    return User(name, 0.0, policies={"own": orjson.dumps({"Version": "2012-10-17", "Statement": [allowed]}).decode()})


USERS = [
    User("admin", 0.0, admin=True),
    User("nobody", 0.0),
    _user("reader"),
    _user("of-texts", Resource="arn:aws:dynamodb:*:*:table/texts"),
    _user("of-single-items", Action="dynamodb:GetItem"),
    _user(
        "of-keys",
        Condition={
            "ForAllValues:StringEquals": {"dynamodb:Attributes": ["p", "s"]},
            "StringEquals": {"dynamodb:Select": "SPECIFIC_ATTRIBUTES"},
        },
    ),
    _user("uncounted", Condition={"StringEqualsIfExists": {"dynamodb:ReturnConsumedCapacity": "NONE"}}),
    _user("of-a", Condition={"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["a"]}}),
]


class Shop:
    def __init__(self, cluster):
        self.cluster, (self.member,) = cluster, cluster.routers
        self.router = self.member.router

    def request(self, body, operation="GetItem", user="admin", secret=SECRET, **headers):
        content = body if isinstance(body, bytes) else orjson.dumps(body)
        headers |= {"host": "shop", "x-amz-target": f"DynamoDB_20120810.{operation}"}
        key = SigningKey(user, secret, self.cluster.place.region)
        signed = signed_headers(key, self.member.agreed_clock.wall(), "POST", "/", headers, content)
        return HttpRequest(b"POST", b"/", {name.encode(): value.encode() for name, value in signed.items()}, content)

    def send(self, requests):
        """Start the requests in one turn of the router, and return the future of their responses."""
        return asyncio.gather(*map(self.member.request, requests))

    async def call(self, operation, body):
        (answer,) = await self.send([self.request(body, operation)])
        assert answer.status == 200, answer.body

    async def create(self, name, keys, items, **members):
        await self.call("CreateTable", new_table(name, *keys, **members))
        for item in items:
            await self.call("PutItem", {"TableName": name, "Item": item})
        await asyncio.sleep(0.5)  # followers learn of the last commit with a heartbeat


async def _no_node_stops(*_):
    pass


def run(story, *, auth="off", partitions=2, **admin_settings):
    """Return the result of `story(shop)`. No process may fail or log an error, and the router must keep nothing."""

    async def whole():
        cluster = SimulatedCluster(1, small_stores=True, routers=1, shape=Shape(partitions=partitions))
        cluster.auto_admins[0].configure(**admin_settings)
        cluster.routers[0].configure(auth=auth, faults="on")
        controller = FaultController(CLUSTER_ID, cluster.auto_admins[0].clock, _no_node_stops)
        cluster.auto_admins[0].further_handlers = controller.handlers
        cluster.routers[0].known_keys = [KnownKey(user, user.name, SECRET) for user in USERS]
        try:
            await started(cluster)
            shop = Shop(cluster)
            shop.member.process.start(shop.router._fault_agent.start(shop.router.time_keeper, shop.router.faults.apply))
            result = await story(shop)
            executor = shop.router.executor
            assert (executor.outstanding, dict(executor.clients), dict(executor.trails)) == (0, {}, {})
            assert not any(executor._routes.further_gets.values())
            assert shop.router.gets.under_way == 0
        finally:
            await controller.close()
            await cluster.close()
        assert not cluster.failures
        return result

    with patch("os.getpid", return_value=1), noticed_errors() as errors:
        result = run_virtual(whole())
    assert not errors
    return result
