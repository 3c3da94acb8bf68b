"""The executor's view of the catalog in a process that gets each change without asking."""

import asyncio
from collections.abc import Callable
from typing import Final

from trizone.cluster.catalog.topology import Topology

REFRESH_SECONDS: Final = 0.05


class PushedCatalog:
    """A `CatalogView` for storage nodes and auto-admin."""

    def __init__(self, topology: Callable[[], Topology]) -> None:
        self._topology = topology

    @property
    def topology(self) -> Topology:
        """The newest view."""
        return self._topology()

    async def refresh(self) -> None:
        """Only pause, so that a change can arrive. The request executor calls this when its view seems outdated."""
        await asyncio.sleep(REFRESH_SECONDS)
