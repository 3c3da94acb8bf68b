"""An auto-admin with an empty catalog, for a router on its own."""

import asyncio

from tests.support.fakes.router import CLUSTER
from trizone.cluster.catalog.convert import update_to_wire
from trizone.cluster.catalog.topology import CatalogUpdate
from trizone.cluster.net.memory_transport import MemoryNetwork
from trizone.cluster.net.transport import Handlers, Stream
from trizone.cluster.wire import admin_pb2


class EmptyAutoAdmin:
    """Tells watchers of an empty catalog once `open` is set."""

    def __init__(self) -> None:
        self.open = asyncio.Event()
        self.watchers: list[str] = []
        self.network = MemoryNetwork()
        self.address = self.network.listen("auto-admin:1", Handlers(streams={"Admin/Watch": self._watch})).address

    async def _watch(self, stream: Stream) -> None:
        while (message := await stream.receive()) is not None:
            self.watchers.append(admin_pb2.WatchRequest.FromString(message).router.address)
            await self.open.wait()
            await stream.send(update_to_wire(CatalogUpdate(CLUSTER, 1, 0, 1)).SerializeToString())
