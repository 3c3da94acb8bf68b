"""The client with which operators' commands reach one running cluster.

If its target gives it the cluster's settings, it calls the processes directly. With an endpoint it asks a router to do
that, and some commands are unavailable.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from functools import cached_property
from pathlib import Path
from typing import Any

from trizone.cluster.catalog.jobs import Job
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.clients.commands import AdminCommand, AdminConnection, follow_job
from trizone.cluster.clients.survey import PATH, Survey
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client import replicators
from trizone.toolkit.client.cluster_routers import ClusterRouters
from trizone.toolkit.client.direct_status import DirectStatusReader
from trizone.toolkit.client.located_cluster import process_addresses
from trizone.toolkit.client.operator_access import operator_transport
from trizone.toolkit.client.relayed_status import RelayedStatusReader
from trizone.toolkit.client.router_client import client_error
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.client.status_reading import StatusReader
from trizone.toolkit.client.target import Endpoint, needs_settings
from trizone.toolkit.client.users import UsersClient, key_file_of


class ClusterClient(ClusterRouters, StatusReader):
    """A blocking client of one cluster. Its methods and properties raise ClientError."""

    @cached_property
    def _status_reader(self) -> StatusReader:
        return RelayedStatusReader(self.router) if isinstance(self.target, Endpoint) else DirectStatusReader(self)

    def survey(self, path: str = PATH) -> Survey:
        """Collect the reports of all processes. `path` is the page to read if a router has to ask them."""
        return self._status_reader.survey(path)

    def evaluate(self, survey: Survey) -> Status:
        """Return the status that a survey of this cluster shows."""
        return self._status_reader.evaluate(survey)

    def run[Result](self, command: AdminCommand[Result]) -> Result:
        """Run one of `trizone.cluster.clients.commands`, and return its result."""
        return self.router.run(command) if isinstance(self.target, Endpoint) else self.with_admin(command.run)

    def follow_job(self, job_id: str, progress: Callable[[Job], None]) -> Job:
        """Wait until a job has ended, and return it. `progress` gets each state before that."""
        if not isinstance(self.target, Endpoint):
            return self.with_admin(lambda admin: follow_job(admin.run, job_id, progress))
        return asyncio.run(follow_job(lambda command: asyncio.to_thread(self.router.run, command), job_id, progress))

    def with_admin[Result](self, work: Callable[[AdminConnection], Awaitable[Result]]) -> Result:
        """Run `work` with a connection to auto-admin on a new event loop, and return its result."""

        async def connected() -> Result:
            async with self.admin() as admin:
                return await work(admin)

        return asyncio.run(connected())

    @asynccontextmanager
    async def admin(self) -> AsyncIterator[AdminConnection]:
        """Yield a direct connection to auto-admin. An ApiError that leaves the block becomes a ClientError."""
        async with operator_transport(self.settings) as transport:
            client = AdminClient(transport, self._auto_admins())
            try:
                yield AdminConnection(client, Topology(self.settings.cluster_id), SystemRandom())
            except ApiError as error:
                raise client_error(error) from None

    def users(self, key_file: Path | None = None) -> UsersClient:
        """Return a client for the cluster's users, which needs its settings. `key_file` replaces the cluster's."""
        return UsersClient(self.with_admin, key_file_of(self.router_settings, key_file))

    def links(self) -> dict[str, Any]:
        """Return each region's replication status (`regions_pb2.StatusReply`), or None if its replicator is silent."""
        if isinstance(self.target, Endpoint):
            return replicators.links_through(self.router)
        return asyncio.run(replicators.links(self.target))

    def compare(self, table: str) -> dict[str, regions_pb2.CompareReply]:
        """Have each region compare a global table with the others, and repair it."""
        if isinstance(self.target, Endpoint):
            raise needs_settings(self.target, "name a replicator's settings with --config")
        return asyncio.run(replicators.compare(self.target, table))

    def repair_links(self, table: str, trusted: Sequence[str]) -> regions_pb2.RepairReply:
        """Release a global table's held links to the `trusted` regions or, without any, rejoin its regions."""
        if isinstance(self.target, Endpoint):
            raise needs_settings(self.target, "name a replicator's settings with --config")
        return asyncio.run(replicators.repair(self.target, table, trusted))

    def accept_loss(self, region: str, without: str = "") -> regions_pb2.AcceptLossReply:
        """Let a restored region's global tables serve, or else its strong tables that wait for the region `without`."""
        if isinstance(self.target, Endpoint):
            raise needs_settings(self.target, "name a replicator's settings with --config")
        return asyncio.run(replicators.accept_loss(self.target, region, without))

    def _auto_admins(self) -> Sequence[str]:
        if isinstance(self.target, Path):
            return self.router_settings.auto_admins
        addresses, _ = process_addresses(self.settings, launched=())
        return addresses
