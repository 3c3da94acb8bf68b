"""The triggers of one router. It imports the rest of this folder only when a setting or a request needs it.

A trigger, or *mapping*, sends a table's stream to a function. Its *consumer* reads records and saves its progress
through a *host*, and delivers to a *sink*. The consumer of a `local` mapping is run by a test or `trizone trigger run`,
which have the function's code; the router is then only its host.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from trizone.cluster.catalog.mappings import HOST_PATH, MAPPINGS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.net.transport import Transport
from trizone.cluster.requests.executor import REQUEST_TIMEOUT_MAX_S, Executor
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import unavailable
from trizone.router.core.context import RequestContext

if TYPE_CHECKING:
    from trizone.cluster.consumer.ports import Sink
    from trizone.router.triggers.host import MappingHost, TriggerFaults
    from trizone.router.triggers.runner import ConsumerRunner

OUTSTANDING_MAX: Final = 1_000_000
"""Each shard of each mapping has one call under way, which is the real bound."""
HOSTS_CACHED: Final = 128


class RouterTriggers:
    """Hosts consumers: its own, which call `lambda_endpoint`, and through `serve` those of other processes."""

    def __init__(
        self,
        settings: RouterSettings,
        context: RequestContext,
        transport: Transport,
        faults: TriggerFaults | None = None,
    ) -> None:
        self._settings, self._requests, self._transport, self._faults = settings, context, transport, faults
        self._executor: Executor | None = None
        self.runners: list[ConsumerRunner] = []
        self._cached_host = lru_cache(HOSTS_CACHED)(self.host)  # each remembers where its shards are
        self._closers: list[Callable[[], Awaitable[None]]] = []
        self._serving: set[asyncio.Timeout] = set()

    @cached_property
    def context(self) -> RequestContext:
        """The context for consumers, which has its own executor for calls to storage nodes.

        Their long polls must not count as the load of clients, or queue behind it.
        """
        settings, context = self._settings, self._requests
        self._executor = Executor(
            self._transport,
            context.catalog,
            context.clock,
            settings.cluster_id,
            request_time=REQUEST_TIMEOUT_MAX_S,
            silence=settings.silent_node_seconds * settings.timer_scale,
            outstanding_max=OUTSTANDING_MAX,
            name=f"the triggers of {settings.name}",
        )
        return replace(context, executor=self._executor)

    def host(self, mapping_id: str) -> MappingHost:
        """A host for the mapping."""
        from trizone.router.triggers.host import MappingHost

        return MappingHost(self.context, mapping_id, self._faults)

    def start(self) -> None:
        """Deliver to the endpoints that the settings name."""
        if self._settings.lambda_endpoint:
            from trizone.router.triggers.invoke import InvokeSink

            self.deliver(lambda: InvokeSink(self._settings, self._requests.clock))
        if self._settings.kinesis_endpoint:
            self._deliver_to_kinesis()

    def deliver(self, sink: Callable[[], Sink]) -> None:
        """Run the mappings that are not local, each with a new `sink`."""
        from trizone.router.triggers.runner import ConsumerRunner

        runner = ConsumerRunner(self._settings.name, self.context, _remote_ids, lambda id_: (self.host(id_), sink()))
        self.runners.append(runner)
        runner.start()

    def _deliver_to_kinesis(self) -> None:
        from trizone.router.triggers.kinesis import KinesisHost, KinesisSink, destination_labels
        from trizone.router.triggers.kinesis_client import KinesisClient
        from trizone.router.triggers.runner import ConsumerRunner

        context = self.context
        runner = ConsumerRunner(
            self._settings.name,
            context,
            destination_labels,
            lambda id_: (KinesisHost(context, id_), KinesisSink(KinesisClient(self._settings, context.clock))),
        )
        self.runners.append(runner)
        runner.start()

    async def serve(self, target: bytes, body: bytes) -> bytes:
        """Answer a consumer in another process. Raises ApiError."""
        from trizone.cluster.consumer.remote import answer

        mapping_id, _, method = target.decode("latin-1").removeprefix(HOST_PATH).partition("/")
        try:
            # This timeout has no deadline. `close` makes it expire, to end the long polls.
            async with asyncio.timeout(None) as until_closed:
                self._serving.add(until_closed)
                return await answer(self._cached_host(mapping_id), method, body)
        except TimeoutError:
            raise unavailable("The router is shutting down; try again") from None
        finally:
            self._serving.discard(until_closed)

    def on_close(self, close: Callable[[], Awaitable[None]]) -> None:
        """Register a function to await at shutdown, which ends consumers that use a `host` in this process."""
        self._closers.append(close)

    async def close(self) -> None:
        """Hand the mappings over, and stop."""
        await asyncio.gather(*(runner.close() for runner in self.runners), *(close() for close in self._closers))
        while self._serving:
            self._serving.pop().reschedule(0)
        if self._executor is not None:
            await self._executor.close()


def _remote_ids(topology: Topology) -> list[str]:
    return [id_ for id_, mapping in MAPPINGS.all(topology.records).items() if not mapping.local]
