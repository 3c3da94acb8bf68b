"""Logs a warning for each stored policy with parts that never match: when the router starts, and when one changes."""

import asyncio
import logging
from collections.abc import Iterator, Sequence

from trizone.cluster.catalog.record_map import where
from trizone.cluster.catalog.topology import CatalogTable, Topology
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.access.condition_keys import named_policies
from trizone.dynamo.access.user import User
from trizone.router.admin.policy_lint import policy_warnings
from trizone.router.apis.registry import APIS
from trizone.router.core.catalog import RouterCatalog

IDLE_SECONDS = 3600.0

_log = logging.getLogger(__name__)


async def watch_policies(catalog: RouterCatalog, file_users: Sequence[User], settings: RouterSettings) -> None:
    """Follow the catalog until cancelled. `file_users` are those of the credentials file."""
    regions = {settings.region, *settings.regions}
    checked: dict[tuple[str, str], str] = {}
    while True:
        topology = catalog.topology
        policies = {(name, document): owner for name, document, owner in stored_policies(topology, file_users)}
        if policies and not checked:
            await _load_operations()
        for (name, document), owner in policies.items():
            if (name, document) not in checked:
                for warning in policy_warnings(document, settings.account_id, regions, owner=owner):
                    _log.warning("%s, %s", name, warning)
                # Let requests run between two policies.
                await asyncio.sleep(0)
        checked = policies
        # Sleep until the catalog changes.
        await catalog.wait_for(topology.epoch, topology.version + 1, IDLE_SECONDS)


async def _load_operations() -> None:
    """Import one operation in each turn of the loop. A policy's check needs all, and a lazy router has only some."""
    for api in APIS:
        for _ in api.specs.values():
            await asyncio.sleep(0)


def _may_have_policy(record: CatalogTable) -> bool:
    return bool(record.table.name and (record.table.resource_policy or record.table.stream_attachments))


def stored_policies(topology: Topology, file_users: Sequence[User]) -> Iterator[tuple[str, str, str]]:
    """Return the name, document and owner of each policy in the catalog and the credentials file.

    The owner is the last field of the ARN of the policy's table or stream, or "" for a user's policy.
    """
    users = (*file_users, *(record.user for record in topology.users.values()))
    return named_policies(users, (record.table for record in where(topology.tables, _may_have_policy)))
