"""The leader's end of the watches by which routers follow the catalog.

A *watch* is a stream to auto-admin's leader. The router sends the catalog version that it has, and its *feature level*,
which says how new its software is. `Levels` uses that to refuse outdated routers, and to decide when the cluster may
enable new features. `ForeignPeers` refuses the routers of other clusters.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from trizone.autoadmin.catalog_sender import CatalogSender
from trizone.autoadmin.consensus.member import NotLeader
from trizone.autoadmin.executor import Control
from trizone.autoadmin.foreign_peers import ForeignPeers
from trizone.autoadmin.levels import Levels, caller_name
from trizone.cluster.net.transport import Stream
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import admin_pb2, common_pb2


class CatalogWatches:
    """Serves Admin/Watch, and keeps the latest request of each open watch in `levels.watchers`."""

    def __init__(self, control: Control, levels: Levels, foreign_peers: ForeignPeers, tasks: Tasks) -> None:
        self._control = control
        self._levels = levels
        self._foreign_peers = foreign_peers
        self._tasks = tasks
        self.on_request: Callable[[], None] = lambda: None

    def routers(self) -> list[common_pb2.RouterRecord]:
        """Return the routers that watch."""
        return [request.router for request in self._levels.watchers.values() if request.HasField("router")]

    def replicators(self) -> list[common_pb2.RouterRecord]:
        """Return the replicators that watch, which they do only to show that they run."""
        return [request.replicator for request in self._levels.watchers.values() if request.HasField("replicator")]

    async def serve(self, stream: Stream) -> None:
        """Send the watcher's missing changes, then each new one. The watcher may resend its version at any time."""
        sender: CatalogSender | None = None
        pushing: asyncio.Task[None] | None = None
        try:
            while (message := await stream.receive()) is not None:
                request = admin_pb2.WatchRequest.FromString(message)
                if self._foreign_peers.refuse(request.cluster_id, f"watcher {request.router.name}"):
                    return
                self._levels.watchers[stream] = request
                self.on_request()
                if sender is None:
                    sender = CatalogSender(self._control, stream, request.epoch, request.version)
                    tell = partial(self._tell, sender, stream, request)
                    pushing = self._tasks.restarting("catalog_push", tell)
                else:
                    sender.restart(request.epoch, request.version)
        finally:
            if pushing is not None:
                pushing.cancel()
            self._levels.watchers.pop(stream, None)

    def close_all(self) -> None:
        """End every watch."""
        for stream in list(self._levels.watchers):
            stream.close()

    async def _tell(self, sender: CatalogSender, stream: Stream, request: admin_pb2.WatchRequest) -> None:
        """Wait until the catalog lists a storage node, and then keep pushing it to the router, unless that is too old.

        After auto-admin loses its disk, the empty catalog would make routers deny all tables, until the real one
        is recovered from a storage node.
        """
        with suppress(NotLeader):
            await self._control.until(lambda topology: bool(topology.nodes))
            if not await self._levels.refuse(stream, caller_name(request), request.supported_level):
                await sender.run()
