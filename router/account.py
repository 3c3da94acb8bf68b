"""Keeps a router's `account_id` and the catalog's account the same. Otherwise a Deny that names it would not match."""

import asyncio
from contextlib import suppress
from typing import Final

from trizone.cluster.catalog.account import ACCOUNTS, OWN_ACCOUNT, account_of, objection
from trizone.cluster.clients.catalog import CatalogClient
from trizone.cluster.process import StartError
from trizone.dynamo.errors import ApiError

CHECK_INTERVAL_S: Final = 1.0


def check_account(catalog: CatalogClient, account: str) -> None:
    """Raise StartError if the cluster has another account."""
    if text := objection(catalog.topology, account_of(catalog.topology), account):
        raise StartError(text)


async def keep_account(catalog: CatalogClient, account: str) -> None:
    """Record the account where that is allowed, until cancelled. Raises StartError once the cluster has another."""

    def own(recorded: str | None) -> str | None:
        return recorded if objection(catalog.topology, recorded, account) else account

    while True:
        check_account(catalog, account)
        # A catalog without nodes may be about to give way to their copy.
        if account_of(catalog.topology) != account and catalog.topology.nodes:
            with suppress(ApiError):  # auto-admin is down, which must not stop a router
                await catalog.changes.change_record(ACCOUNTS, OWN_ACCOUNT, own)
        await asyncio.sleep(CHECK_INTERVAL_S)
