"""Deploys the tables of a suite's mocked CloudFormation, each as a stack of its own.

When a test deploys a template to moto, `trizone.testing.redirect.moto_stacks` sends each table's resource here, so
that the table also exists in the test server's cluster, the tenant.
"""

import asyncio
import re
import uuid
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from trizone.dynamo.errors import resource_in_use, validation
from trizone.dynamo.table import Table
from trizone.errors import ClientError
from trizone.testing.server.addressing import Owner
from trizone.testing.server.tenant import Tenant
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.stacks import StackClient, StackSource
from trizone.toolkit.client.target import parse_endpoint


class MockTables:
    """The single-table stacks that mirror the tables of moto's stacks. The methods raise ApiError."""

    def __init__(self) -> None:
        self._stacks: dict[tuple[Owner, str], str] = {}  # stack names by owner and TableId

    async def deploy(self, tenant: Tenant, name: str, resource: str, earlier_name: str | None) -> Table:
        """Create the table from its resource's JSON, or update or replace the table with the `earlier_name`."""
        await self._delete_empty_stacks(tenant)
        tables = await tenant.tables()
        earlier_id = tables.get(earlier_name or "", "")
        earlier = (tenant.owner, earlier_id)
        # An existing table may only be updated, and only if one of these stacks has created it.
        if name in tables and (name != earlier_name or earlier not in self._stacks):
            raise resource_in_use(f"Table already exists: {name}")
        stack = self._stacks.get(earlier) or f"moto-{uuid.uuid4().hex}"
        await _in_thread(tenant, partial(_deploy, stack, resource))
        table = (await tenant.services()).router.catalog.table(name)
        self._stacks.pop(earlier, None)
        self._stacks[tenant.owner, table.table_id] = stack
        return table

    async def delete(self, tenant: Tenant, name: str) -> None:
        """Delete the table, if it is from a stack."""
        tables = await tenant.tables()
        stack = self._stacks.pop((tenant.owner, tables.get(name, "")), None)
        if stack:
            await _in_thread(tenant, partial(_delete, stack))

    async def _delete_empty_stacks(self, tenant: Tenant) -> None:
        """Delete the stacks whose table a reset or a test has deleted, since a region's stacks are limited."""
        alive = set((await tenant.tables()).values())
        for owner, table_id in list(self._stacks):
            if owner == tenant.owner and table_id not in alive:
                await _in_thread(tenant, partial(_delete, self._stacks.pop((owner, table_id))))


async def _in_thread(tenant: Tenant, action: Callable[[StackClient], None]) -> None:
    """Run a blocking action on the tenant's stacks. Raises ApiError, without the temporary template's path."""
    address = (await tenant.services()).router.address
    with closing(RouterClient(parse_endpoint(f"http://{address}"), {"AWS_REGION": tenant.owner.region})) as router:
        try:
            await asyncio.to_thread(action, StackClient(router))
        except ClientError as error:
            raise validation(re.sub(r"\S*table\.json(:\d+)?: ", "", str(error))) from None


def _deploy(stack: str, resource: str, client: StackClient) -> None:
    with TemporaryDirectory(prefix="trizone-table-") as folder:
        file = Path(folder, "table.json")
        file.write_text(f'{{"Resources": {{"Table": {resource}}}}}')
        with client.planned(StackSource(file, stack)) as plan:
            client.apply(plan, delete_items=True)


def _delete(stack: str, client: StackClient) -> None:
    client.delete(stack, delete_items=True, confirm=lambda _: None)
