"""Builds the DAX cache of `trizone.Cluster`, which keeps running when a test resets the cluster.

DAX's protocol replaces an item's attribute names with the id of their list. The router stores these lists in an
internal table. A reset deletes that table too, while clients go on using the ids that they have.
"""

from collections.abc import Mapping
from functools import cached_property
from typing import Any

from trizone.cache.backend import RouterBackend
from trizone.cache.service import CacheService
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.runtime.clock import SystemClock


class _ListKeepingBackend(RouterBackend):
    """A backend that also keeps every list of names in memory, and loads lists only from there."""

    @cached_property
    def _kept(self) -> dict[int, list[str]]:
        return {}

    async def store_list(self, list_id: int, names: list[str], /) -> None:
        # The id is a hash. If other names have it already, the router must refuse the new ones, even after a reset.
        if self._kept.get(list_id, names) != names:
            await super().store_list(list_id, self._kept[list_id])  # so that the router finds the collision
        await super().store_list(list_id, names)
        self._kept[list_id] = names

    async def load_list(self, list_id: int, /) -> list[str] | None:
        return self._kept.get(list_id)


def embedded_cache(
    region: str, router: str, credentials: tuple[str, str] | None, values: Mapping[str, Any]
) -> CacheService:
    """Return an unstarted cache on a free port, for the `router` at host:port. `values` are further settings."""
    key, secret = credentials or ("", "")
    settings = CacheSettings(
        region=region,
        listen="127.0.0.1:0",
        router_endpoint=f"http://{router}",
        dax_access_key_id=key,
        dax_secret_access_key=secret,
        **values,
    )
    return CacheService(settings, SystemClock(), backend=_ListKeepingBackend)
