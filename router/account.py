"""Keeps a router's `account_id` and the catalog's account the same. Otherwise a Deny that names it would not match."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from trizone.cluster.catalog.account import ACCOUNTS, OWN_ACCOUNT, account_of, objection
from trizone.cluster.clients.catalog import CatalogClient
from trizone.cluster.process import StartError
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError

RETRY_S: Final = 5.0
"""Without a change of the catalog, a record that could not be written is tried again after this time."""


class AccountKeeper:
    """The check of one router. `file_users` are those of its credentials file."""

    def __init__(self, catalog: CatalogClient, settings: RouterSettings, file_users: Sequence[User]) -> None:
        self._catalog = catalog
        self._settings = settings
        self._file_users = file_users

    def check(self) -> None:
        """Raise StartError if the cluster has another account."""
        if text := self._objection(account_of(self._catalog.topology)):
            raise StartError(text)

    async def run(self) -> None:
        """Record the account where that is allowed, until cancelled. Raises StartError once the cluster has another."""
        catalog, account = self._catalog, self._settings.account_id

        def own(recorded: str | None) -> str | None:
            return recorded if self._objection(recorded) else account

        while True:
            epoch, version = catalog.topology.at
            self.check()
            # A catalog without nodes may be about to give way to their copy.
            if account_of(catalog.topology) != account and catalog.topology.nodes:
                with suppress(ApiError):  # auto-admin is down, which must not stop a router
                    await catalog.changes.change_record(ACCOUNTS, OWN_ACCOUNT, own)
            await catalog.wait_for(epoch, version + 1, RETRY_S)

    def _objection(self, recorded: str | None) -> str:
        return objection(self._catalog.topology, recorded, self._settings, self._file_users)
