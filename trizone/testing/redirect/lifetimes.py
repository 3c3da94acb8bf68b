"""Deletes the test server's tables when the suite's moto would have forgotten them.

A suite that was written for moto expects its tables to vanish with each reset of the mock. After a reset the server
loads the seed again: the file or folder with the initial tables and items, if the suite names one.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from trizone.testing.redirect.child import ResetScope, ServerProcess
from trizone.testing.redirect.patches import Patches


class TableLifetimes:
    """The patches that repeat moto's resets on the server.

    While `keeps_faults`, a reset deletes tables one by one instead of replacing their clusters, so that the faults
    that a test has injected stay in effect.
    """

    def __init__(self, server: ServerProcess, patches: Patches) -> None:
        self.keeps_faults = False
        self._server = server
        self.seed = ""
        self._checked = {""}  # the seeds that are known to load; "" means no seed
        patches.wrap("moto.core.base_backend", "BackendDict.reset", self._mock_is_reset)
        patches.wrap("moto.dynamodb.models", "DynamoDBBackend.reset", self._mock_is_reset)
        patches.wrap("moto.moto_api._internal.models", "MotoAPIBackend.reset", self._server_is_reset)
        patches.wrap("http.client", "HTTPConnection.putrequest", self._watch_http)

    def use_seed(self, seed: str) -> None:
        """Replace the tables of the previous seed, if this is another one. Raises ValueError for a bad seed."""
        if seed not in self._checked:
            self._server.call("check_seed", seed=seed)
            self._checked.add(seed)
        if seed != self.seed:
            self.seed = seed
            self.reset("seed")

    @contextmanager
    def temporary_tables(self) -> Iterator[None]:
        """Delete the block's new tables at its end, and renew the seed, unless a mock is still active then."""
        self._server.call("begin_test")
        yield
        if not is_mocking():
            self.reset("test")

    def reset(self, scope: ResetScope = "all") -> None:
        """Delete the tables of this scope, and load the seed again.

        "mock" means the tables created under moto's mock, and "seed" only the seed's. "test" and "check" mean those
        created since the test, or the run of `pytest --trizone-check`, began.
        """
        self._server.call("reset", scope=scope, seed=self.seed, in_place=self.keeps_faults)

    def _mock_is_reset(self, original: Callable[..., None], backend: object) -> None:
        original(backend)
        self.reset("mock")

    def _server_is_reset(self, original: Callable[..., None], backend: object) -> None:
        original(backend)
        self.reset()

    def _watch_http(
        self, original: Callable[..., None], connection: object, method: str, url: str, *others: Any, **keywords: Any
    ) -> None:
        """Reset the tables when the suite resets a moto server in another process."""
        if url == "/moto-api/reset":
            self.reset()
        original(connection, method, url, *others, **keywords)


def is_mocking() -> bool:
    """Return whether a mock of moto is active."""
    stubber = getattr(sys.modules.get("moto.core.models"), "botocore_stubber", None)
    return stubber is not None and bool(stubber.enabled)
