"""Controls the cache for DAX clients of a `trizone.Cluster(dax=True)`. See docs/using/dax.md."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import msgspec

from trizone.cache.control import ADVANCE_S_MAX

if TYPE_CHECKING:
    from trizone.cache.service import CacheService

__all__ = ["Dax"]


class Dax:
    """A test's handle on the cache. Get it from `Cluster.dax`, or from the fixture `trizone_dax`.

    Args:
        with_service: Supplied by `Cluster`. It calls a function with the running cache on the cluster's thread, which
            owns the cache's state, and waits for the result.
    """

    def __init__(self, with_service: Callable[[Callable[[CacheService], Any]], Any]) -> None:
        self._with_service = with_service

    @property
    def endpoint(self) -> str:
        """The URL for DAX clients: dax://127.0.0.1:PORT.

        Raises:
            RuntimeError: The cluster has stopped.
        """
        return str(self._with_service(lambda service: service.endpoint))

    def flush(self) -> None:
        """Forget all cached items and queries. The counts of hits and misses are not reset.

        Raises:
            RuntimeError: The cluster has stopped.
        """
        self._with_service(lambda service: service.cache.flush())

    def advance(self, seconds: float) -> None:
        """Move the cache's clock forward, so that entries expire. The cluster's clock does not move.

        Args:
            seconds: How far to move it, from 0 to 1,000,000,000.

        Raises:
            ValueError: `seconds` is outside that range.
            RuntimeError: The cluster has stopped.
        """
        if not 0 <= seconds <= ADVANCE_S_MAX:
            raise ValueError(f"the clock advances by 0 to {ADVANCE_S_MAX:.0f} seconds, not by {seconds}")
        self._with_service(lambda service: service.cache.advance(seconds))

    def statistics(self) -> dict[str, Any]:
        """Return the cache's counters, as `trizone cache statistics --json` prints them.

        The keys are item_hits, item_misses, query_hits, query_misses, evictions, entries, bytes, connections, requests
        and errors.

        Raises:
            RuntimeError: The cluster has stopped.
        """
        return msgspec.structs.asdict(self._with_service(lambda service: service.cache.statistics()))
