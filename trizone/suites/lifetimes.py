"""Deletes tables when the suite's moto would have forgotten them."""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from typing import Any, TypeAlias

from trizone.suites.child import ServerProcess
from trizone.suites.patches import Patches

RegionalName: TypeAlias = tuple[str, str]
"""A region and a table's name."""


class TableLifetimes:
    """While `keeps_faults`, a reset deletes tables one by one instead of replacing their clusters."""

    def __init__(self, server: ServerProcess, patches: Patches) -> None:
        self.keeps_faults = False
        self._server = server
        self._seed = ""
        self._is_motos: dict[RegionalName, bool] = {}
        patches.wrap("moto.core.base_backend", "BackendDict.reset", self._mock_is_reset)
        patches.wrap("moto.dynamodb.models", "DynamoDBBackend.reset", self._mock_is_reset)
        patches.wrap("moto.moto_api._internal.models", "MotoAPIBackend.reset", self._server_is_reset)
        patches.wrap("http.client", "HTTPConnection.putrequest", self._watch_http)

    def created(self, region: str, table: str, was_for_aws: bool) -> None:
        """Note a CreateTable. A table meant for a server of the suite's own outlives mocks of other services."""
        self._is_motos[region, table] = self._is_motos.get((region, table), True) and (was_for_aws or _is_mocking())

    def use_seed(self, seed: str) -> None:
        """Replace the tables of the previous seed, if this is another one."""
        if seed != self._seed:
            self._seed = seed
            self.reset(keep=self._is_motos)

    @contextmanager
    def temporary_tables(self) -> Iterator[None]:
        """Afterwards delete the tables that the block has created, and renew the seed, unless a mock outlasts it."""
        before = set(self._is_motos)
        yield
        if not _is_mocking():
            self.reset(keep=before)

    def reset(self, keep: Collection[RegionalName] = ()) -> None:
        """Delete all other tables, and load the seed again."""
        self._is_motos = {name: value for name, value in list(self._is_motos.items()) if name in keep}
        self._server.call("reset", seed=self._seed, keep=list(self._is_motos), in_place=self.keeps_faults)

    def _mock_is_reset(self, original: Callable[..., None], backend: object) -> None:
        original(backend)
        self.reset(keep={name for name, is_motos in list(self._is_motos.items()) if not is_motos})

    def _server_is_reset(self, original: Callable[..., None], backend: object) -> None:
        original(backend)
        self.reset()

    def _watch_http(
        self, original: Callable[..., None], connection: object, method: str, url: str, *others: Any, **keywords: Any
    ) -> None:
        """Follow a moto server in another process."""
        if url == "/moto-api/reset":
            self.reset()
        original(connection, method, url, *others, **keywords)


def _is_mocking() -> bool:
    stubber = getattr(sys.modules.get("moto.core.models"), "botocore_stubber", None)
    return stubber is not None and bool(stubber.enabled)
