"""Serves a test that deploys a table with moto's CloudFormation, and then sets it up again through DynamoDB's API.

Release 0.4.0 did not deploy such tables, so its suites had to do both. The cluster sees each request first, and only
its refusal is reconsidered, once for each table and operation.
"""

import asyncio
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any, Final

import orjson

from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.dynamo.errors import ApiError
from trizone.errors import ClientError
from trizone.testing.server.tenant import Tenant, without_faults
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

_INDEXES: Final = ("GlobalSecondaryIndexes", "LocalSecondaryIndexes", "VectorIndexes")
_CAPACITIES: Final = ("ProvisionedThroughput", "OnDemandThroughput", "WarmThroughput")


class RepeatedSetup:
    """The tables whose set-up may be repeated. Add their TableIds to `deployed`. `warn` is told of each repeat."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self.deployed: set[str] = set()
        self._warn = warn
        self._created_again: set[str] = set()
        self._expiry_set_again: set[str] = set()
        self._turn = asyncio.Lock()

    async def reconsider(self, tenant: Tenant, request: HttpRequest, refusal: HttpResponse) -> HttpResponse:
        """Return the answer to a refused CreateTable or UpdateTimeToLive. Only a repeat gets a new one."""
        reply = None
        async with self._turn:
            with suppress(ApiError, ClientError, orjson.JSONDecodeError):
                body = orjson.loads(request.body)
                if request.headers[b"x-amz-target"].endswith(b".UpdateTimeToLive"):
                    reply = await self._set_expiry_again(tenant, body)
                elif b"#ResourceInUseException" in refusal.body:  # so the request is valid
                    reply = await self._create_again(tenant, body)
        return refusal if reply is None else HttpResponse(200, orjson.dumps(reply), refusal.request_id)

    async def _create_again(self, tenant: Tenant, wanted: dict[str, Any]) -> dict[str, Any] | None:
        """Return the reply for an empty table of a stack with the same keys, or None for any other.

        The stack's table stays, because a test may rely on its settings, unless it lacks a wanted index or stream.
        """
        name = wanted["TableName"]
        table = (await _call(tenant, "DescribeTable", {"TableName": name}))["Table"]
        if table["TableId"] not in self.deployed - self._created_again or _keys(table) != _keys(wanted):
            return None
        if (await _call(tenant, "Scan", {"TableName": name, "Limit": 1, "ConsistentRead": True}))["Count"]:
            return None
        self._created_again.add(table["TableId"])
        self._warn(f"the table {name} of moto's CloudFormation was created again, which AWS would refuse.")
        if _is_within(_structure(wanted), table):
            return {"TableDescription": table}
        await tenant.delete_tables([table["TableName"]], None)
        return await _call(tenant, "CreateTable", wanted)

    async def _set_expiry_again(self, tenant: Tenant, body: object) -> dict[str, Any] | None:
        """Return the reply if a table that was created again has this time to live from its stack, or else None."""
        match body:
            case {
                "TableName": str(name),
                "TimeToLiveSpecification": {"Enabled": True, "AttributeName": attribute} as wanted,
            }:
                table = (await tenant.services()).router.catalog.table(name)
                is_first = table.table_id in self._created_again - self._expiry_set_again
                if is_first and attribute and attribute == table.ttl_attribute:
                    self._expiry_set_again.add(table.table_id)
                    return {"TimeToLiveSpecification": wanted}
        return None


async def _call(tenant: Tenant, operation: str, request: dict[str, Any]) -> dict[str, Any]:
    services = await tenant.services()
    client = RouterClient(parse_endpoint(f"http://{services.router.address}"), {"AWS_REGION": tenant.owner.region})
    with closing(client), without_faults(services):
        return await asyncio.to_thread(client.call, operation, request)


def _keys(table: dict[str, Any]) -> list[tuple[str, str]]:
    """Return the name and type of each key attribute in a table's description or request."""
    types = {each["AttributeName"]: each["AttributeType"] for each in table.get("AttributeDefinitions") or ()}
    return [(each["AttributeName"], types[each["AttributeName"]]) for each in table.get("KeySchema") or ()]


def _structure(request: dict[str, Any]) -> dict[str, Any]:
    """Return the members of a CreateTable that define its attributes, indexes and stream."""
    members = ["AttributeDefinitions", *_INDEXES]
    if (request.get("StreamSpecification") or {}).get("StreamEnabled"):
        members.append("StreamSpecification")
    return {name: request[name] for name in members if request.get(name)}


def _is_within(wanted: object, described: object) -> bool:
    """Return whether a description has all that a request asks for, apart from capacities."""
    if isinstance(wanted, dict) and isinstance(described, dict):
        return all(_is_within(value, described.get(name)) for name, value in wanted.items() if name not in _CAPACITIES)
    if isinstance(wanted, list) and isinstance(described, list):
        return all(any(_is_within(each, other) for other in described) for each in wanted)
    return wanted == described
