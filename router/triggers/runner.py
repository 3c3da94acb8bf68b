"""Keeps a consumer for each mapping that this router can deliver. All routers do, and the lease picks one.

A *mapping* sends a table's stream to a function or to Kinesis. Its *consumer* reads records through a *host* and
delivers them to a *sink*, but only while it holds the mapping's lease.
"""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, Protocol, runtime_checkable

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.consumer.consumer import StreamConsumer
from trizone.cluster.consumer.ports import Host, Sink
from trizone.cluster.consumer.term import SharedLimits
from trizone.cluster.runtime.tasks import Tasks
from trizone.router.core.context import RequestContext

WATCH_S: Final = 60.0


@runtime_checkable
class _Connected(Protocol):
    """A sink with connections of its own, which end with its mapping."""

    async def aclose(self) -> None: ...


class ConsumerRunner:
    """Runs the mappings of one kind. `wanted` lists their ids, and `open_` gives the host and the sink for one."""

    def __init__(
        self,
        name: str,
        context: RequestContext,
        wanted: Callable[[Topology], Iterable[str]],
        open_: Callable[[str], tuple[Host, Sink]],
    ) -> None:
        self._name, self._context, self._wanted, self._open = name, context, wanted, open_
        self.consumers: dict[str, StreamConsumer] = {}
        self._sinks: dict[str, Sink] = {}
        self._shared = SharedLimits()
        self._tasks = Tasks()

    def start(self) -> None:
        """Watch the catalog."""
        self._tasks.restarting("trigger_watch", self._watch)

    async def close(self) -> None:
        """Hand the mappings over to other routers."""
        consumers = list(self.consumers.values())
        await self._tasks.stop()
        await asyncio.gather(*(each.close() for each in consumers))
        for id_ in list(self._sinks):
            await self._close_sink(id_)

    async def _watch(self) -> None:
        """Start a consumer for each new mapping, whenever the catalog changes."""
        catalog, clock = self._context.catalog, self._context.clock
        while True:
            for id_ in self._wanted(catalog.topology):
                if id_ not in self.consumers:
                    host, self._sinks[id_] = self._open(id_)
                    self.consumers[id_] = StreamConsumer(host, self._sinks[id_], clock, self._new_owner, self._shared)
                    self._tasks.restarting("trigger_mapping", partial(self._run, id_))
            epoch, version = catalog.topology.at
            await catalog.wait_for(epoch, version + 1, WATCH_S)

    async def _run(self, id_: str) -> None:
        """Run a consumer until it ends by itself, when its mapping is deleted, and then forget it."""
        await self.consumers[id_].run()
        del self.consumers[id_]
        await self._close_sink(id_)

    async def _close_sink(self, id_: str) -> None:
        if isinstance(sink := self._sinks.pop(id_), _Connected):
            await sink.aclose()

    def _new_owner(self) -> str:
        """Return a unique name under which a consumer takes a lease."""
        return f"{self._name}/{self._context.random.bytes(6).hex()}"
