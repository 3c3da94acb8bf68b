"""Builds a router's real contexts and catalog, without a cluster."""

import asyncio
from typing import Any

from msgspec.structs import replace

from tests.support.fakes.router import CLUSTER, ManualClock
from tests.support.simulated.machine import SeededRandom
from trizone.cluster.archive.keys import unlock_with
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport
from trizone.cluster.objects.storage import ConfiguredStorage
from trizone.cluster.requests.executor import CallRunner, Executor
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import JobSteps, TimeShare
from trizone.cluster.runtime.step_runner import StepRunner
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import RouterSettings
from trizone.router.core.catalog import RouterCatalog
from trizone.router.core.context import RequestContext
from trizone.router.jobs.run import JobContext


class OfflineCatalog(RouterCatalog):
    """A router's catalog that takes its views from the test. A refresh brings `after_refresh`, if that is set."""

    def __init__(self, view: Topology | None = None, regions: tuple[str, ...] = ()) -> None:
        super().__init__(MemoryTransport(MemoryNetwork()), CLUSTER, (), clock=ManualClock())
        self.regions = regions
        self.after_refresh: Topology | None = None
        self.refreshes = 0
        if view is not None:
            self.show(view)

    def show(self, view: Topology) -> None:
        """Replace the view, as an update from auto-admin does."""
        self._topology = view

    async def confirm(self) -> bool:
        """Count the refresh, and answer it in auto-admin's place."""
        self.refreshes += 1
        await asyncio.sleep(0)
        if self.after_refresh is not None:
            self.show(self.after_refresh)
        self.proof.note_leader(self._clock.boottime(), has_answered=True)
        return True


def router_settings(**changes: Any) -> RouterSettings:
    """Return the default settings with these changes."""
    return RouterSettings(cluster_id=CLUSTER, **changes)


def request_context(
    *,
    catalog: RouterCatalog | None = None,
    executor: CallRunner | None = None,
    clock: Clock | None = None,
    settings: RouterSettings | None = None,
    **fields: Any,
) -> RequestContext:
    """Build a context as a router with these settings does, and replace its `fields`.

    By default the catalog is empty, and the executor reaches no node.
    """
    catalog = catalog or OfflineCatalog()
    clock = clock or ManualClock()
    settings = settings or router_settings()
    random = SeededRandom(1)
    context = RequestContext(
        catalog=catalog,
        executor=executor or Executor(MemoryTransport(MemoryNetwork()), catalog, clock, CLUSTER),
        clock=clock,
        random=random,
        region=settings.region,
        account_id=settings.account_id,
        settings=settings,
        storage=ConfiguredStorage(settings),
        unlock=unlock_with(settings, clock, random),
        background=Tasks(),
        steps=StepRunner(clock),
    )
    return replace(context, **fields)


def job_context(context: RequestContext) -> JobContext:
    """Build the context that the same router gives to its jobs."""
    parts = context.catalog, context.executor, context.storage, context.clock, context.random, context.unlock
    return JobContext(*parts, MemoryTransport(MemoryNetwork()), unhindered_steps().share)


def unhindered_steps() -> JobSteps:
    """Build the steps of a job that never meets a client."""
    return JobSteps(TimeShare(ManualClock(), lambda: False, 1.0))
